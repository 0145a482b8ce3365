// Real consumers that fail and retry, beside a model of what each job costs. Every job says how often its handler will
// fail. It must run once for each failure and once more, or become one dead letter when its retries are used up. So no job
// becomes a dead letter without failures, and each failure makes one retry.
//
// After a crash or a change of master, jobs may be repeated. Each must then still succeed or become a dead letter.

import assert from 'node:assert/strict';
import { Producer, PushConsumer, type ReceivedMessage, Worker } from '../../../src/client/index.ts';
import type { Random } from '../../../src/common/index.ts';
import { dlqTopic } from '../../../src/protocol/index.ts';
import type { Cluster } from './cluster.ts';
import { Machine, type Surroundings } from './machine.ts';
import { internalsOf } from './master-faults.ts';
import { createGroup, createTopic, nameIn, pick, readQueue } from './model/feature.ts';
import { attempt, defaultClientOptionsOf, type Operator } from './operator.ts';
import { waitsForSyncs } from './slow-parts.ts';
import { hasElections } from './stage.ts';

const TOPIC = 'chores';
const PULLING = 'pulled-tries';
const QUEUES = 2;
const FAILURES = [0, 0, 0, 1, 2, 3];
const RETRY_DELAY_MS = 1000;
const MAX_HANDLER_MS = 1200;
const SEND_PAUSE_MS = 500;
/** Covers a lease that has to expire, and a rebalance. */
const MAX_REST_MS = 150_000;
/** A needless retry would have come by then. */
const AFTERMATH_MS = 14_000;

export interface JobStage extends Surroundings {
  readonly cluster: Cluster;
  readonly operator: Operator;
}

interface Group {
  readonly name: string;
  readonly maxReconsumeTimes: number;
  /** The number of runs of each job, and the jobs that have succeeded. */
  readonly runs: Map<string, number>;
  readonly done: Set<string>;
}

export class FailingJobs {
  /** Set this when a broker has crashed. A delivery may then be repeated, or lose its attempt on the way. */
  hasCrashed = false;
  readonly machine: Machine;
  readonly #stage: JobStage;
  readonly #random: Random;
  readonly #groups: Group[] = [];
  readonly #clients: Array<{ close(): Promise<void> }> = [];
  /** How often each job fails. */
  readonly #failures = new Map<string, number>();
  readonly #acknowledged = new Set<string>();
  readonly #sends: Array<Promise<unknown>> = [];
  #producer: Producer | undefined;
  #isSending = false;
  #firstRole = '';

  constructor(stage: JobStage, random: Random) {
    this.#stage = stage;
    this.#random = random;
    this.machine = new Machine('chores', '10.0.6.1', stage);
  }

  /** Starts the consumers, and returns when each has had a job. */
  async start(): Promise<void> {
    const { cluster, time } = this.#stage;
    const options = defaultClientOptionsOf(cluster, this.machine, this.machine.boot());
    await createTopic(this.#stage, TOPIC, QUEUES);
    const of = async (name: string, maxReconsumeTimes: number) => {
      const group = { name, maxReconsumeTimes, runs: new Map(), done: new Set<string>() };
      this.#groups.push(group);
      await createGroup(this.#stage, name);
      const handler = (message: ReceivedMessage) => this.#handle(group, message);
      return { ...options, group: name, instanceName: name, maxReconsumeTimes, retryDelayMs: RETRY_DELAY_MS, handler };
    };
    const consumers = [
      new Worker(await of('one-try', 0)),
      new Worker({ ...(await of('three-tries', 2)), order: pick(this.#random, [undefined, 'key', 'queue'] as const) }),
      new PushConsumer({ ...(await of(PULLING, 2)), consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }),
    ];
    for (const consumer of consumers) consumer.subscribe(TOPIC, '*');
    this.#producer = new Producer({ ...options, group: 'chores', instanceName: 'chores', retryTimesWhenSendFailed: 0 });
    this.#clients.push(this.#producer, ...consumers);
    await Promise.all([this.#producer, ...consumers].map((client) => client.start()));
    this.#firstRole = await this.#role();
    // Without failures, the topics for retries and dead letters are created during the first trouble.
    const failures = pick(this.#random, [0, 3]);
    while (!(await this.#send(failures))) await time.sleep(SEND_PAUSE_MS);
    await this.#untilFinished();
  }

  /** Sends jobs all at once, so that the consumers have a backlog. Returns how many were acknowledged. */
  async send(count: number): Promise<number> {
    return (await Promise.all(Array.from({ length: count }, () => this.#send()))).filter(Boolean).length;
  }

  /** Keeps sending jobs while `trouble` runs. */
  async sendDuring(trouble: () => Promise<unknown>): Promise<void> {
    const { time } = this.#stage;
    const sendOn = async (): Promise<void> => {
      for (; this.#isSending; await time.sleep(SEND_PAUSE_MS)) this.#sends.push(this.#send());
    };
    this.#isSending = true;
    this.#sends.push(sendOn());
    await trouble();
    this.#isSending = false;
    await Promise.all(this.#sends.splice(0));
  }

  /** Returns the acknowledged jobs that a group has neither finished nor used up its retries for. */
  get unfinished(): string[] {
    return this.#groups.flatMap(({ done, maxReconsumeTimes, name, runs }) =>
      [...this.#acknowledged]
        .filter((job) => !done.has(job) && (runs.get(job) ?? 0) <= maxReconsumeTimes)
        .map((job) => `${job} of ${name}`),
    );
  }

  /** Waits for all jobs, compares them with the model, and closes the clients. */
  async finish(): Promise<void> {
    await this.#untilFinished();
    await this.#stage.time.sleep(AFTERMATH_MS);
    // The job of a send that has failed may have begun late.
    await this.#untilFinished();
    const hasSameMaster = (await this.#role()) === this.#firstRole;
    const isExact = !this.hasCrashed && hasSameMaster;
    for (const group of this.#groups) {
      const letters = await this.#lettersOf(group);
      for (const [job, failures] of this.#failures) {
        const runs = group.runs.get(job) ?? 0;
        const count = letters.filter((letter) => letter === job).length;
        const what = `${job} of ${group.name}, with ${failures} failures`;
        const hasUsedAttempt = runs > 0 && failures > 0;
        assert.ok(this.hasCrashed || count === 0 || hasUsedAttempt, `${what}, is a dead letter`);
        if (!isExact || (runs === 0 && !this.#acknowledged.has(job))) continue;
        const { maxReconsumeTimes } = group;
        // A consumer that pulls runs a job again by itself if its retry gets an error. That happens if the replicas are
        // late, and if sends under ASYNC_FLUSH take the small files of the log too far ahead of the stalled checkpoint.
        const { setUp } = this.#stage.cluster;
        if (group.name === PULLING && (hasElections(setUp) || !waitsForSyncs(setUp))) {
          assert.ok(runs <= 2 * failures + 1 && count <= 1, `${what}, has ${runs} runs and ${count} dead letters`);
          continue;
        }
        assert.deepEqual(
          { what, runs, letters: count },
          { what, runs: Math.min(failures, maxReconsumeTimes) + 1, letters: Number(failures > maxReconsumeTimes) },
        );
      }
    }
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  async #send(failures = pick(this.#random, FAILURES)): Promise<boolean> {
    const job = `job${this.#failures.size}`;
    this.#failures.set(job, failures);
    const shardingKey = `key${this.#random.int(8)}`;
    const result = await attempt(this.#producer!.send({ topic: TOPIC, body: job, shardingKey }));
    if (result?.status === 'SEND_OK') this.#acknowledged.add(job);
    return result?.status === 'SEND_OK';
  }

  async #handle({ done, runs }: Group, { body }: ReceivedMessage): Promise<void> {
    const job = nameIn(body);
    await this.#stage.time.sleep(this.#random.int(this.#random.int(4) === 0 ? MAX_HANDLER_MS : 50));
    const run = (runs.get(job) ?? 0) + 1;
    runs.set(job, run);
    if (run <= this.#failures.get(job)!) throw new Error(`run ${run} fails`);
    done.add(job);
  }

  async #untilFinished(): Promise<void> {
    const { time } = this.#stage;
    for (const end = time.elapsed + MAX_REST_MS; ; await time.sleep(1000)) {
      const missing: string[] = [];
      for (const group of this.#groups) {
        const ended = new Set([...group.done, ...(await this.#lettersOf(group))]);
        const owed = new Set([...this.#acknowledged, ...group.runs.keys()]);
        missing.push(...[...owed].filter((job) => !ended.has(job)).map((job) => `${job} of ${group.name}`));
      }
      if (missing.length === 0) return;
      assert.ok(time.elapsed < end, `neither finished nor a dead letter: ${missing}`);
    }
  }

  async #lettersOf({ name }: Group): Promise<string[]> {
    const { cluster, operator } = this.#stage;
    const master = await operator.master();
    if (master.server === undefined || !internalsOf(master).topics.has(dlqTopic(name))) return [];
    return [...(await readQueue({ operator, setUp: cluster.setUp }, dlqTopic(name), 0)).names.values()];
  }

  async #role(): Promise<string> {
    const master = await this.#stage.operator.master();
    return `${master.name} ${internalsOf(master).role.epoch}`;
  }
}
