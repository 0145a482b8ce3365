// Runs the features of a seed against a cluster, from one application and one operator.

import { ClientInstance, TransactionProducer } from '../../../../src/client/index.ts';
import type { Random } from '../../../../src/common/index.ts';
import type { Cluster } from '../cluster.ts';
import { Fates } from '../fate.ts';
import { forkRandom, Machine, type Surroundings, type Trace } from '../machine.ts';
import type { Heal } from '../network.ts';
import { clientOptionsOf, defaultClientOptionsOf, type Operator, REQUEST_MS } from '../operator.ts';
import { type FeatureName, LOG_FILE_BYTES, type SetUp } from '../set-up.ts';
import type { Timeline } from '../timeline.ts';
import { Batches } from './batches.ts';
import { Compacted } from './compacted.ts';
import { Deliveries } from './deliveries.ts';
import { type Application, type Feature, isAtRisk, type World } from './feature.ts';
import { JavaTier } from './java-tier.ts';
import { KeyedPops } from './keyed-pops.ts';
import { OrderedPops, Pops } from './pops.ts';
import { Progress } from './progress.ts';
import { Proxied } from './proxied.ts';
import { QueueLocks } from './queue-locks.ts';
import { Queues } from './queues.ts';
import { Quotas } from './quotas.ts';
import { Readers } from './readers.ts';
import { Tables } from './tables.ts';

/** The mean pause between two steps of a sender. */
export const BUSY_MS = 40;
export const STEADY_MS = 300;

export class Model implements World {
  readonly setUp: SetUp;
  readonly time: Timeline;
  readonly random: Random;
  readonly trace: Trace;
  readonly operator: Operator;
  readonly machine: Machine;
  readonly readersMachine: Machine;
  readonly counts: Record<string, number> = {};
  isCalm = true;
  wasRestored = false;
  readonly faultTimes: World['faultTimes'] = [];
  readonly #cluster: Cluster;
  readonly #network: Surroundings['network'];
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
    this.#network = around.network;
    const readers = new Machine('readers', '10.0.3.4', around);
    this.readersMachine = readers;
    const features: Record<FeatureName, Feature[]> = {
      readers: [new Readers(this, () => defaultClientOptionsOf(cluster, readers, readers.boot()))],
      // Queues and readers then delete their topics.
      deletions: [],
      deliveries: [this.#deliveries],
      compacted: [new Compacted(this)],
      pops: [new Pops(this)],
      'ordered pops': [new OrderedPops(this), new KeyedPops(this)],
      progress: [new Progress(this)],
      tables: [new Tables(this)],
      fates: [new Fates(this)],
      batches: [new Batches(this)],
      'queue locks': [new QueueLocks(this)],
      quotas: [new Quotas(this)],
      proxy: this.setUp.features.includes('proxy') ? [new Proxied(this, cluster, around)] : [],
    };
    const drawn = this.setUp.features.flatMap((name) => features[name]);
    this.#features = [this.#queues, ...drawn, ...(this.setUp.hasTier ? [new JavaTier(this)] : [])];
  }

  get machines(): Machine[] {
    return [this.machine, this.readersMachine];
  }

  /** Whether some feature has messages that wait for hours. */
  get hasWaiting(): boolean {
    return this.#features.some(({ missing }) => missing !== undefined);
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
      topics: !isFirst && this.#features.includes(this.#deliveries) ? ['later'] : [],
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

  /** Lets each feature take steps, with pauses of `pauseMs` on average. */
  startLoad(pauseMs: number): void {
    const load = { isOn: true, ended: this.#load.ended };
    const run = async (feature: Feature): Promise<void> => {
      for (;;) {
        await this.time.sleep(this.random.int(2 * pauseMs));
        if (!load.isOn) return;
        if (feature.toleratesLoss || !isAtRisk(this)) await feature.step();
      }
    };
    const runs = this.#features.flatMap((one) => Array.from({ length: one.senders ?? 1 }, () => run(one)));
    load.ended = Promise.all(runs).catch((error) => this.time.fail(error));
    this.#load = load;
  }

  /** Begins no more steps. Resolves when those under way have ended, which may need a healthy group. */
  async stopLoad(): Promise<void> {
    this.#load.isOn = false;
    await this.#load.ended;
  }

  async runLoad(pauseMs: number, forMs: number): Promise<void> {
    this.startLoad(pauseMs);
    await this.time.sleep(forMs);
    await this.stopLoad();
  }

  /** Cuts the readers off from all servers, three times in four. */
  keepReadersAway(): Heal {
    return this.#network.separate([this.readersMachine], this.random.int(4) === 0 ? [] : this.#cluster.servers);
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
