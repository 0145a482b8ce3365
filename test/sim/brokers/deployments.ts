// Two Workers read the topic of a calm history, with handlers that may outlast their lease. They are paused and replaced
// all the time. No job may run twice, count a second attempt, or, with an order, begin before its predecessor has ended.

import assert from 'node:assert/strict';
import { type ClientOptions, type ReceivedMessage, Worker, type WorkerOptions } from '../../../src/client/index.ts';
import { Machine } from './machine.ts';
import { createGroup, pick } from './model/feature.ts';
import { defaultClientOptionsOf } from './operator.ts';
import type { Stage } from './stage.ts';

const GROUP = 'jobs';
/** This is longer than the default lease. */
const LONG_JOB_MS = 36_000;
const MAX_REST_MS = 120_000;

export class Deployments {
  readonly machine: Machine;
  readonly #stage: Stage;
  readonly #topic: string;
  readonly #options: ClientOptions;
  readonly order: WorkerOptions['order'];
  readonly #workers: Worker[] = [];
  readonly #resting = new Set<Worker>();
  readonly #begun = new Set<number>();
  /** Maps each key to the number of its last job, or to Infinity while one runs. */
  readonly #lastOf = new Map<string, number>();
  #ended = 0;
  #isOver = false;

  constructor(stage: Stage, topic: string) {
    this.#stage = stage;
    this.#topic = topic;
    this.machine = new Machine('workers', '10.0.5.4', stage);
    this.#options = defaultClientOptionsOf(stage.cluster, this.machine, this.machine.boot());
    this.order = pick(stage.random, [undefined, 'key', 'queue'] as const);
  }

  async start(): Promise<void> {
    await createGroup(this.#stage.model, GROUP);
    await Promise.all([this.#add(), this.#add()]);
    this.#operate().catch((error) => this.#stage.time.fail(error));
  }

  async finish(jobs: number): Promise<void> {
    const { time } = this.#stage;
    this.#isOver = true;
    for (const end = time.elapsed + MAX_REST_MS; this.#ended < jobs; await time.sleep(100)) {
      assert.ok(time.elapsed < end, `Workers with the order ${this.order} end only ${this.#ended} of ${jobs} jobs`);
    }
  }

  async #operate(): Promise<void> {
    const { model, random, time } = this.#stage;
    while (!this.#isOver) {
      await time.sleep(random.int(4000));
      const worker = this.#workers.shift()!;
      this.#resting.add(worker);
      if (random.int(2) === 0) {
        model.count('deployments of a Worker');
        worker.close().catch((error) => time.fail(error));
        await this.#add();
        continue;
      }
      model.count('pauses of a Worker');
      worker.pause();
      await time.sleep(random.int(4000));
      this.#resting.delete(worker);
      worker.resume();
      this.#workers.push(worker);
    }
  }

  async #add(): Promise<void> {
    const { random, time } = this.#stage;
    const worker: Worker = new Worker({
      ...this.#options,
      group: GROUP,
      instanceName: `worker-${random.int(1e9)}`,
      order: this.order,
      concurrency: 2 + random.int(6),
      handler: (message, { signal }) => this.#handle(worker, message, signal).catch((error) => time.fail(error)),
    });
    worker.subscribe(this.#topic);
    this.#workers.push(worker);
    await worker.start();
  }

  async #handle(worker: Worker, message: ReceivedMessage, signal: AbortSignal): Promise<void> {
    const { random, time } = this.#stage;
    const [key = '', numberText] = message.text().split(' ');
    const number = Number(numberText);
    const job = `with the order ${this.order}, job ${number}`;
    assert.ok(!this.#resting.has(worker), `${job} begins on a Worker that is paused or closing`);
    assert.ok(!this.#begun.has(number), `${job} runs twice`);
    assert.equal(message.reconsumeTimes, 0, `${job} has lost an attempt before its handler was called`);
    if (this.order !== undefined && key !== '') {
      assert.ok(number > (this.#lastOf.get(key) ?? -1), `${job} is out of order`);
    }
    this.#begun.add(number);
    this.#lastOf.set(key, Number.POSITIVE_INFINITY);
    await time.sleep(number === 0 ? LONG_JOB_MS : random.int(40) === 0 ? 3000 : 1);
    assert.ok(!signal.aborted, `${job} is aborted: ${signal.reason}`);
    this.#lastOf.set(key, number);
    this.#ended++;
  }
}
