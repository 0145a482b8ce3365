// Today's broker is killed amid pops, acknowledgements, changes and long failures, right after an operator has retried,
// dropped and dead-lettered jobs. An older broker opens its store. The promises run this with the latest release, and
// the interop suite with Java too.
//
// Today's broker runs with its clock put back, so the older one reaches the time of the long retries without a long wait.
//
// This suite and the interop suite kill a broker amid pops, acknowledgements and long failures, right after `gantry
// jobs` has changed some. The older broker must skip no job, repeat none that was acknowledged in time below the saved
// offset, and run none that was dropped. Java does not know the state of keys, and may repeat the pops and timers of
// the last 5 seconds. It must start before the jobs' old time: if it reads a change of the last seconds only after that
// time, the job runs after all.

import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { AdminClient, Producer, type ReceivedMessage, SimpleConsumer, Worker } from '../../src/client/index.ts';
import { HOUR_MS, parseJson, silentLogger, sumBy } from '../../src/common/index.ts';
import { until as poll } from '../../src/common/until.test.support.ts';
import { RetryLaterError } from '../../src/entry/client.ts';
import { reviveTopic } from '../../src/message/index.ts';

/** With light queues, the offsets would be in another file. */
export const KILLED_JOBS_CONF = {
  enableLmq: false,
  enableMultiDispatch: false,
  brokerClusterName: 'DefaultCluster',
  flushConsumerOffsetInterval: 1000,
};

export interface Servers {
  readonly namesrvAddr: string;
  readonly storeDir: string;
  /** Whether the older broker knows the state of order by key. One that does not repeats from the group's offset. */
  readonly knowsKeys: boolean;
  /** The long retries fall due this long after the beginning. If it is negative, the older broker finds them overdue. */
  readonly dueInMs: number;
  /** It may repeat what was acknowledged or put into the timer this long before the kill, also below the saved offset. */
  readonly repeatsLastMs: number;
  start(shiftMs: number): Promise<unknown>;
  kill(): Promise<unknown>;
  startOlder(): Promise<unknown>;
}

/**
 * Each group fails every job of `mails` once, for this long. From an hour on, a job without order waits as a copy.
 * `bystander` fails them for the same second as `copies`.
 */
const WAITS_MS = {
  checkPoints: HOUR_MS - 1000,
  heads: HOUR_MS - 1000,
  copies: HOUR_MS + 20_000,
  bystander: HOUR_MS + 20_000,
};
type Group = keyof typeof WAITS_MS;
const GROUPS = Object.keys(WAITS_MS) as Group[];
const ACTIONS = { retried: 'retryJobs', dropped: 'dropJobs', buried: 'deadLetterJobs' } as const;
const MAILS = [...Object.keys(ACTIONS), 'untouched'];

/** The timer drops a finished pop when its invisible time ends, so a short one has it do that during the load. */
const INVISIBLE_MS = 3000;
const MIN_DROPPED_JOBS = 200;
/** One of so many jobs of the load is left unanswered, and one has its invisible time changed. */
const TROUBLE_EVERY = 40;

function until<T>(what: string | (() => string), condition: () => T | false | Promise<T | false>): Promise<T> {
  return poll(condition, { what, everyMs: 100, limitMs: 240_000 });
}

class Programs {
  readonly options;
  readonly #open: Array<{ close(): Promise<unknown> }> = [];

  constructor(namesrvAddr: string) {
    this.options = { namesrvAddr, logger: silentLogger, requestTimeoutMs: 30_000 };
  }

  async started<Client extends { start(): Promise<void>; close(): Promise<unknown> }>(client: Client): Promise<Client> {
    this.#open.push(client);
    await client.start();
    return client;
  }

  producer(): Promise<Producer> {
    return this.started(new Producer({ ...this.options, group: 'shop', sendTimeoutMs: 30_000 }));
  }

  work(group: string, topic: string, handler: (message: ReceivedMessage) => unknown): Promise<Worker> {
    const order = group === 'heads' ? 'key' : undefined;
    const worker = new Worker({
      ...this.options,
      group,
      order,
      handler,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    });
    worker.subscribe(topic);
    return this.started(worker);
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#open.splice(0).map((client) => client.close()));
  }
}

/** A producer and a simple consumer that work on `load` until the broker is killed. */
class Load {
  readonly sent: string[] = [];
  /** The jobs for which an acknowledgement was sent, answered or not. */
  readonly handled = new Set<string>();
  /** The jobs whose first pop was acknowledged within its invisible time. */
  readonly finished: Array<{ body: string; offset: number; atMs: number }> = [];
  isStopped = false;
  killedMs = 0;

  async produce(producer: Producer): Promise<void> {
    while (!this.isStopped) {
      const body = String(this.sent.length);
      assert.equal((await producer.send({ topic: 'load', body })).status, 'SEND_OK');
      this.sent.push(body);
      await poll(() => this.isStopped || this.sent.length - this.handled.size < 20 + this.sent.length / 10, {
        everyMs: 20,
      });
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  async consume(consumer: SimpleConsumer): Promise<void> {
    while (!this.isStopped) {
      const askedMs = performance.now();
      await Promise.all((await consumer.receive(4, INVISIBLE_MS)).map((one) => this.#handle(consumer, one, askedMs)));
    }
  }

  async #handle(consumer: SimpleConsumer, message: ReceivedMessage, askedMs: number): Promise<void> {
    const body = message.text();
    const isFirst = message.reconsumeTimes === 0;
    const turn = Number(body) % TROUBLE_EVERY;
    if (isFirst && turn === 0) return;
    if (isFirst && turn === 1) return void (await consumer.changeInvisibleDuration(message, 2 * INVISIBLE_MS));
    this.handled.add(body);
    await consumer.ack(message);
    const atMs = performance.now();
    if (isFirst && atMs - askedMs < INVISIBLE_MS) this.finished.push({ body, offset: message.queueOffset, atMs });
  }
}

/** Lets each group fail each mail, and closes its Worker. Returns the ids of the mails. */
async function failMails(programs: Programs, admin: AdminClient, producer: Producer): Promise<Map<string, string>> {
  const ids = new Map<string, string>();
  for (const body of MAILS) ids.set(body, (await producer.send({ topic: 'mails', body, shardingKey: body })).msgId);
  const secondMs = Math.floor(Date.now() / 1000) * 1000 + 50;
  const dueSeconds = new Map<Group, Map<unknown, number>>();
  for (const group of GROUPS) {
    const worker = await programs.work(group, 'mails', () => {
      throw new RetryLaterError(secondMs + WAITS_MS[group] - Date.now(), 'the server is down');
    });
    const { jobs } = await until(`the jobs of ${group} wait`, async () => {
      const list = await admin.listJobs(group);
      return list.waiting === MAILS.length && list;
    });
    dueSeconds.set(group, new Map(jobs.map(({ dueMs, key }) => [key, Math.floor(dueMs / 1000)])));
    await worker.close();
  }
  const sharesSlot = (key: string) => dueSeconds.get('copies')!.get(key) === dueSeconds.get('bystander')!.get(key);
  assert.ok(Object.keys(ACTIONS).some(sharesSlot), 'two groups have a retry of one message in the same second');
  return ids;
}

async function workUntilKilled(servers: Servers, programs: Programs, load: Load): Promise<void> {
  const admin = await programs.started(new AdminClient(programs.options));
  for (const topic of ['mails', 'load']) await admin.createTopic(topic, { readQueueNums: 1, writeQueueNums: 1 });
  for (const group of [...GROUPS, 'busy']) {
    await admin.createSubscriptionGroup(group, group === 'heads' ? { order: 'key' } : {});
  }
  const producer = await programs.producer();
  const ids = await failMails(programs, admin, producer);

  const from = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
  const consumer = await programs.started(new SimpleConsumer({ ...programs.options, ...from, group: 'busy' }));
  await consumer.subscribe('load');
  let failure: unknown;
  for (const loop of [load.produce(producer), load.consume(consumer)]) loop.catch((error) => (failure ??= error));
  // If the timer forwarded finished pops, the revive topic would have a record for each acknowledgement.
  await until('the timer drops finished pops', async () => {
    if (failure !== undefined) throw failure;
    const past = load.finished.filter(({ atMs }) => atMs < performance.now() - 2 * INVISIBLE_MS).length;
    if (past < MIN_DROPPED_JOBS || savedOffset(servers.storeDir) < MIN_DROPPED_JOBS) return false;
    const queues = await admin.topicStats(reviveTopic(KILLED_JOBS_CONF.brokerClusterName));
    return sumBy(queues, ({ maxOffset }) => maxOffset) < past;
  });

  for (const group of GROUPS.filter((one) => one !== 'bystander')) {
    for (const [body, action] of Object.entries(ACTIONS)) {
      const { changed } = await admin[action](group, { msgId: ids.get(body)! });
      assert.deepEqual({ group, action, changed }, { group, action, changed: 1 });
    }
  }
  assert.ifError(failure);
  load.killedMs = performance.now();
  await servers.kill();
}

/** Returns the offset of the load's group that the broker has saved. After a kill, a broker repeats the jobs from there on. */
function savedOffset(storeDir: string): number {
  const file = join(storeDir, 'config/consumerOffset.json');
  const saved = existsSync(file) ? parseJson(readFileSync(file)) : { offsetTable: {} };
  return (saved as { offsetTable: Record<string, Record<number, number>> }).offsetTable['load@busy']?.[0] ?? 0;
}

async function finishAll(servers: Servers, programs: Programs, load: Load, repeatsFrom: number): Promise<void> {
  const runs = new Map([...GROUPS, 'busy'].map((group) => [group, [] as string[]]));
  for (const [group, own] of runs) {
    await programs.work(group, group === 'busy' ? 'load' : 'mails', (message) => own.push(message.text()));
  }
  const untilRun = (group: string, bodies: readonly string[]) => {
    const missing = () => bodies.filter((body) => !runs.get(group)!.includes(body));
    return until(
      () => `${group} runs ${missing()}`,
      () => missing().length === 0,
    );
  };
  const unhandled = load.sent.filter((body) => !load.handled.has(body));
  assert.ok(unhandled.length > 0, 'the kill has left jobs unfinished');
  await untilRun('busy', unhandled);
  for (const group of GROUPS) await untilRun(group, group === 'bystander' ? MAILS : ['retried', 'untouched']);
  // What should not come was due before these, which pass through the same timer.
  const producer = await programs.producer();
  for (const topic of ['mails', 'load']) await producer.send({ topic, body: 'last', delayMs: 15_000 });
  for (const group of runs.keys()) await untilRun(group, ['last']);

  const ran = (group: string): string[] => [...runs.get(group)!].sort();
  const expected = ['last', 'retried', 'untouched'];
  const settled = load.finished.filter(
    ({ atMs, offset }) => offset < repeatsFrom && atMs < load.killedMs - servers.repeatsLastMs,
  );
  assert.ok(settled.length >= MIN_DROPPED_JOBS);
  const repeated = settled.filter(({ body }) => runs.get('busy')!.includes(body));
  const admin = await programs.started(new AdminClient(programs.options));
  const lettersOf = async (group: string) => sumBy(await admin.topicStats(`%DLQ%${group}`), (one) => one.maxOffset);
  assert.deepEqual(
    {
      checkPoints: ran('checkPoints'),
      copies: ran('copies'),
      bystander: ran('bystander'),
      heads: ran('heads').filter((body) => servers.knowsKeys || !['buried', 'dropped'].includes(body)),
      letters: {
        checkPoints: await lettersOf('checkPoints'),
        copies: await lettersOf('copies'),
        heads: await lettersOf('heads'),
      },
      repeated: repeated.map(({ body }) => body),
      // The send that the kill has interrupted may be stored.
      strangers: ran('busy').filter((body) => ![...load.sent, String(load.sent.length), 'last'].includes(body)),
    },
    {
      checkPoints: expected,
      copies: expected,
      bystander: [...MAILS, 'last'].sort(),
      heads: expected,
      letters: { checkPoints: 1, copies: 1, heads: 1 },
      repeated: [],
      strangers: [],
    },
  );
}

/** Leaves the older broker running. Returns the number of jobs that were judged. */
export async function rollBackKilledJobs(servers: Servers): Promise<number> {
  const programs = new Programs(servers.namesrvAddr);
  const load = new Load();
  const dueMs = Date.now() + servers.dueInMs;
  await servers.start(servers.dueInMs - WAITS_MS.checkPoints);
  await workUntilKilled(servers, programs, load).finally(() => {
    load.isStopped = true;
    return programs.close();
  });
  const repeatsFrom = savedOffset(servers.storeDir);
  assert.ok(repeatsFrom >= MIN_DROPPED_JOBS, 'the saved offset is past jobs whose pops the timer has dropped');
  await servers.startOlder();
  assert.ok(servers.dueInMs < 0 || Date.now() < dueMs, 'the older broker has started before the retries are due');
  await finishAll(servers, programs, load, repeatsFrom).finally(() => programs.close());
  return load.sent.length + GROUPS.length * MAILS.length;
}
