// Runs the features of a seed against a cluster, from one application and one operator.
//
// What must hold for each feature:
//
// - queues, also of lite topics and retries: an acknowledged message stays at its offset until it expires, and its key
//   finds it. No offset is given out twice. Nothing comes back after a deletion.
// - running groups (clustering, orderly, broadcasting, pulling and popping): every acknowledged message that the topic
//   has after a recovery reaches every group that `doctor` has not named. That holds after any loss or restore, with a
//   producer that retries, and when the topic is deleted and created again under both.
// - timed and delayed messages, recalls, transactions: each arrives, not early, and not again much later. A timed or
//   delayed message comes twice only if a fault was near its roll or delivery. What was recalled or rolled back never
//   arrives. The end of a lost transaction with the same offsets has no effect. An operator's commit or rollback
//   stands, whatever the producer says later.
// - compacted topics: each key has its newest value.
// - `BatchCQ` topics: each message of an acknowledged batch stays at its offset.
// - purges: a purged message never comes back, and a delayed one that a purge has dropped never arrives. All others stay.
// - deduplication ids: an id is stored once within the window, and each repeat is told the first message's id.
// - queue locks: until a lock expires, only its owner gets it. A released lock does not come back.
// - a Java tier: each message in it can be read at its offset.
// - pops: a message comes until it is acknowledged, and not while it is invisible. An ordered pop holds its queue. In
//   order by key, no message comes before its predecessors are acknowledged, and none is skipped.
// - actions on jobs: a retry, a drop or a dead letter changes only the job that it names. A job that the operator was
//   told is ended never comes again, unless a fault has duplicated it, and its dead letter stays. A job whose dead letter
//   is in doubt either has one or comes again. A retry has the id of its message.
// - dead letters: each that the operator has replayed runs. No other runs, and none disappears unless it was dropped.
// - members that come, go and differ, and `gantry trace`: the trace of a message agrees with what happened to it.
//   Handlers fail and hang, and groups are reset past them. It calls a message passed only if a handler has returned
//   from it, and filtered only if no member that the broker knew wanted it. In the end each message has come to an end
//   for each group.
// - proxy: what a separate proxy acknowledges over either protocol reaches its gRPC consumer, although the proxy is
//   killed too; it takes sends again after each episode.
// - quotas: they are low enough to hold senders and consumers back, and all other rules stay as they are.
// - a slave that acts as master: timed and delayed messages, transactions and retries arrive from one of the two groups.
//   The returning master does not repeat what its slave has delivered. A recall may miss only a timer beyond the
//   wheel's range, if the slave has handed over one of the two without the other.
// - offsets and resets: the next pull gets the reset.
// - groups, topics, request modes, permissions to read, live settings, limits of cold reads, users, quotas: each has
//   the value that was last set with success.
//
// A request that has failed may have taken effect or not. A failover may repeat the last second of a consumer's
// progress, so progress is compared exactly only where it was made in the calm phase between two episodes. Under
// `ASYNC_FLUSH` with power failures, and with asynchronous replicas, a message may be lost if it was acknowledged
// during an episode, and no other. Only plain queues, pops and the running groups then take steps during an episode,
// and the operator may give up messages that only a stopped replica has. With DLedger, the operator repeats the
// deletions and creations of such an episode before the audit. At the end, each slave must have the master's bytes, and
// give consumers the same messages.
//
// A popped job that is not finished must come again within 35 hours after the last episode. A later check would not
// notice a loss, because the message may have expired by then.
//
// The operator also retries, drops and dead-letters single jobs, and replays and drops single dead letters, with and
// without order, in calm phases and during faults. The model keeps what the operator was told. An action that has
// failed or timed out may or may not have changed its job, so the model then allows both outcomes for that job, and for
// no other.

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
import { DeadLetters } from './dead-letters.ts';
import { DeduplicationIds } from './deduplication-ids.ts';
import { Deliveries } from './deliveries.ts';
import { type Application, type Feature, type FeatureContext, isAtRisk } from './feature.ts';
import { JavaTier } from './java-tier.ts';
import { KeyedPops } from './keyed-pops.ts';
import { OrderedPops, Pops } from './pops.ts';
import { Progress } from './progress.ts';
import { Proxied } from './proxied.ts';
import { Purges } from './purges.ts';
import { QueueLocks } from './queue-locks.ts';
import { Queues } from './queues.ts';
import { Quotas } from './quotas.ts';
import { Readers } from './readers.ts';
import { Tables } from './tables.ts';

/** The mean pause between two steps of a sender. */
export const BUSY_MS = 40;
export const STEADY_MS = 300;
/** The model looks this often whether a slave acts as master. */
const WATCH_MS = 20;

export class Model implements FeatureContext {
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
  readonly faultTimes: FeatureContext['faultTimes'] = [];
  readonly actingTimes: FeatureContext['actingTimes'] = [];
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
    // An acting master hands retries to another broker group, where this feature does not look for them.
    const deadLetters = (isOrdered: boolean) => (this.setUp.hasActingMaster ? [] : [new DeadLetters(this, isOrdered)]);
    const features: Record<FeatureName, Feature[]> = {
      readers: [new Readers(this, () => defaultClientOptionsOf(cluster, readers, readers.boot()))],
      // Queues and readers then delete their topics.
      deletions: [],
      deliveries: [this.#deliveries],
      compacted: [new Compacted(this)],
      pops: [new Pops(this), ...deadLetters(false)],
      'ordered pops': [new OrderedPops(this), new KeyedPops(this), ...deadLetters(true)],
      progress: [new Progress(this)],
      tables: [new Tables(this)],
      fates: [new Fates(this)],
      batches: [new Batches(this)],
      'queue locks': [new QueueLocks(this)],
      quotas: [new Quotas(this)],
      purges: [new Purges(this)],
      'deduplication ids': [new DeduplicationIds(this)],
      proxy: this.setUp.features.includes('proxy') ? [new Proxied(this, cluster, around)] : [],
    };
    const drawn = this.setUp.features.flatMap((name) => features[name]);
    this.#features = [this.#queues, ...drawn, ...(this.setUp.hasTier ? [new JavaTier(this)] : [])];
    if (this.setUp.hasActingMaster) this.#watchSlave(undefined);
  }

  /** `span` is the time for which the slave has acted, if it did so at the last look. */
  #watchSlave(span: FeatureContext['actingTimes'][number] | undefined): void {
    const { now } = this.time;
    const next = this.#cluster.isSlaveActing ? (span ?? { from: now, to: Infinity }) : undefined;
    if (next === undefined && span !== undefined) span.to = now;
    if (next !== undefined && span === undefined) {
      this.actingTimes.push(next);
      this.count('times that a slave has acted as master');
    }
    this.time.after(WATCH_MS, () => this.#watchSlave(next));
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

  /** Lets all features fetch their messages. Returns those that have not arrived, although they are due after `afterMs`. */
  async missing(afterMs: number = Infinity): Promise<string[]> {
    const lists = await Promise.all(this.#features.map((feature) => feature.missing?.() ?? []));
    return lists.filter((_, at) => (this.#features[at]!.longestWaitMs ?? Infinity) <= afterMs).flat();
  }

  /** Returns a function that takes the model back to the present moment. */
  save(): () => void {
    const states = structuredClone(this.#features.map(({ state }) => state));
    return () => {
      for (const [at, feature] of this.#features.entries()) feature.state = states[at]!;
    };
  }
}
