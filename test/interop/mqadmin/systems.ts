// Two clusters with the same topics, groups, messages and consumers, and one process that runs commands of mqadmin against both.

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Child } from '../child.ts';
import { call, storedMessages } from '../probe.ts';
import { sent } from '../rows.ts';
import type { Env } from '../runner.ts';
import type { RunningBroker } from '../system.ts';
import { until } from '../wait.ts';
import type { Command, Run } from './commands.ts';
import { essence, type Pair, sharedNames, type Values } from './compare.ts';

const QUERY_CONSUMER_OFFSET = 14;
const MESSAGES = 8;
/** The message that the consumer refuses, which becomes a dead letter. */
const DEAD = 5;

const TOPICS = [
  { topicName: 'AdminListed1', readQueueNums: 2, writeQueueNums: 2, perm: 6 },
  { topicName: 'AdminListed2', readQueueNums: 3, writeQueueNums: 3, perm: 4, order: true },
];
const GROUPS = [
  { groupName: 'G-AdminListed1' },
  { groupName: 'G-AdminListed2', retryQueueNums: 2, consumeEnable: false },
];

/** A cluster, and what commands call its parts by. */
export class Cluster {
  readonly broker: RunningBroker;
  readonly values: Values;
  #consumer: Child | undefined;

  constructor(broker: RunningBroker, dir: string) {
    this.broker = broker;
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, 'topics.json'), JSON.stringify(TOPICS));
    writeFileSync(join(dir, 'groups.json'), JSON.stringify(GROUPS));
    const { namesrvAddr, brokerAddr, brokerName, clusterName, storeDir } = broker;
    this.values = { namesrv: namesrvAddr, broker: brokerAddr, brokerName, cluster: clusterName, store: storeDir, dir };
  }

  /** Messages in queue 1 of a topic, all consumed but one, which is a dead letter. */
  async fill(env: Env, topic: string, group: string): Promise<void> {
    const namesrv = this.broker.namesrvAddr;
    const { brokerAddr } = this.broker;
    const options = { namesrv, topic, count: MESSAGES, keys: true, tags: 'TagA,TagB', queue: 1 };
    const refusing = { poison: DEAD, 'max-reconsume': 0 };
    this.#consumer = env.java.start('consume', { namesrv, topic, group, instance: 'live', ...refusing });
    await this.#consumer.until('the start', (rows) => rows.some((row) => row['started'] === true));
    const rows = sent(await env.java.run('produce', options));
    this.values['msgId'] = String(rows[2]!['msgId']);
    this.values['offsetId'] = String(rows[2]!['offsetMsgId']);
    this.values['deadId'] = String(rows[DEAD]!['msgId']);
    await this.#consumer.until('all messages', (all) => all.filter((row) => row['received']).length >= MESSAGES);
    await until('the broker knows how far the group is', async () => {
      const asked = { topic, consumerGroup: group, queueId: '1' };
      return (await call(brokerAddr, QUERY_CONSUMER_OFFSET, asked)).fields['offset'] === String(MESSAGES);
    });
    await until('the dead letter is stored', async () => (await storedMessages(brokerAddr, `%DLQ%${group}`, 1)) === 1);
  }

  /** What the consumer has received, without what varies, the messages that were handed to it among them. */
  received(): string[] {
    const rows = (this.#consumer?.rows ?? []).filter((row) => row['received']);
    // Some were sent to any queue.
    return rows
      .map(({ topic, bodySha256, reconsumeTimes, properties }) =>
        JSON.stringify({ topic, bodySha256, reconsumeTimes, properties }),
      )
      .map((text) => essence(text, this.values, undefined))
      .sort();
  }

  async close(): Promise<void> {
    await this.#consumer?.close();
  }
}

/** The process that runs the commands. */
export class Runner {
  readonly #child: Child;
  readonly #dir: string;
  #asked = 0;

  constructor(env: Env) {
    this.#dir = env.dir;
    this.#child = env.java.start('mqadmin', {});
  }

  /** Runs a command on both clusters; what they print, without what varies. */
  async both(command: Command, run: Run, [java, gantry]: readonly [Cluster, Cluster]): Promise<Pair> {
    const [a, b] = await this.#outputs(
      [java, gantry].map(({ values }) => ({ words: wordsOf(command.name, run, values), until: run.until })),
    );
    const words = `${command.name} ${run.words}`.trim();
    const pair = { words, java: told(a!, command, run, java.values), gantry: told(b!, command, run, gantry.values) };
    if (command.loose === 'names') {
      pair.gantry = sharedNames(pair.gantry, pair.java);
      pair.java = sharedNames(pair.java, pair.java);
    }
    // For who looks into a failure, or runs with --keep.
    for (const side of ['java', 'gantry'] as const) {
      appendFileSync(join(this.#dir, `printed-${side}.txt`), `==== ${words}\n${pair[side]}\n`);
    }
    return pair;
  }

  /** Runs one command, and returns its standard output and standard error apart. */
  async one(words: string[], until?: string): Promise<{ stdout: string; stderr: string }> {
    const [stdout] = await this.#outputs([{ words, until, apart: true }]);
    return { stdout: stdout!, stderr: String(this.#child.rows.at(-1)!['errors']) };
  }

  /** What mqadmin prints without a command: the list of them. */
  async help(): Promise<string> {
    return (await this.#outputs([{ words: [] }]))[0]!;
  }

  async close(): Promise<void> {
    await this.#child.close();
  }

  async #outputs(
    requests: ReadonlyArray<{ words: string[]; until?: string | undefined; apart?: boolean }>,
  ): Promise<string[]> {
    const from = this.#asked;
    this.#asked += requests.length;
    for (const request of requests) this.#child.write(JSON.stringify(request));
    return await this.#child.until(`an end of ${requests[0]!.words.join(' ')}`, (rows) => {
      const outputs = rows.filter((row) => row['output'] !== undefined);
      return outputs.length >= this.#asked && outputs.slice(from).map((row) => String(row['output']));
    });
  }
}

export function fillIn(text: string, values: Values): string {
  return text.replace(/\{(\w+)\}/g, (all, name: string) => values[name] ?? all);
}

function wordsOf(name: string, run: Run, values: Values): string[] {
  const words = run.words.split(' ').filter((word) => word !== '');
  return [name, ...words.map((word) => fillIn(word, values)), '-n', values['namesrv']!];
}

/** The output and the files, without what varies; saves what later runs need. */
function told(output: string, { ignored, loose }: Command, run: Run, values: Values): string {
  for (const [name, pattern] of Object.entries(run.save ?? {})) values[name] = pattern.exec(output)?.[1] ?? '';
  const files = (run.files ?? []).map((path) => fillIn(path, values));
  const texts = files.map((path) => (existsSync(path) ? readFileSync(path, 'utf8') : 'no file'));
  return essence([output.replace(ignored ?? '', ''), ...texts].join('\n'), values, loose);
}
