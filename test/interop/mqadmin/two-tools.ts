// Runs a line with RocketMQ's mqadmin and with that of our image, on one cluster, and collects the differences.

import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { Subprocess } from '../../../src/common/subprocess.test.support.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import type { Env } from '../runner.ts';
import { InteropError } from '../wait.ts';
import { difference, type Values } from './compare.ts';
import { fillIn, Runner } from './systems.ts';

/** `{own}` in a line is one of these, so that neither tool can profit from a change that the other has made. */
export const OWN = { java: 'ByJava', ours: 'ByOurs' } as const;

/** Figures that change between two calls. Each is replaced by as many characters, so the columns are still compared. */
const VARYING = [
  /[ \d]{6}\.\d\d(?=\()/g,
  /(?<=ms\) {2})\d+-\d+\(.*\) +/g,
  /\d+\.\d\d +\d\.\d{4}(?= +(true|false)$)/gm,
  /(?<=timestamp\(string\)\[now\], timestamp\(long\)\[)\d+/g,
  /(?<=^Consume TPS: )\d+\.\d\d$/gm,
  // This is the column #TPS in the list of all groups.
  /(?<=^.{122})\d[\d ]{6}(?= {2}\d+$)/gm,
];

export class TwoTools {
  readonly values: Values;
  readonly #env: Env;
  readonly #java: Runner;
  readonly #faults: string[] = [];

  constructor(env: Env, namesrv: string) {
    this.values = { namesrv };
    this.#env = env;
    this.#java = new Runner(env);
  }

  /** Java's tool gives an answer to each line. Ours must print the same, and exit with 0. */
  async same(...lines: string[]): Promise<void> {
    for (const line of lines) {
      const java = await this.#java.one(this.#words(line, OWN.java));
      const ours = await this.#ours(this.#words(line, OWN.ours));
      this.#note(line, java, ours);
      if (hasFailed(java)) this.#faults.push(`${line} fails with Java's tool\n${java.stdout}${java.stderr}`);
      else if (ours.code !== 0) this.#faults.push(`${line} exits with ${ours.code}\n${ours.stderr}`);
      else this.#compare(line, java.stdout, ours.stdout);
    }
  }

  /** Java's tool prints an error for each line, and exits with 0. Ours must fail, and print nothing on stdout. */
  async fail(...lines: string[]): Promise<void> {
    for (const line of lines) {
      const java = await this.#java.one(this.#words(line, OWN.java));
      const ours = await this.#ours(this.#words(line, OWN.ours));
      this.#note(line, java, ours);
      const isRefused = ours.code !== 0 && ours.stdout === '' && /^gantry: .*\n$/m.test(ours.stderr);
      if (!hasFailed(java)) this.#faults.push(`${line} works with Java's tool\n${java.stdout}`);
      else if (!isRefused) this.#faults.push(`${line} exits with ${ours.code}\n${ours.stdout}${ours.stderr}`);
    }
  }

  /** Compares the first `count` lines of a command that never ends. */
  async sameStart(line: string, count: number): Promise<void> {
    const start = new RegExp(`^(.*\\n){${count}}`);
    const java = await this.#java.one(this.#words(line, OWN.java), start.source);
    const ours = await this.#ours(this.#words(line, OWN.ours), start);
    this.#compare(line, start.exec(java.stdout)![0], start.exec(ours.stdout)?.[0] ?? ours.stdout);
  }

  /** @throws InteropError with all differences. */
  async close(): Promise<void> {
    await this.#java.close();
    if (this.#faults.length > 0) throw new InteropError(this.#faults.join('\n\n'));
  }

  #words(line: string, own: string): string[] {
    return `${line} -n {namesrv}`.split(' ').map((word) => fillIn(word, { ...this.values, own }));
  }

  async #ours(words: string[], until?: RegExp): Promise<{ code: unknown; stdout: string; stderr: string }> {
    const env = { TZ: process.env['TZ'], GANTRY_MQADMIN: 'rocketmq', ROCKETMQ_HOME: this.#env.dir };
    const tool = new Subprocess(process.execPath, [GANTRY_ENTRY, 'mqadmin', ...words], { env, timeoutMs: 60_000 });
    if (until !== undefined && (await tool.printed(until))) await tool.stop();
    return { code: await tool.ended, stdout: tool.stdout, stderr: tool.stderr };
  }

  #compare(line: string, java: string, ours: string): void {
    const expected = steady(line, line.includes('{own}') ? java.replaceAll(OWN.java, OWN.ours) : java);
    const actual = steady(line, ours);
    if (actual !== expected) this.#faults.push(`${line} differs\n${difference(expected, actual)}`);
  }

  /** Keeps both outputs for whoever looks into a failure. */
  #note(line: string, ...outputs: Array<{ stdout: string; stderr: string }>): void {
    const texts = outputs.map(({ stderr, stdout }) => `${stdout}\n${stderr.replace(/^\s+(at|\.\.\.) .*\n/gm, '')}`);
    appendFileSync(join(this.#env.dir, 'printed.txt'), `==== ${line}\n${texts.join('---- ours\n')}`);
  }
}

function hasFailed({ stderr, stdout }: { stdout: string; stderr: string }): boolean {
  const isGroupRefused = stdout.startsWith('SubscriptionGroupConfig');
  return stderr.includes('SubCommandException') || stdout.includes('[error]') || isGroupRefused;
}

function steady(line: string, printed: string): string {
  const text = VARYING.reduce((rest, pattern) => rest.replace(pattern, ({ length }) => '~'.repeat(length)), printed);
  // The order of these rows is that of Java's hash tables, which we follow only for tables of names.
  if (line === 'getNamesrvConfig') return text.split('\n').sort().join('\n');
  if (line.startsWith('resetOffsetByTime')) {
    const [heading, ...rows] = text.split('\n');
    return [heading, ...rows.sort()].join('\n');
  }
  return text;
}
