// One broker with a group for each kind of RocketMQ's own consumers. Each group reads a topic of its name, with one queue.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { BrokerReport, Finding } from '../../src/broker/index.ts';
import { AdminClient, Producer } from '../../src/client/index.ts';
import { errorText, type RecordedEvent, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { type ExtFields, RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import { Gantry } from '../monitoring/gantry.ts';
import type { Child } from './child.ts';
import { JavaClient } from './clients.ts';
import { received } from './rows.ts';
import type { Env } from './runner.ts';
import type { RunningBroker } from './system.ts';
import { prepareJava } from './toolchain.ts';

export const PUSH = ['java4-push', 'java5-push', 'go', 'python'] as const;
export const LITE_PULL = ['java4-lite', 'java5-lite'] as const;
export const BROADCAST = ['java4-broadcast', 'java5-broadcast'] as const;
/** Through the proxy inside the broker's process, and through a separate one. */
export const GRPC = ['grpc-local', 'grpc-cluster'] as const;
export type Kind = (typeof PUSH | typeof LITE_PULL | typeof BROADCAST | typeof GRPC)[number];

const LIMIT_MS = 240_000;

export function eventually<T>(
  what: string,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
): Promise<T> {
  return until(condition, { what, limitMs: LIMIT_MS, everyMs: 1000 });
}

export function indexesIn({ rows }: Child): number[] {
  return received(rows).map((row) => Number(row['index']));
}

export async function gets(consumer: Child, indexes: readonly number[], times = 1): Promise<void> {
  const has = (index: number): boolean => indexesIn(consumer).filter((got) => got === index).length >= times;
  await consumer.until(`the messages ${indexes}`, () => indexes.every(has), LIMIT_MS);
}

export class StockGroups {
  readonly admin: AdminClient;
  readonly gantry: Gantry;
  readonly #env: Env;
  readonly #broker: RunningBroker;
  readonly #proxy: RunningBroker;
  readonly #producer: Producer;
  readonly #client = new RemotingClient({ clock: systemClock, logger: silentLogger });

  private constructor(env: Env, broker: RunningBroker, proxy: RunningBroker) {
    const options = { namesrvAddr: broker.namesrvAddr, logger: silentLogger };
    this.admin = new AdminClient({ ...options, requestTimeoutMs: 30_000 });
    this.gantry = new Gantry(broker.namesrvAddr);
    this.#env = env;
    this.#broker = broker;
    this.#proxy = proxy;
    this.#producer = new Producer({ ...options, group: 'senders', sendTimeoutMs: 30_000 });
  }

  /** Runs `story` for all kinds side by side, and names each kind for which it fails. */
  static async each(
    env: Env,
    kinds: readonly Kind[],
    story: (groups: StockGroups, kind: Kind) => Promise<void>,
  ): Promise<void> {
    const broker = await env.startBroker('gantry', { grpcPort: 0 });
    const groups = new StockGroups(env, broker, await env.startProxy('gantry', broker));
    try {
      await Promise.all([groups.admin.start(), groups.#producer.start()]);
      for (const kind of kinds) await groups.create(kind);
      const failures: string[] = [];
      await Promise.all(
        kinds.map((kind) => story(groups, kind).catch((error) => failures.push(`${kind}: ${errorText(error)}`))),
      );
      assert.deepEqual(failures, []);
    } finally {
      await Promise.all([groups.admin.close(), groups.#producer.close(), groups.#client.close()]);
    }
  }

  async create(name: string, attributes: Record<string, string> = {}): Promise<void> {
    await this.admin.createTopic(name, { readQueueNums: 1, writeQueueNums: 1, attributes });
    await this.admin.createSubscriptionGroup(name);
  }

  /** By default the consumer wants the tags `wanted` and `hang`, and fails the first `failures` deliveries of each message. */
  start(kind: Kind, failures = 0, group: string = kind, expression = 'wanted || hang'): Child {
    const env = this.#env;
    const [client, way] = kind.split('-') as [string, string];
    if (client === 'grpc') {
      const endpoints = (way === 'local' ? this.#broker : this.#proxy).grpcAddr!;
      return env.grpc('node').start('push', { endpoints, topic: group, group, filter: expression, fail: failures });
    }
    const options = { namesrv: this.#broker.namesrvAddr, topic: group, group, expression, 'fail-first': failures };
    if (client === 'go' || client === 'python') return env[client].start('consume', options);
    const old = prepareJava(() => {}, 'java-4');
    const program = old.classPath.split(delimiter).at(-1);
    const classPath = client === 'java4' ? old.classPath : [program, env.javaClassPath].join(delimiter);
    return new JavaClient({ ...old, classPath }, env.dir).start(way, options);
  }

  /** Returns the id of the last message. */
  async send(topic: string, indexes: readonly number[], tags = 'wanted'): Promise<string> {
    let msgId = '';
    for (const index of indexes) {
      ({ msgId } = await this.#producer.send({ topic, tags, body: `m${index}`, properties: { index: String(index) } }));
    }
    return msgId;
  }

  async sendBatch(topic: string, indexes: readonly number[]): Promise<void> {
    const messages = indexes.map((index) => ({ topic, body: `m${index}`, properties: { index: String(index) } }));
    await this.#producer.sendBatch(messages);
  }

  async ask(request: keyof typeof RequestCode, fields: ExtFields): Promise<string> {
    const { body, code, remark } = await this.#client.invoke(
      this.#broker.brokerAddr,
      RequestCode[request],
      fields,
      null,
      60_000,
    );
    assert.equal(code, 0, remark);
    return Buffer.from(body).toString();
  }

  async report(group: string): Promise<BrokerReport> {
    return JSON.parse(await this.ask('GET_BROKER_RUNTIME_INFO', { gantryReport: true, consumerGroup: group }));
  }

  /** Returns the warnings and errors about a group. */
  async alarms(group: string): Promise<Finding[]> {
    const { findings } = await this.report(group);
    const isAbout = ({ figures }: Finding): boolean =>
      figures['group'] === group || String(figures['subject']).startsWith(`${group}@${group}`);
    return findings.filter((finding) => finding.severity !== 'note' && isAbout(finding));
  }

  async events(group: string): Promise<RecordedEvent[]> {
    return JSON.parse(await this.ask('GANTRY_GET_EVENTS', { group })).events;
  }

  async caughtUp(group: string): Promise<void> {
    await eventually(
      'no lag',
      async () => (await this.report(group)).groups.find((one) => one.group === group)?.lag === 0,
    );
  }

  /** Whether one of the broker's saved tables has an entry for a group in its topic. */
  isIn(table: string, group: string): boolean {
    const file = join(this.#broker.storeDir, 'config', table);
    // Between the two renames of a save, only the backup exists.
    for (const path of [file, `${file}.bak`]) {
      try {
        return readFileSync(path, 'utf8').includes(`"${group}@${group}"`);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
    return false;
  }
}
