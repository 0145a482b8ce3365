// A test broker with Workers whose jobs fail, for the tests of an operator's actions on jobs.

import type { TestContext } from 'node:test';
import { AdminClient } from '../client/index.ts';
import { HOUR_MS, type Logger, silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { type ReceivedMessage, RetryLaterError, Worker, type WorkerOptions } from '../entry/client.ts';
import type { MessageFate } from '../protocol/index.ts';
import { type StartBrokerOptions, startBroker, type TestBroker } from './index.ts';

export const topic = 'mails';
/** A failed job without order waits as a check point for the first of these, and as a delayed retry for the second. */
export const AS_CHECK_POINT: number = HOUR_MS / 2;
export const AS_DELAYED_RETRY: number = 2 * HOUR_MS;

type Client = { start(): Promise<void>; close(): Promise<unknown> };

export interface JobBroker {
  readonly mq: TestBroker;
  readonly base: { namesrvAddr: string; logger: Logger };
  readonly admin: AdminClient;
  started<C extends Client>(client: C): Promise<C>;
  /** The first word of a body is its sharding key. Returns the ids. */
  send(...bodies: string[]): Promise<string[]>;
  /** A job whose body has "bad" fails so many times. Returns the runs, in which a retry has its number, as in `a#1`. */
  work(group: string, delayMs: number, more?: Partial<WorkerOptions>, failures?: number): Promise<string[]>;
  /** Closes the Workers that `work` has started. */
  stopWork(): Promise<unknown>;
  waiting(group: string, count: number): Promise<unknown>;
  fate(id: string, group: string): Promise<MessageFate['groups'][number]>;
}

export async function start(t: TestContext, options: StartBrokerOptions = {}): Promise<JobBroker> {
  const mq = await startBroker({ topics: [topic], ...options });
  const base = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const open: Client[] = [];
  const workers: Worker[] = [];
  const started = async <C extends Client>(client: C): Promise<C> => {
    open.push(client);
    await client.start();
    return client;
  };
  t.after(async () => {
    await Promise.all(open.map((client) => client.close()));
    await mq.stop();
  });
  return {
    mq,
    base,
    started,
    admin: await started(new AdminClient({ ...base, requestTimeoutMs: 60_000 })),
    async send(...bodies: string[]): Promise<string[]> {
      const ids: string[] = [];
      for (const body of bodies) ids.push((await mq.publish(topic, { body, shardingKey: body.split(' ')[0]! })).msgId);
      return ids;
    },
    async work(group: string, delayMs: number, more: Partial<WorkerOptions> = {}, failures = 1): Promise<string[]> {
      const runs: string[] = [];
      const handler = (message: ReceivedMessage): void => {
        const { reconsumeTimes } = message;
        runs.push(reconsumeTimes === 0 ? message.text() : `${message.text()}#${reconsumeTimes}`);
        const fails = message.text().includes('bad') && reconsumeTimes < failures;
        if (fails) throw new RetryLaterError(delayMs, `no ${message.text().at(-1)}`);
      };
      const worker = new Worker({ ...base, group, handler, ...more });
      worker.subscribe(topic);
      workers.push(await started(worker));
      return runs;
    },
    stopWork: () => Promise.all(workers.splice(0).map((worker) => worker.close())),
    waiting: (group: string, count: number) =>
      until(async () => (await mq.listJobs(group).catch(() => undefined))?.waiting === count),
    fate: async (id: string, group: string) =>
      (await mq.traceMessage(id, topic)).messages[0]!.groups.find((one) => one.group === group)!,
  };
}
