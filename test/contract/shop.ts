// Workers on a simulated cluster, for the clauses that need faults, or days to pass.

import { Producer, type ReceivedMessage, Worker, type WorkerOptions } from '../../src/client/index.ts';
import type { Machine } from '../sim/brokers/machine.ts';
import { createGroup, createTopic } from '../sim/brokers/model/feature.ts';
import type { Scenario } from '../sim/brokers/scenario.ts';

export const JOBS = 'jobs';

export class Shop {
  readonly #s: Scenario;
  readonly #producer: Producer;

  private constructor(s: Scenario) {
    this.#s = s;
    this.#producer = new Producer({ ...s.clientOptions(), group: 'jobs' });
  }

  static async open(s: Scenario, queues = 2, attributes = ''): Promise<Shop> {
    const shop = new Shop(s);
    await createTopic(s, JOBS, queues, attributes);
    await shop.#producer.start();
    return shop;
  }

  /** The first word of a body is its key. */
  async add(bodies: readonly string[], priority?: number): Promise<void> {
    for (const body of bodies) {
      const place = priority === undefined ? { shardingKey: body.split(' ')[0]! } : { priority };
      await this.#s.until(() => this.#producer.send({ topic: JOBS, body, ...place }).catch(() => undefined));
    }
  }

  /** Starts a Worker. Returns the list of its runs, which grows; a retry is followed by its number, as in `a#1`. */
  async work(
    group: string,
    options: Partial<WorkerOptions>,
    handle: (message: ReceivedMessage, machine: Machine) => unknown,
    config = {},
  ): Promise<string[]> {
    const machine = this.#s.machine();
    const runs: string[] = [];
    const handler = async (message: ReceivedMessage): Promise<void> => {
      runs.push(message.reconsumeTimes === 0 ? message.text() : `${message.text()}#${message.reconsumeTimes}`);
      await handle(message, machine);
    };
    await createGroup(this.#s, group, config);
    const worker = new Worker({ ...this.#s.clientOptions(machine), group, handler, ...options });
    worker.subscribe(JOBS);
    await worker.start();
    return runs;
  }

  /** Other traffic fills log files meanwhile, so that old ones can expire. */
  async passHours(hours: number): Promise<void> {
    await this.#s.send(10, 3500);
    this.#s.time.skip(hours * 3_600_000);
    await this.#s.time.sleep(7000);
  }

  async failOver(): Promise<void> {
    const master = await this.#s.master();
    master.end('power cut');
    await this.#s.send();
    master.start();
  }
}

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`);
}
