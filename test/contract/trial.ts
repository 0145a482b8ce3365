// One consumer at work on its own topic, with a record of every run of its handler.

import assert from 'node:assert/strict';
import { type MessageQueue, Producer } from '../../src/client/index.ts';
import { pause } from '../../src/common/index.ts';
import type { ConsumerKind, Delivery, Order, Stage } from './stage.ts';

const KEYS = 8;
const WORK_MS = 100;
const MAX_WAIT_MS = 90_000;

export interface Run extends Delivery {
  readonly beganMs: number;
  endedMs: number;
}

export interface Job {
  readonly body: string;
  readonly key: string;
  readonly runs: Run[];
  msgId: string;
  queue: string;
  /** This many runs fail. */
  failures: number;
  /** Its handler does not return while this is true. */
  isHeld: boolean;
  hasSucceeded: boolean;
}

export class Trial {
  readonly stage: Stage;
  readonly kind: ConsumerKind;
  readonly order: Order;
  readonly name: string;
  /** They are in the order in which they were sent. */
  readonly jobs: Job[] = [];
  readonly #producer: Producer;
  #consumer: { close(): Promise<unknown> } | undefined;

  constructor(stage: Stage, kind: ConsumerKind, order: Order) {
    this.stage = stage;
    this.kind = kind;
    this.order = order;
    this.name = `cell-${order}-${kind.name.replaceAll(/\W/g, '')}-x`;
    this.#producer = new Producer({ ...stage.clientOptions(), group: 'shop', sendTimeoutMs: MAX_WAIT_MS });
  }

  /** The consumer finds a backlog, of so many jobs of each key. */
  async start(rounds = 3, queues?: number): Promise<void> {
    await this.stage.create(this.name, this.order, this.kind.mode, queues);
    await this.#producer.start();
    await this.send(rounds);
    this.#consumer = await this.kind.start(this.stage, this.name, this.order, (delivery) => this.#handle(delivery));
  }

  async close(): Promise<void> {
    for (const job of this.jobs) job.isHeld = false;
    await Promise.all([this.#consumer?.close(), this.#producer.close()]);
  }

  /** Sends so many jobs of each key, and returns the first, which gets the given traits. */
  async send(rounds: number, first: Partial<Job> = {}): Promise<Job> {
    const from = this.jobs.length;
    for (let at = from; at < from + rounds * KEYS; at++) await this.add(at === from ? first : {});
    return this.jobs[from]!;
  }

  /** Sends one job, to the given queue or to the one that the producer chooses. */
  async add(traits: Partial<Job>, to?: MessageQueue): Promise<Job> {
    const at = this.jobs.length;
    const usual = { body: `${at}`, key: `k${at % KEYS}`, failures: 0, isHeld: false, hasSucceeded: false };
    const job: Job = { ...usual, msgId: '', queue: '', runs: [], ...traits };
    this.jobs.push(job);
    const message = { topic: this.name, body: job.body, ...(this.order !== 'none' && { shardingKey: job.key }) };
    const { msgId, queue } = await this.#producer.send(message, to && { queue: to });
    job.msgId = msgId;
    job.queue = `${queue.brokerName} ${queue.queueId}`;
    return job;
  }

  get unfinished(): Job[] {
    return this.jobs.filter(({ hasSucceeded }) => !hasSucceeded);
  }

  sleep(ms: number): Promise<void> {
    return pause(this.stage.clock, ms);
  }

  /** Repeats assertions until they hold. */
  async eventually(check: () => unknown): Promise<void> {
    const { clock } = this.stage;
    for (const end = clock.monotonic() + MAX_WAIT_MS; ; await this.sleep(1000)) {
      try {
        return void (await check());
      } catch (error) {
        if (clock.monotonic() > end) throw error;
      }
    }
  }

  untilDone(...except: Job[]): Promise<void> {
    return this.eventually(() => assert.deepEqual(this.unfinished, except));
  }

  async #handle(delivery: Delivery): Promise<void> {
    const { clock } = this.stage;
    const job = this.jobs[Number(delivery.body)]!;
    const run = { ...delivery, beganMs: clock.monotonic(), endedMs: Number.POSITIVE_INFINITY };
    const count = job.runs.push(run);
    do await this.sleep(WORK_MS);
    while (job.isHeld);
    run.endedMs = clock.monotonic();
    if (count <= job.failures) throw new Error(`failure ${count}`);
    job.hasSucceeded = true;
  }
}
