// One seeded history of real brokers, with their name server, controllers, bucket and clients. It is a row of chapters.
// Each begins with a group that `gantry doctor` calls healthy, does something to it under load, and waits until it is
// healthy again. Then the master is compared with the model, which is one broker that never fails.

import assert from 'node:assert/strict';
import type { DrainState } from '../../../src/broker/index.ts';
import { restoreStore } from '../../../src/bucket/index.ts';
import { errorText, type Random, SeededRandom } from '../../../src/common/index.ts';
import { readWhole } from '../../../src/io/index.ts';
import { defaultSettings } from '../../../src/offline/index.ts';
import { untilHealthy } from './care.ts';
import { addressOf, Cluster } from './cluster.ts';
import { Faults } from './faults.ts';
import { isolated } from './isolation.ts';
import { forkRandom, type Machine, type Surroundings, type Trace } from './machine.ts';
import { pick } from './model/feature.ts';
import { Model } from './model/model.ts';
import { SimulatedNetwork } from './network.ts';
import { attempt, Operator } from './operator.ts';
import { BUCKET_LAG_MS, drawSetUp, drawVariants, HOUR_MS, MODES, type Mode, SETTLE_MS, STORE } from './set-up.ts';
import { Survivors } from './survivors.ts';
import { Timeline } from './timeline.ts';

const CHAPTERS = 3;

/** The mean pause between two steps of a sender. */
const [BUSY_MS, STEADY_MS] = [40, 220];
/** Ordered pops are saved this seldom, whatever the settings are. */
const SLOWEST_SAVE_MS = 10_000;
const MAX_HISTORY_MS = 1_200_000;
const MAX_DELIVERY_MS = 75_000;

type Chapter = () => Promise<unknown>;

/** Without a mode, the seed chooses one. @throws if the group differs from the model, or does not recover. */
export async function runBrokersHistory(
  seed: number,
  trace?: Trace,
  mode: Mode = MODES[seed % MODES.length]!,
  isDense = false,
): Promise<Record<string, number>> {
  const time = new Timeline();
  return await isolated(async () => {
    const history = new History(seed, mode, time, trace && ((line) => trace(`${time.elapsed.toFixed(1)} ${line}`)));
    await time.run(history.run(isDense), MAX_HISTORY_MS);
    return history.report;
  });
}

class History {
  readonly #around: Surroundings;
  readonly #time: Timeline;
  readonly #random: Random;
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  readonly #model: Model;
  readonly #faults: Faults;

  constructor(seed: number, mode: Mode, time: Timeline, trace: Trace) {
    const random = new SeededRandom(seed * MODES.length + MODES.indexOf(mode));
    const choices = forkRandom(random);
    const setUp = drawVariants(drawSetUp(mode, choices), choices);
    trace?.(JSON.stringify(setUp));
    this.#time = time;
    this.#random = forkRandom(random);
    this.#around = { time, random, trace, network: new SimulatedNetwork(time, forkRandom(random)) };
    this.#cluster = new Cluster(setUp, this.#around);
    this.#operator = new Operator(this.#cluster, this.#around);
    this.#model = new Model(this.#cluster, this.#operator, this.#around);
    this.#faults = new Faults(this.#cluster, this.#operator, this.#around);
  }

  get report(): Record<string, number> {
    const { counts } = this.#model;
    const steppedIn = Object.keys(counts).some((name) => name.startsWith('operator steps'));
    return {
      ...counts,
      'histories in which the operator stepped in': Number(steppedIn),
      'simulated seconds': Math.round(this.#time.elapsed / 1000),
      'skipped hours': Math.round(this.#time.skipped / HOUR_MS),
      events: this.#time.events,
    };
  }

  async run(isDense: boolean): Promise<void> {
    const [cluster, model, random] = [this.#cluster, this.#model, this.#random];
    for (const machine of cluster.servers) machine.start();
    await this.#operator.admin.start();
    await this.#healthy();
    await model.connect();
    await this.#progress();
    if (cluster.isSingle || random.int(2) === 0) await this.#chapter('days pass', () => this.#passDays(), false);
    if (cluster.isSingle) await this.#chapter('the group grows', () => this.#grow());
    const storm: [string, Chapter] = ['masters fail in quick succession', () => this.#storm()];
    for (let n = 0; n < CHAPTERS; n++)
      await this.#chapter(...(isDense && n !== 1 ? storm : pick(random, this.#chapters())));
    await this.#chapter('another member leads', () => this.#letAnotherLead());
    await this.#finish();
  }

  /** Returns the chapters to draw from: their names, what they do, and whether the load runs meanwhile. */
  #chapters(): Array<[string, Chapter, boolean?]> {
    const { hasBucket, mode, controllers } = this.#cluster.setUp;
    const faults: [string, Chapter] = ['faults strike', () => this.#faults.strike(2 + this.#random.int(5))];
    const chapters: Array<[string, Chapter, boolean?]> = [
      faults,
      faults,
      faults,
      faults,
      ['masters fail while the change feed is blocked', () => this.#faults.withoutFeed()],
      ['days pass', () => this.#passDays(), false],
      ['days pass, and masters crash while files expire', () => this.#passDays(() => this.#crashMaster(300)), false],
      ['faults strike while a new disk is filled', () => this.#replaceUnderFaults()],
      ['days pass while a member is away', () => this.#passDaysWithout(), false],
      ['a disk is lost', () => this.#loseDisk()],
      ['all disks are replaced, one by one', () => this.#replaceDisks()],
      ['another member leads', () => this.#letAnotherLead()],
      ['a drain begins and is undone', () => this.#drain()],
    ];
    if (hasBucket) {
      chapters.push(['the group is restored from the bucket', () => this.#restoreGroup(), false]);
      chapters.push(['days pass while the bucket fails', () => this.#passDays(() => this.#faults.failBucket()), false]);
      chapters.push(['the bucket loses objects', () => this.#faults.loseObjects()]);
    }
    if (mode === 'controller')
      chapters.push([
        'the master loses its slaves and its disk',
        async () => this.#loseDisk(await this.#operator.master()),
      ]);
    if (mode === 'controller' && controllers === 1)
      chapters.push(['the controller loses its disk', () => this.#faults.loseController()]);
    return chapters;
  }

  async #chapter(name: string, chapter: Chapter, isLoaded = true): Promise<void> {
    const model = this.#model;
    this.#around.trace?.(`=== ${name}`);
    model.count(name);
    model.isCalm = false;
    const span = { from: this.#time.now, to: Infinity };
    if (name !== 'days pass') model.faultTimes.push(span);
    if (isLoaded) {
      model.startLoad(STEADY_MS);
      await this.#time.sleep(this.#random.int(400));
    }
    await chapter();
    await this.#recover();
    model.isCalm = true;
    span.to = this.#time.now + SETTLE_MS;
    await model.audit();
    await this.#progress();
  }

  /** Ends the load, and waits until the group is healthy and no request is under way. */
  async #recover(): Promise<void> {
    await Promise.all([this.#model.stopLoad(), this.#healthy()]);
  }

  /** Makes progress in a calm phase, which no later fault may take back. */
  async #progress(): Promise<void> {
    const model = this.#model;
    model.startLoad(BUSY_MS);
    await this.#time.sleep(160);
    await model.stopLoad();
    await this.#time.sleep(SETTLE_MS - 300);
    this.#time.skip(SLOWEST_SAVE_MS);
    await this.#time.sleep(300);
    model.settled();
  }

  #healthy(): Promise<void> {
    return untilHealthy(this.#model);
  }

  /** Lets enough time pass for files to leave the disk. A day at most passes at once, so services can keep up. */
  async #passDays(meanwhile?: () => Promise<void>): Promise<void> {
    const { bucketExpires, hasBucket } = this.#cluster.setUp;
    const days = hasBucket && !bucketExpires ? 1 + this.#random.int(2) : 4;
    for (let day = 0; day < days; day++) {
      if (day < 2) await this.#model.fillFile();
      await Promise.all([this.#skip((19 + this.#random.int(5)) * HOUR_MS), meanwhile?.()]);
      if (meanwhile === undefined) continue;
      // A fault lasts for seconds of a day. In the rest of it, producers connect and are asked about transactions.
      await this.#model.application.client.heartbeatAll();
      await this.#time.sleep(Number(this.#cluster.setUp.settings['transactionCheckInterval']) + 200);
    }
  }

  /** Makes likely what needs two failovers, such as a deposed master that leads again, or a repeated command. */
  #storm(): Promise<void> {
    return this.#faults.strike(8 + this.#random.int(8), true);
  }

  /** The master crashes within `withinMs`, and comes back. */
  async #crashMaster(withinMs: number): Promise<void> {
    const master = await this.#operator.master();
    await this.#time.sleep(this.#random.int(withinMs + 1));
    this.#faults.crash(master);
    await this.#time.sleep(this.#random.int(3000));
    master.start();
    await this.#healthy();
  }

  async #skip(ms: number): Promise<void> {
    this.#around.trace?.(`--- ${ms / HOUR_MS} hours pass`);
    this.#around.network.resetHalfOpen();
    this.#time.skip(ms);
    await this.#time.sleep(1100);
  }

  async #passDaysWithout(): Promise<void> {
    const { members, setUp } = this.#cluster;
    const master = await this.#operator.master();
    const absent = pick(this.#random, setUp.mode === 'pair' ? members.filter((one) => one !== master) : members);
    this.#faults.crash(absent);
    this.#model.startLoad(STEADY_MS);
    await this.#time.sleep(3000);
    const loadEnded = this.#model.stopLoad();
    if (setUp.mode !== 'pair') await loadEnded;
    await this.#passDays();
    absent.start();
  }

  /** The single broker gets the settings of a group, and the other members join it. */
  async #grow(): Promise<void> {
    const cluster = this.#cluster;
    const [first] = cluster.brokers as [Machine];
    await first.stop();
    cluster.grow();
    first.start();
    if (cluster.setUp.mode !== 'dledger') await this.#operator.master();
    for (const broker of cluster.brokers) broker.start();
    await this.#faults.strike(this.#random.int(3));
  }

  /**
   * A master without slaves shows messages that no other disk has. The guarantees state that consumers can skip new
   * messages if it then loses its disk, and that a reset is the remedy. The operator resets only if `doctor` asks for
   * it. Either way, nothing acknowledged may be missing.
   */
  async #loseDisk(last?: Machine): Promise<void> {
    const [model, operator] = [this.#model, this.#operator];
    // A warning from an earlier chapter, such as a restore, must not stand in for the one that is due here.
    if (this.#cluster.setUp.mode === 'controller') await operator.acknowledge();
    let wasAlone = false;
    await this.#faults.loseDisk(() => {
      wasAlone = true;
      model.doubtUnacknowledged();
    }, last);
    if (!wasAlone || this.#cluster.setUp.mode !== 'controller') return;
    await this.#recover();
    const toMs = await operator.askedReset();
    if (toMs === undefined) return;
    model.count('operator steps: reset groups after the loss of a lone master');
    await model.rewind(toMs);
    await operator.acknowledge();
    assert.equal(await operator.askedReset(), undefined, 'doctor still asks for a reset');
  }

  /** The operator goes on to the next disk as soon as `doctor` says that the group is healthy. */
  async #replaceDisks(): Promise<void> {
    const left = this.#cluster.members.slice(0, 3);
    while (left.length > 0) {
      await this.#replaceDisk(left.splice(this.#random.int(left.length), 1)[0]!);
      await this.#healthy();
    }
  }

  async #replaceUnderFaults(): Promise<void> {
    await this.#replaceDisk(pick(this.#random, this.#cluster.members));
    await this.#faults.strike(1 + this.#random.int(3));
  }

  async #replaceDisk(broker: Machine): Promise<void> {
    this.#around.trace?.(`--- ${broker.name} gets a new disk`);
    if (this.#random.int(2) === 0) await broker.stop();
    broker.replaceDisk();
    await this.#time.sleep(this.#random.int(500));
    broker.start();
  }

  /**
   * Checks that "healthy" means that another member could lead now. A slave may get a new disk first. In the instant
   * in which `doctor` calls the group healthy, the master is lost with its disk. The others then elect one of
   * themselves, and the slave of a pair is either made master by its settings, or gives the master its state back.
   */
  async #letAnotherLead(): Promise<void> {
    const [cluster, random, operator] = [this.#cluster, this.#random, this.#operator];
    const first = await operator.master();
    const heir = pick(
      random,
      cluster.members.filter((one) => one !== first),
    );
    if (random.int(2) === 0) await this.#replaceDisk(heir);
    await this.#healthy();
    const master = await operator.master();
    this.#around.trace?.(`--- the master ${master.name} is lost, and ${heir.name} is to lead`);
    master.replaceDisk();
    if (cluster.setUp.mode === 'pair') {
      if (random.int(2) === 0) {
        await heir.stop();
        cluster.fixedMaster = heir;
        cluster.edit(heir, cluster.groupSettings(heir));
        heir.start();
        await this.#time.sleep(500);
      }
      return master.start();
    }
    while ((await operator.master()) === master) await this.#time.sleep(200);
    master.start();
    await this.#healthy();
    await operator.insist(`a handover to ${heir.name}`, (address) => operator.leadAt(heir, address));
  }

  /** The master crashes in the instant in which each of the two commands is done. */
  async #drain(): Promise<void> {
    const operator = this.#operator;
    for (const undo of [false, true]) {
      await operator.ask('GANTRY_DRAIN', { undo, graceMs: HOUR_MS });
      await this.#crashMaster(0);
      const state = await operator.insist('a look at the drain', (at) =>
        operator.requests.json<DrainState>(at, 'GANTRY_GET_DRAIN'),
      );
      assert.equal(state?.isDraining, !undo, `a failover has undone the ${undo ? 'end' : 'beginning'} of a drain`);
    }
  }

  /**
   * All machines of the group are lost. One store is restored, to the newest state or to an earlier time. In the second
   * case, consumers that have read the lost messages live on, and come back once their offsets are in use again.
   */
  async #restoreGroup(): Promise<void> {
    const [cluster, model, time] = [this.#cluster, this.#model, this.#time];
    const quiet = (): Promise<void> => time.sleep(2 * BUCKET_LAG_MS);
    const survivors = this.#random.int(2) === 0 ? new Survivors(model, cluster, this.#around) : undefined;
    await survivors?.start();
    await model.disconnect();
    await quiet();
    let untilMs: number | undefined;
    if (survivors !== undefined) {
      const goBack = model.save();
      untilMs = time.now - 500;
      await time.sleep(500);
      await model.connect();
      model.startLoad(BUSY_MS);
      await time.sleep(500);
      await model.stopLoad();
      await survivors.readTail();
      await model.disconnect();
      await quiet();
      goBack();
    }
    const first = cluster.setUp.mode === 'pair' ? cluster.fixedMaster : pick(this.#random, cluster.members);
    for (const machine of [...cluster.members, ...(this.#random.int(2) === 0 ? cluster.controllers : [])])
      machine.replaceDisk();
    const recent = this.#random.int(3) === 0 && untilMs === undefined;
    this.#around.trace?.(`--- ${first.name} is restored with ${JSON.stringify({ untilMs, recent })}`);
    const deps = first.boot();
    const { storePathRootDir: _, ...settings } = cluster.settingsOf(first).fill(defaultSettings(STORE));
    const { takeOver } = await restoreStore(cluster.bucketFor(first), STORE, { untilMs, recent, settings }, deps);
    first.end('kill');
    if (takeOver !== undefined) cluster.edit(first, { gantryBucketTakeOver: String(takeOver) });
    for (const machine of [...cluster.controllers, first]) machine.start();
    await time.sleep(1000);
    if (cluster.setUp.mode === 'controller') await this.#electRestored(first);
    for (const machine of cluster.members) machine.start();
    await this.#healthy();
    await model.connect();
    if (survivors === undefined) return;
    await survivors.reuseOffsets();
    if (this.#random.int(2) === 0) await this.#crashMaster(0);
    await survivors.comeBack();
  }

  /** The manual names the election as a step of the restore. A further step must be named by its refusal. */
  async #electRestored(broker: Machine): Promise<void> {
    const operator = this.#operator;
    let isUnclean = false;
    for (; (await attempt(operator.findMaster())) === undefined; await this.#time.sleep(500)) {
      const refusal = await operator.elect(broker, true).catch(errorText);
      if (isUnclean || !refusal?.includes('set enableElectUncleanMaster=true')) continue;
      isUnclean = true;
      this.#model.count('operator steps: allow an unclean election');
      await operator.allowUnclean(true);
    }
    if (isUnclean) await operator.allowUnclean(false);
  }

  /** Lets all waiting messages fall due, and expects them. */
  async #finish(): Promise<void> {
    const [model, time] = [this.#model, this.#time];
    this.#around.trace?.('=== all waiting messages fall due');
    for (const hours of [35, 30]) {
      await this.#skip(hours * HOUR_MS);
      await model.missing();
    }
    time.skip(36 * HOUR_MS);
    for (const end = time.elapsed + MAX_DELIVERY_MS; ; await time.sleep(500)) {
      const missing = await model.missing();
      if (missing.length === 0) break;
      assert.ok(time.elapsed < end, `${missing.length} messages never arrive: ${missing.slice(0, 8).join(', ')}`);
    }
    await model.audit();
    await this.#compareCopies();
  }

  /** Every slave has the master's bytes in each file that both have, and gives consumers the same messages. */
  async #compareCopies(): Promise<void> {
    const master = await this.#operator.master();
    const original = logFilesOf(master);
    await this.#time.sleep(500);
    for (const slave of this.#cluster.members.filter((one) => one !== master)) {
      const copy = logFilesOf(slave);
      for (const [name, bytes] of original) {
        const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
        const isEqual = copy.get(name)?.subarray(0, end).equals(bytes.subarray(0, end)) ?? true;
        assert.ok(isEqual, `the file ${name} of the log differs between ${slave.name} and its master`);
      }
      await this.#model.auditSlave(addressOf(slave));
    }
  }
}

/** Returns the files of a broker's log by name. */
function logFilesOf({ disk }: Machine): Map<string, Buffer> {
  const ledger = disk.list(STORE).find((name) => name.startsWith('dledger-'));
  const folder = ledger === undefined ? `${STORE}/commitlog` : `${STORE}/${ledger}/data`;
  return new Map(disk.list(folder).map((name) => [name, Buffer.from(readWhole(disk, `${folder}/${name}`)!)]));
}
