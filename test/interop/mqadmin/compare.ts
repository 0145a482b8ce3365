// What two runs of one command have in common: their output without times, ids, ports and sizes.

import type { Command } from './commands.ts';

/** What a system is called by; each value is replaced by its name. */
export type Values = Record<string, string>;

/** Each with what stands in its place. */
const VARIES: ReadonlyArray<readonly [RegExp, string]> = [
  // What the logging library says of its start, and the frames of a stack.
  [/^.*\|-(?:INFO|WARN) in .*\n/gm, ''],
  [/^\s+at .*\n|^\s*\.\.\. \d+ (?:more|common frames omitted)\n/gm, ''],
  [/\d{4}-\d\d-\d\d[ #]\d\d:\d\d:\d\d(?:[,:.]\d{3})?/g, 'TIME'],
  [/\b[0-9A-F]{32,}\b/g, 'ID'],
  [/\b1[5-9]\d{11}\b/g, 'MS'],
  [/127\.0\.0\.1:\d{5}/g, 'HOST'],
  // Where records lie in the log, how long something took, and what Java calls an object or a place in its code.
  [/(commitLogOffset=|CommitLog Offset: +|physicOffset=)\d+/g, '$1OFFSET'],
  // Messages a second of a group, and a retry queue that its consumer may have looked at already.
  [/(CLUSTERING +)\d+/g, '$1N'],
  [/^%RETRY%\S+ .*N\/A *\n/gm, ''],
  // Changes since the start, of which each server has some of its own.
  [/("counter":)\d+/g, '$1N'],
  [/(spentTimeMills=|Consume TPS: )[\d.]+|\b\d+(ms\b)/g, '$1TOOK$2'],
  [
    /@[0-9a-f]+ *$|@[0-9a-f]{5,8}\b|\$\$Lambda\S+|java\.lang\.RuntimeException: |, org\.apache\.rocketmq\.\S+\(\w+\.java:\d+\)/gm,
    '',
  ],
  [/ +/g, ' '],
  [/ $/gm, ''],
];

/** What is compared of an output. */
export function essence(output: string, values: Values, loose: Command['loose']): string {
  let text = output;
  for (const [name, value] of Object.entries(values).sort(([, a], [, b]) => b.length - a.length)) {
    text = text.replaceAll(value, `{${name}}`);
  }
  for (const [pattern, put] of VARIES) text = text.replace(pattern, put);
  if (loose === undefined) return text.trim();
  if (loose === 'names') text = text.replace(/ = .*/g, '');
  if (loose === 'figures') {
    text = text.replace(/^(.*(?:Tps|DistributeTime)) *:.*$/gm, '$1');
    text = text.replace(/-?\b\d+(\.\d+)?(?:E-?\d+)?\b/g, (_, part) => (part ? 'N.N' : 'N'));
    text = text.replace(/N(?:\.N)? (?:[KMGT]i)?B\b/g, 'BYTES');
  }
  // Gantry adds lines of its own.
  const lines = text.split('\n').map((line) => line.trim().replace(/,$/, ''));
  return lines
    .filter((line) => line !== '' && !/^(\{broker\} )?("?gantry|brokerVersion :)/.test(line))
    .sort()
    .join('\n');
}

/** Settings of threads, and of what Java's start scripts set: there is nothing like them here. */
const JAVA_ONLY = /ThreadPoolNums$|^(brokerIP2|configStorePath|rocketmqHome)$/;

/** Of lists of settings: the names that both have to tell. Either may tell more. */
export function sharedNames(text: string, java: string): string {
  const wanted = new Set(java.split('\n').filter((name) => !JAVA_ONLY.test(name)));
  return text
    .split('\n')
    .filter((name) => wanted.has(name))
    .join('\n');
}

/** One run on both. */
export interface Pair {
  readonly words: string;
  readonly java: string;
  readonly gantry: string;
}

/** The lines that only one of two texts has, at most `most` of each. */
export function difference(java: string, gantry: string, most = 12): string {
  const a = java.split('\n');
  const b = gantry.split('\n');
  const only = (lines: string[], others: string[], sign: string): string[] =>
    lines.filter((line) => !others.includes(line)).map((line) => `${sign} ${line.slice(0, 300)}`);
  const lines = [...only(a, b, 'java  ').slice(0, most), ...only(b, a, 'gantry').slice(0, most)];
  return lines.length > 0 ? lines.join('\n') : 'the same lines, in another order';
}
