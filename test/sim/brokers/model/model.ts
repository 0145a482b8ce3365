// Runs all features against a cluster, from one application and one operator.

import { ClientInstance, TransactionProducer } from '../../../../src/client/index.ts';
import type { Random } from '../../../../src/common/index.ts';
import type { Cluster } from '../cluster.ts';
import { Fates } from '../fate.ts';
import { forkRandom, Machine, type Surroundings, type Trace } from '../machine.ts';
import { clientOptionsOf, type Operator, REQUEST_MS } from '../operator.ts';
import { LOG_FILE_BYTES, type SetUp } from '../set-up.ts';
import type { Timeline } from '../timeline.ts';
import { Batches } from './batches.ts';
import { Compacted } from './compacted.ts';
import { Deliveries } from './deliveries.ts';
import type { Application, Feature, World } from './feature.ts';
import { JavaTier } from './java-tier.ts';
import { OrderedPops, Pops } from './pops.ts';
import { Progress } from './progress.ts';
import { QueueLocks } from './queue-locks.ts';
import { Queues } from './queues.ts';
import { Tables } from './tables.ts';

export class Model implements World {
  readonly setUp: SetUp;
  readonly time: Timeline;
  readonly random: Random;
  readonly trace: Trace;
  readonly operator: Operator;
  readonly machine: Machine;
  readonly counts: Record<string, number> = {};
  isCalm = true;
  readonly faultTimes: World['faultTimes'] = [];
  readonly #cluster: Cluster;
  readonly #queues: Queues;
  readonly #deliveries: Deliveries;
  readonly #features: readonly Feature[];
  #application: Application | undefined;
  #clients: Array<{ close(): Promise<void> }> = [];
  #load: { isOn: boolean; ended: Promise<unknown> } = { isOn: false, ended: Promise.resolve() };

  constructor(cluster: Cluster, operator: Operator, around: Surroundings) {
    this.#cluster = cluster;
    this.setUp = cluster.setUp;
    this.time = around.time;
    this.trace = around.trace;
    this.random = forkRandom(around.random);
    this.operator = operator;
    this.machine = new Machine('application', '10.0.3.2', around);
    this.#queues = new Queues(this);
    this.#deliveries = new Deliveries(this, this.#queues);
    const others = [Compacted, Pops, OrderedPops, Progress, Tables, Fates].map((Kind) => new Kind(this));
    this.#features = [
      this.#queues,
      this.#deliveries,
      ...others,
      ...(this.setUp.hasTier ? [new JavaTier(this)] : []),
      ...(this.setUp.hasBatchTopic ? [new Batches(this)] : []),
      ...(this.setUp.hasQueueLocks ? [new QueueLocks(this)] : []),
    ];
  }

  get application(): Application {
    return this.#application!;
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Starts the application. The first time, it creates its topics and groups. */
  async connect(): Promise<void> {
    const isFirst = this.#application === undefined;
    const options = clientOptionsOf(this.#cluster, this.machine, this.machine.boot());
    const client = new ClientInstance(options);
    const producer = new TransactionProducer({
      client,
      group: 'shop',
      topics: isFirst ? [] : ['later'],
      // A message is then stored at most once, so the model knows its place.
      retryTimesWhenSendFailed: 0,
      sendTimeoutMs: REQUEST_MS,
      check: async (message) => this.#deliveries.check(message),
    });
    this.#application = { client, options, producer };
    this.#clients = [producer];
    await producer.start();
    if (isFirst) for (const feature of this.#features) await feature.create();
    for (const feature of this.#features) this.#clients.push(...((await feature.connect?.()) ?? []));
  }

  async disconnect(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    this.machine.end('kill');
  }

  /** Lets each feature take steps, with pauses of `pauseMs` on average. Several senders use the plain queues. */
  startLoad(pauseMs: number): void {
    const load = { isOn: true, ended: this.#load.ended };
    const run = async (feature: Feature, slowness: number): Promise<void> => {
      for (;;) {
        await this.time.sleep(this.random.int(2 * pauseMs * slowness));
        if (!load.isOn) return;
        await feature.step();
      }
    };
    const runs = [run(this.#queues, 1), run(this.#queues, 1), ...this.#features.map((one) => run(one, 2))];
    load.ended = Promise.all(runs).catch((error) => this.time.fail(error));
    this.#load = load;
  }

  /** Begins no more steps. Resolves when those under way have ended, which may need a healthy group. */
  async stopLoad(): Promise<void> {
    this.#load.isOn = false;
    await this.#load.ended;
  }

  fillFile(): Promise<void> {
    return this.#queues.fill(LOG_FILE_BYTES);
  }

  async audit(): Promise<void> {
    this.count('audits');
    for (const feature of this.#features) await feature.audit();
  }

  auditSlave(address: string): Promise<void> {
    return this.#queues.auditSlave(address);
  }

  doubtUnacknowledged(): void {
    for (const feature of this.#features) feature.doubtUnacknowledged?.();
  }

  async rewind(toMs: number): Promise<void> {
    for (const feature of this.#features) await feature.rewind?.(toMs);
  }

  settled(): void {
    for (const feature of this.#features) feature.settled?.();
  }

  async missing(): Promise<string[]> {
    return (await Promise.all(this.#features.map((feature) => feature.missing?.() ?? []))).flat();
  }

  /** Returns a function that takes the model back to the present moment. */
  save(): () => void {
    const states = structuredClone(this.#features.map(({ state }) => state));
    return () => {
      for (const [at, feature] of this.#features.entries()) feature.state = states[at]!;
    };
  }
}
