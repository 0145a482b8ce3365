// One seeded history of three real brokers, for the rare orders of events in replication and elections. It has no
// features and no clients, and draws all kinds of faults with even odds. Messages are put
// straight into every broker that believes it is the master, and the rules are checked inside the servers at every
// acknowledgement and election. At the end, all logs and queues must be equal.
//
//   strict   a controller with the strict settings: nothing that was acknowledged or visible is lost. If two copies
//            are required, one disk is also emptied or put back from a backup, or the controller loses its own
//   lying    the same, but one machine loses its power again and again, and its disk only pretends to sync the log. It
//            must catch up, but its files are not compared: no start looks for holes in older files
//   loose    a controller with ASYNC_FLUSH and unclean elections: messages may be lost
//   fixed    no elections; with SYNC_FLUSH nothing that was acknowledged is lost

import assert from 'node:assert/strict';
import { electable } from '../../../src/cluster/controller/eligible.ts';
import { ControllerCore } from '../../../src/cluster/controller/index.ts';
import { type Random, SeededRandom } from '../../../src/common/index.ts';
import { type MessageStore, PutMessageStatus } from '../../../src/store/index.ts';
import { checkQueue, checkSameEpochs, checkSameLog, type Replica } from '../cluster/checks.ts';
import { send } from '../cluster/machine.ts';
import { readLog } from '../store-files.ts';
import { type Care, untilHealthy } from './care.ts';
import { Cluster } from './cluster.ts';
import { Faults } from './faults.ts';
import { isolated } from './isolation.ts';
import { loseController, loseDisk } from './lost-disks.ts';
import { forkRandom, type Machine, type Surroundings, type Trace } from './machine.ts';
import { createTopic } from './model/feature.ts';
import { SimulatedNetwork } from './network.ts';
import { evenOdds } from './odds.ts';
import { Operator } from './operator.ts';
import { BROKER_NAME, drawSetUp, type SetUp, STORE } from './set-up.ts';
import type { Servers } from './stage.ts';
import { Timeline } from './timeline.ts';

const VARIANTS = ['strict', 'strict', 'strict', 'strict', 'strict', 'lying', 'loose', 'fixed'] as const;
type Variant = (typeof VARIANTS)[number];

const FAULTS = 12;
const OFFER_MS = 150;
const MAX_HISTORY_MS = 600_000;
/** Most faults outlast these limits, and a send may still wait when its slave leaves the sync state set. */
const IMPATIENT = {
  brokerHeartbeatInterval: '150',
  controllerHeartBeatTimeoutMills: '500',
  syncBrokerMetadataPeriod: '300',
  haSendHeartbeatInterval: '200',
  haHousekeepingInterval: '700',
  haMaxTimeSlaveNotCatchup: '400',
  checkSyncStateSetPeriod: '200',
};

/** @throws if a promise is broken. */
export async function runElectionsHistory(seed: number, trace?: Trace): Promise<Record<string, number>> {
  const time = new Timeline();
  const { apply } = ControllerCore.prototype;
  return await isolated(async () => {
    const history = new History(seed, time, trace && ((line) => trace(`${time.elapsed.toFixed(1)} ${line}`)));
    ControllerCore.prototype.apply = function (this: ControllerCore, change) {
      apply.call(this, change);
      history.decided(this);
    };
    await time.run(history.run(), MAX_HISTORY_MS).finally(() => {
      ControllerCore.prototype.apply = apply;
    });
    return { ...history.counts, faults: history.faults, 'simulated seconds': Math.round(time.elapsed / 1000) };
  });
}

function drawVariant(variant: Variant, random: Random): SetUp {
  const drawn = drawSetUp(variant === 'fixed' ? 'pair' : 'controller', random, {
    grows: false,
    hasBucket: false,
    hasUsers: false,
    hasRealTimes: false,
    mayLose: false,
  });
  const isAsync = variant === 'loose' || (variant === 'fixed' && random.int(2) === 0);
  const segments = random.int(8);
  const broker = {
    ...IMPATIENT,
    flushDiskType: isAsync ? 'ASYNC_FLUSH' : 'SYNC_FLUSH',
    gantryDamagedRecord: variant === 'lying' ? 'cut' : 'refuse',
    gantrySegments: variant !== 'lying' && segments === 0 ? 'mapped' : 'buffered',
    transientStorePoolEnable: String(segments === 1),
    haTransferBatchSize: String(50 + random.int(2000)),
    timerWheelEnable: 'false',
    ...(variant !== 'fixed' && {
      allAckInSyncStateSet: String(variant !== 'loose' || random.int(2) === 0),
      minInSyncReplicas: String(variant === 'lying' ? 2 : 1 + random.int(2)),
      inSyncReplicas: '2',
    }),
  };
  return {
    ...drawn,
    brokers: 3,
    controllers: variant === 'fixed' ? 0 : 1,
    nameServers: 1,
    hasPowerCuts: true,
    overrides: { broker, controller: { enableElectUncleanMaster: String(variant === 'loose') } },
  };
}

class History implements Care {
  readonly counts: Record<string, number> = {};
  readonly time: Timeline;
  readonly trace: Trace;
  readonly operator: Operator;
  readonly #variant: Variant;
  readonly #random: Random;
  readonly #cluster: Cluster;
  readonly #stage: Servers;
  readonly #settings: Readonly<Record<string, string>>;
  /** Messages that must be in the log at the end, with their places. */
  readonly #promised: Array<{ position: number; body: Buffer }> = [];
  readonly #watched = new WeakSet<MessageStore>();
  /** The decisions of the controller that runs, or ran last. */
  #core: ControllerCore | undefined;
  #acknowledgedTo = 0;
  #sent = 0;
  #isLoaded = false;
  #isDiskLost = false;

  constructor(seed: number, time: Timeline, trace: Trace) {
    const random = new SeededRandom(seed);
    this.#variant = VARIANTS[seed % VARIANTS.length]!;
    const setUp = drawVariant(this.#variant, forkRandom(random));
    const network = new SimulatedNetwork(time, forkRandom(random), setUp.socketBytes);
    const around: Surroundings = { time, random, trace, network };
    trace?.(`${this.#variant} ${JSON.stringify(setUp.overrides)}`);
    this.time = time;
    this.trace = trace;
    this.#random = forkRandom(random);
    this.#settings = setUp.overrides!.broker;
    this.#cluster = new Cluster(setUp, around);
    this.operator = new Operator(this.#cluster, around);
    const faults = new Faults(this.#cluster, this.operator, around, evenOdds());
    this.#stage = { ...around, cluster: this.#cluster, faults };
  }

  get faults(): number {
    return this.#stage.faults.count;
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  decided(core: ControllerCore): void {
    this.#core = core;
    this.#guarded(() => this.#checkElectable());
  }

  async run(): Promise<void> {
    if (this.#variant === 'lying') this.#startLiar();
    for (const machine of this.#cluster.servers) machine.start();
    await this.operator.admin.start();
    await untilHealthy(this);
    await createTopic(this, 'T', 2);
    this.#isLoaded = true;
    for (const broker of this.#cluster.brokers) void this.#load(broker);
    if (this.#variant === 'lying') await this.#cutLiarsPower();
    else await this.#stage.faults.strike(FAULTS);
    await untilHealthy(this);
    if (this.#variant === 'strict' && this.#settings['minInSyncReplicas'] === '2') {
      this.#isDiskLost = true;
      await (this.#random.int(4) === 0 ? loseController(this.#stage) : loseDisk(this.#stage));
      await untilHealthy(this);
    }
    this.#isLoaded = false;
    await this.#check(await this.#rest());
  }

  #guarded(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.time.fail(error);
    }
  }

  #startLiar(): void {
    const [liar] = this.#cluster.brokers as [Machine];
    liar.disk.fail({ operation: 'sync', path: '/commitlog/', times: Infinity, silent: true });
    liar.start();
  }

  async #cutLiarsPower(): Promise<void> {
    for (let n = 0; n < FAULTS / 3; n++) {
      await this.time.sleep(this.#random.int(2500));
      this.trace?.('--- power cut (b0)');
      this.#cluster.brokers[0]!.end('power cut');
      await this.time.sleep(this.#random.int(700));
      this.#startLiar();
    }
  }

  /** The messages are put in a turn of the broker's process, and so wait while that is paused. */
  async #load(broker: Machine): Promise<void> {
    for (; this.#isLoaded; await this.time.sleep(this.#random.int(2 * OFFER_MS))) {
      const store = this.#cluster.storeOf(broker);
      if (store === undefined) continue;
      if (this.#variant === 'strict' && !this.#watched.has(store)) this.#watchVisible(broker, store);
      broker.process.after(0, () => {
        if (!this.#isLoaded || this.#cluster.storeOf(broker) !== store || store.config.brokerRole === 'SLAVE') return;
        for (let n = this.#random.int(3); n >= 0; n--) this.#send(broker, store).catch((e) => this.time.fail(e));
      });
    }
  }

  async #send({ process }: Machine, store: MessageStore): Promise<void> {
    const body = Buffer.alloc(20 + this.#random.int(600), `${this.#sent++} `);
    const { status, wroteOffset, wroteBytes } = await send(store, body, this.#random.int(2));
    if (status !== PutMessageStatus.PUT_OK || !process.isAlive) return;
    this.count('acknowledged messages');
    if (this.#settings['flushDiskType'] !== 'SYNC_FLUSH') return;
    const end = wroteOffset + wroteBytes;
    this.#promised.push({ position: wroteOffset, body });
    this.#acknowledgedTo = Math.max(this.#acknowledgedTo, end);
    this.#checkElectable();
    if (this.#variant !== 'strict') return;
    const stores = this.#cluster.brokers.map((broker) => this.#cluster.storeOf(broker));
    const copies = stores.filter((one) => (one?.watermarks.flushed ?? end) >= end).length;
    assert.ok(copies >= Number(this.#settings['minInSyncReplicas']), `${end} is acknowledged with ${copies} copies`);
  }

  /** Whoever is in the controller's sync state set, or eligible, has all acknowledged messages on its disk. */
  #checkElectable(): void {
    const set = this.#core?.sets.get(BROKER_NAME);
    // A controller that starts goes through its old decisions.
    if (this.#variant !== 'strict' || set === undefined || this.#cluster.controllers[0]!.server === undefined) return;
    for (const { id, address } of set.replicas.filter((one) => electable(set).includes(one.id))) {
      const broker = this.#cluster.brokerAt(address);
      const store = broker && this.#cluster.storeOf(broker);
      if (store === undefined) continue;
      const isSuspect = this.#isDiskLost && store.replication.standing.trust !== 'current';
      if (isSuspect && (id !== set.masterBrokerId || store.config.brokerRole === 'SLAVE')) continue;
      const { flushed } = store.watermarks;
      assert.ok(
        flushed >= this.#acknowledgedTo,
        `${broker!.name} may be elected with ${flushed} of ${this.#acknowledgedTo} acknowledged bytes`,
      );
    }
  }

  #watchVisible({ name, process }: Machine, store: MessageStore): void {
    const visible = (): number => store.maxOffsetInQueue('T', 0) + store.maxOffsetInQueue('T', 1);
    let seen = visible();
    this.#watched.add(store);
    store.onProgress(() => {
      seen = Math.max(seen, visible());
    });
    store.watchLog({
      truncated: (offset) => {
        this.count('truncations');
        if (visible() >= seen || !process.isAlive) return;
        this.time.fail(
          new Error(`${name} truncates its log at ${offset}, and loses messages that consumers could read`),
        );
      },
    });
  }

  /** Waits until all brokers have dispatched the master's whole log. Returns the master. */
  async #rest(): Promise<Machine> {
    const cluster = this.#cluster;
    for (let tries = 0; tries < 40; tries++) {
      await this.time.sleep(500);
      const master = await this.operator.master();
      const end = cluster.storeOf(master)?.watermarks.wrote;
      const marks = cluster.brokers.map((broker) => cluster.storeOf(broker)?.watermarks);
      if (marks.every((one) => one !== undefined && one.dispatched === end && one.wrote === end)) return master;
    }
    throw new Error('the brokers never agree');
  }

  #replicaOf(machine: Machine): Replica {
    const { disk: fs, name } = machine;
    return { name, fs, root: STORE, store: this.#cluster.storeOf(machine) };
  }

  async #check(master: Machine): Promise<void> {
    const liar = this.#variant === 'lying' ? this.#cluster.brokers[0] : undefined;
    const { records } = readLog(master.disk, `${STORE}/commitlog`);
    const bodies = new Map(records.map(({ position, body }) => [position, body]));
    for (const { position, body } of this.#promised) {
      assert.ok(bodies.get(position)?.equals(body), `the acknowledged message at ${position} is lost`);
    }
    const others = this.#cluster.brokers.filter((one) => one !== liar).map((one) => this.#replicaOf(one));
    for (const replica of others) {
      checkSameLog(replica, this.#replicaOf(master));
      checkSameEpochs(replica, this.#replicaOf(master));
    }
    for (const replica of others) for (const queueId of [0, 1]) await checkQueue(replica, queueId);
  }
}
