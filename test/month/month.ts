// Lives through a month on a disk that holds about a week, with real clients and with no setting about retention,
// flushes, replicas or transactions. The seed draws the steps. Their timing is that of real sockets.

import assert from 'node:assert/strict';
import {
  type LocalTransactionState,
  type Message,
  PushConsumer,
  type ReceivedMessage,
  TransactionProducer,
  Worker,
} from '../../src/client/index.ts';
import { UnrecoverableError } from '../../src/client/message/handler-errors.ts';
import { HOUR_MS, loggerOf, pause, SeededRandom, silentLogger, systemClock } from '../../src/common/index.ts';
import { type Hold, MemoryFileSystem } from '../../src/io/index.ts';
import { decodeMessages } from '../../src/message/index.ts';
import { dlqTopic } from '../../src/protocol/index.ts';
import type { TestMember } from '../../src/testing/cluster-member.ts';
import { startBroker, startCluster, type TestBroker, type TestCluster } from '../../src/testing/index.ts';
import { brokerOf, diskOf } from '../../src/testing/whole.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { pick } from '../sim/brokers/model/feature.ts';
import { Model } from './model.ts';
import { lagOf, look, queueName } from './operator.ts';

const FILE_BYTES = 512 * 1024;
const DISK_BYTES = 24 * FILE_BYTES;
const BULK = 'x'.repeat(60_000);
/** So many large messages fill about one file in each half of a day. */
const BULK_PER_STEP = 8;
/** In so many steps, a file's worth of messages is sent to the topic that has no group. */
const LARGE_BACKLOG_STEPS = 7;
const STEPS = 48;
const WAIT_MS = 40_000;
const INVOICE_ATTEMPTS = 50;
const START_HOUR = 19;

const SMALL_FILES = { mappedFileSizeCommitLog: FILE_BYTES, maxHashSlotNum: 100, maxIndexNum: 1000 };
const ROCKSDB = { storeType: 'defaultRocksDB' } as const;

/** `live` keeps up with the busy topic. `archive` and `invoices` have no group until the end. */
const GROUPS = [
  { group: 'live', topic: 'clicks', pops: false },
  { group: 'billing', topic: 'orders', pops: true },
  { group: 'audit', topic: 'orders', pops: false },
  { group: 'trial', topic: 'mails', pops: true },
  { group: 'report', topic: 'mails', pops: false },
  { group: 'latecomer', topic: 'archive', pops: true },
  { group: 'ledger', topic: 'invoices', pops: false },
] as const;
type Group = (typeof GROUPS)[number];
const [LIVE] = GROUPS;
const SHARED_TOPICS = ['orders', 'mails'];
const OTHERS = GROUPS.filter(({ topic }) => SHARED_TOPICS.includes(topic));
const QUIET_TOPICS = [...SHARED_TOPICS, 'archive'];
const TOPICS = [LIVE.topic, ...QUIET_TOPICS, 'invoices'];

export interface MonthOptions {
  readonly seed: number;
  readonly replicas: 1 | 3;
  readonly hasRocksDb: boolean;
  /** It has no topic at first, and gets the shared ones during the month. */
  readonly getsSecondBroker?: boolean;
  readonly trace?: ((line: string) => void) | undefined;
}

export class Month {
  readonly model: Model = new Model();
  /** Counts the kept files that the masters have had, and the failures that have met them. */
  readonly reached: { keptFiles: Set<string>; cutMoves: number; failovers: number; newDisks: number } = {
    keptFiles: new Set(),
    cutMoves: 0,
    failovers: 0,
    newDisks: 0,
  };
  readonly #servers: TestBroker | TestCluster;
  readonly #gantry: Gantry;
  readonly #random: SeededRandom;
  readonly #trace: (line: string) => void;
  readonly #producer: TransactionProducer;
  readonly #consumers = new Map<string, PushConsumer | Worker>();
  /** The groups that have left for good, until the last day. */
  readonly #forgotten = new Set<string>();
  #alerts: PushConsumer | undefined;
  #returnedProducer: TransactionProducer | undefined;
  readonly #failedOnce = new Set<string>();
  /** Stops the master's next move at a sync, where the power then fails. */
  #trap: { readonly owner: TestBroker | TestMember; readonly hold: Hold; isReached: boolean } | undefined;
  #isLastDay = false;
  #sent = 0;

  static async start({ getsSecondBroker, hasRocksDb, replicas, seed, trace = () => {} }: MonthOptions): Promise<Month> {
    const logger = loggerOf((level, text) => {
      if (level === 'warn' || level === 'error') trace(`  ${text}`);
    });
    const queues = { readQueueNums: 2, writeQueueNums: 2 };
    const options = {
      seed,
      logger,
      topics: Object.fromEntries(getsSecondBroker ? [] : TOPICS.map((topic) => [topic, queues])),
      storeConfig: { ...SMALL_FILES, ...(hasRocksDb && ROCKSDB) },
    };
    const servers = await (getsSecondBroker
      ? startCluster({ ...options, brokers: 2 })
      : replicas === 1
        ? startBroker(options)
        : startCluster({ ...options, replicas }));
    const month = new Month(servers, new SeededRandom(seed), trace);
    month.#limitDisks();
    return month;
  }

  private constructor(servers: TestBroker | TestCluster, random: SeededRandom, trace: (line: string) => void) {
    this.#servers = servers;
    this.#gantry = new Gantry(servers.namesrvAddress);
    this.#random = random;
    this.#trace = trace;
    this.#producer = this.#newProducer('shop');
  }

  async stop(): Promise<void> {
    await Promise.all(
      [this.#producer, this.#returnedProducer, this.#alerts, ...this.#consumers.values()].map((client) =>
        client?.close(),
      ),
    );
    await this.#servers.stop();
  }

  async run(): Promise<void> {
    const outageAt = 30 + this.#random.int(15);
    const newDiskAt = 20 + this.#random.int(10);
    for (const topic of this.#masters.length > 1 ? TOPICS : []) {
      await this.#gantry.run(`topics create ${topic} --queues 2 -b broker-a`);
    }
    await this.#producer.start();
    await this.#advanceToStartHour();
    await this.#come(LIVE);
    for (let step = 0; step < STEPS; step++) {
      this.#trace(`day ${step / 2}`);
      await this.#changeGroups(step);
      for (let left = this.#random.int(4); left > 0; left--) await this.#sendOfSomeKind();
      // Up to a third of the disk is needed, so no send may be refused for good.
      if (step % 4 === 0 && step < 4 * LARGE_BACKLOG_STEPS) await this.#sendBulk('archive');
      await this.#traffic();
      if (step % 6 === 1) await look(brokerOf(this.#master), [...TOPICS, dlqTopic('billing'), dlqTopic('audit')]);
      if (step >= 8) await this.#alertOfDeadLetters();
      if (step === 12) await this.#extendTopics();
      if (step === outageAt) await this.#outageOfLiveGroup();
      if (this.#random.int(12) === 0) await this.#fail(() => this.#interrupt());
      if (step === newDiskAt) await this.#fail(() => this.#replaceDisk());
      if (step % 10 === 5) this.#setTrap();
      await this.#servers.advance('12h');
      await this.#springTrap();
      await this.#slavesKeepUp();
      for (const { name } of brokerOf(this.#master).internals.store.kept.all) this.reached.keptFiles.add(name);
    }
    await this.#forgottenGroupFillsDisk();
    await this.#lastDay();
    assert.deepEqual(this.model.wrong, []);
  }

  /** Retention and the timer go by the time of day, so a seed's month must not depend on when the test runs. */
  async #advanceToStartHour(): Promise<void> {
    const nowMs = this.#servers.now();
    const start = new Date(nowMs);
    start.setHours(24 + START_HOUR, 0, 0, 0);
    await this.#servers.advance(start.getTime() - nowMs);
  }

  // --- Groups

  #clientOptions(group: string) {
    return {
      namesrvAddr: this.#servers.namesrvAddress,
      logger: silentLogger,
      group,
      requestTimeoutMs: 20_000,
      pollNameServerIntervalMs: 250,
      heartbeatBrokerIntervalMs: 500,
    };
  }

  async #changeGroups(step: number): Promise<void> {
    for (const one of OTHERS.filter(({ group }) => !this.#forgotten.has(group))) {
      const isHere = this.#consumers.has(one.group);
      if (!isHere && this.#random.int(step === 0 ? 2 : 6) === 0) await this.#come(one);
      if (!isHere || this.#random.int(4) > 0) continue;
      if (one.group === 'trial' || this.#random.int(4) === 0) this.#forgotten.add(one.group);
      await this.#leave(one);
    }
  }

  async #come(one: Group): Promise<void> {
    const { group, pops, topic } = one;
    this.#trace(`${group} comes`);
    const options = {
      ...this.#clientOptions(group),
      handler: (message: ReceivedMessage) => this.#handle(group, message),
    };
    const consumer = pops ? new Worker({ ...options, retryDelayMs: 1000 }) : new PushConsumer(options);
    consumer.subscribe(topic);
    const known = await lagOf(this.#masters.map(brokerOf), group, topic);
    if (known !== undefined) this.model.returning(group, known.lag, known.ends);
    this.#consumers.set(group, consumer);
    await consumer.start();
    await this.#until(
      `${group} gets its lag`,
      () => this.model.lagLeft(group) <= 0,
      () => `${this.model.lagLeft(group)} are missing`,
    );
    // The broker knows a group from its first read on.
    await this.#greet(one);
  }

  async #greet({ group, topic }: Group): Promise<void> {
    const greetings = [await this.#send(topic), await this.#send(topic)];
    this.model.subscribed(group, topic);
    for (const name of greetings) this.model.acknowledged(topic, name);
    await this.#until(`${group} is greeted`, () => !this.model.owedTo(group).some((name) => greetings.includes(name)));
  }

  async #leave({ group }: Group): Promise<void> {
    this.#trace(`${group} leaves`);
    await this.#consumers.get(group)!.close();
    this.#consumers.delete(group);
  }

  /** This group reads the dead letters of others, and repairs nothing. They must still be there for their replay. */
  async #alertOfDeadLetters(): Promise<void> {
    const { topics } = brokerOf(this.#master).internals;
    const letters = OTHERS.map(({ group }) => dlqTopic(group)).filter((topic) => topics.has(topic));
    const isNew = this.#alerts === undefined;
    if (letters.length === 0) return;
    this.#alerts ??= new PushConsumer({ ...this.#clientOptions('alerts'), handler: () => {} });
    for (const topic of letters) this.#alerts.subscribe(topic);
    if (isNew) await this.#alerts.start();
  }

  async #extendTopics(): Promise<void> {
    if (this.#masters.length === 1) return;
    const here = OTHERS.filter(({ group }) => this.#consumers.has(group));
    for (const one of here.filter(({ group }) => group === 'audit' || group === 'trial')) await this.#leave(one);
    this.#trace('second broker');
    assert.ok(!brokerOf(this.#masters[1]!).internals.topics.has('orders'));
    for (const topic of SHARED_TOPICS) await this.#gantry.run(`topics set ${topic} --queues 2`);
  }

  async #handle(group: string, message: ReceivedMessage): Promise<void> {
    const name = nameOf(message);
    const { queue, queueOffset, reconsumeTimes, storeTimestamp } = message;
    const isFirst = reconsumeTimes === 0 && !(this.#isLastDay && name.includes('poison'));
    const isInOrder = GROUPS.some((one) => one.group === group && !one.pops);
    this.model.received(
      group,
      name,
      { queue: queueName(queue), queueOffset, storeTimestamp, isFirst, isRetry: reconsumeTimes > 0 },
      isInOrder,
    );
    if (name.includes('poison') && !this.#isLastDay) throw new UnrecoverableError('no such template');
    if (name.includes('flaky') && !this.#failedOnce.has(`${group} ${name}`)) {
      this.#failedOnce.add(`${group} ${name}`);
      throw new Error('try again');
    }
    // The backlog that has filled the disk drains only if its consumer's own sends are accepted.
    if (name.startsWith('outage')) await this.#sendInvoice();
    this.model.handled(group, name);
  }

  /** It waits out the refusals during a move or a failover. */
  async #sendInvoice(): Promise<void> {
    const invoice = `invoice-${++this.#sent}`;
    for (let left = INVOICE_ATTEMPTS; ; left--) {
      try {
        await this.#producer.send({ topic: 'invoices', body: invoice });
        return this.model.acknowledged('invoices', invoice);
      } catch (error) {
        if (left === 0) throw error;
        await pause(systemClock, 100);
      }
    }
  }

  #caughtUp({ group }: Group): Promise<void> {
    return this.#until(
      `${group} has its messages`,
      () => this.model.owedTo(group).length === 0,
      () => this.model.owedTo(group).join(),
    );
  }

  // --- Sends

  async #traffic(): Promise<void> {
    await this.#sendBulk(LIVE.topic);
    await this.#caughtUp(LIVE);
  }

  /** Seconds pass meanwhile, in which the brokers measure their disks. */
  async #sendBulk(topic: string): Promise<void> {
    for (let n = 1; n <= BULK_PER_STEP; n++) {
      await this.#send(topic, BULK);
      if (n % (BULK_PER_STEP / 2) === 0) await this.#servers.advance('10s');
    }
  }

  async #sendOfSomeKind(): Promise<void> {
    const topic = pick(this.#random, QUIET_TOPICS);
    const kind = pick(this.#random, ['plain', 'poison', 'flaky', 'batch', 'timed', 'delayed', 'transaction']);
    if (kind === 'batch') {
      await this.#attempts(kind, async (name) => {
        const names = [`${name}a`, `${name}b`];
        await this.#producer.sendBatch(names.map((body) => ({ topic, body })));
        for (const one of names) this.model.acknowledged(topic, one);
      });
    } else if (kind === 'transaction')
      await this.#transact(topic, pick(this.#random, ['COMMIT_MESSAGE', 'ROLLBACK_MESSAGE']));
    else if (kind === 'timed') {
      await this.#send(topic, '', kind, { deliverAt: this.#servers.now() + (1 + this.#random.int(70)) * HOUR_MS });
    } else await this.#send(topic, '', kind, kind === 'delayed' ? { delayLevel: 1 + this.#random.int(18) } : {});
  }

  #send(topic: string, rest = '', kind = 'plain', more: Partial<Message> = {}): Promise<string> {
    return this.#attempts(kind, async (name) => {
      const { queue, queueOffset } = await this.#producer.send({ topic, body: `${name} ${rest}`, ...more });
      const isDelayed = kind === 'timed' || kind === 'delayed';
      if (!isDelayed) this.model.stored(name, { queue: queueName(queue), queueOffset }, this.#servers.now());
      this.model.acknowledged(topic, name);
    });
  }

  /** With UNKNOW, the producer dies before it commits. When it returns, it says that it has committed. */
  async #transact(topic: string, outcome: LocalTransactionState): Promise<void> {
    const producer = outcome === 'UNKNOW' ? this.#newProducer('till') : this.#producer;
    if (outcome === 'UNKNOW') await producer.start();
    await this.#attempts(outcome, async (name) => {
      if (outcome === 'ROLLBACK_MESSAGE') this.model.rolledBack(name);
      await producer.sendInTransaction({ topic, body: name }, async () => outcome);
      if (outcome !== 'ROLLBACK_MESSAGE') this.model.acknowledged(topic, name);
    });
    if (outcome === 'UNKNOW') await producer.close();
  }

  #newProducer(group: string): TransactionProducer {
    return new TransactionProducer({
      ...this.#clientOptions(group),
      topics: QUIET_TOPICS,
      retryTimesWhenSendFailed: 0,
      compressMsgBodyOverHowmuch: FILE_BYTES,
      check: async (message) => (nameOf(message).includes('ROLLBACK') ? 'ROLLBACK_MESSAGE' : 'COMMIT_MESSAGE'),
    });
  }

  /** Repeats a send under a new name until it is acknowledged, as after a failover. Returns that name. */
  async #attempts(kind: string, send: (name: string) => Promise<void>): Promise<string> {
    let name = '';
    let failure: unknown;
    const isSent = (): Promise<boolean> => {
      name = `${kind}-${++this.#sent}`;
      return send(name).then(
        () => true,
        async (error: unknown) => {
          failure = error;
          // A refused send takes seconds of real time, and a broker first looks for old files a minute after its start.
          if (String(error).includes('the disk is full')) await this.#servers.advance('30s');
          await this.#springTrap();
          return false;
        },
      );
    };
    await this.#until(`a send of the kind ${kind} is acknowledged`, isSent, () => String(failure));
    return name;
  }

  // --- Failures

  /** A disk in memory has no size after a crash. Of three replicas, the first has a larger disk. */
  #limitDisks(): void {
    for (const owner of 'members' in this.#servers ? this.#servers.members : [this.#servers]) {
      const { disk } = owner;
      assert.ok(disk instanceof MemoryFileSystem);
      disk.fillAfter(0);
      disk.fillAfter((owner === this.#replicas[0] ? 1.5 : 1) * DISK_BYTES - disk.partitionBytes('/'));
    }
  }

  /**
   * A slave learns in real time what it may delete, while the days pass in less than a second. The members need not
   * begin at the same file, because each deletes at any hour only while its own disk is above diskMaxUsedSpaceRatio. It
   * deletes a file that has not expired only while that disk is above diskSpaceCleanForciblyRatio.
   */
  async #slavesKeepUp(): Promise<void> {
    const members = this.#replicas;
    const starts = () => members.map((member) => brokerOf(member).internals.store.watermarks.minimum);
    const keepsUp = async (member: (typeof members)[number]) => {
      const { store } = brokerOf(member).internals;
      const { config, watermarks } = store;
      if (watermarks.minimum === Math.max(...starts())) return true;
      // A new group claims old messages on the master's larger disk, although another member has deleted them before.
      if (brokerOf(this.#master).internals.heldLog.from < watermarks.minimum + FILE_BYTES) return true;
      const next = await store.recordAt(watermarks.minimum + FILE_BYTES);
      const ageMs = next === undefined ? Infinity : this.#servers.now() - decodeMessages(next)[0]!.storeTimestamp;
      const isExpired = ageMs >= config.fileReservedTime * HOUR_MS;
      const limit = isExpired ? config.diskMaxUsedSpaceRatio : config.diskSpaceCleanForciblyRatio;
      assert.ok(member.disk instanceof MemoryFileSystem);
      return 100 * member.disk.usedFraction('/') <= limit;
    };
    const keepUp = async () => {
      await this.#springTrap();
      return (await Promise.all(members.map(keepsUp))).every(Boolean);
    };
    const obstacles = () => members.map((member) => brokerOf(member).internals.store.retention.obstacle);
    await this.#until('the slaves have deleted what their master has', keepUp, () => `${starts()}; ${obstacles()}`);
  }

  get #master(): TestBroker | TestMember {
    return 'members' in this.#servers ? this.#servers.master() : this.#servers;
  }

  get #masters(): Array<TestBroker | TestMember> {
    const servers = this.#servers;
    return 'members' in servers && this.#replicas.length === 0 ? [...servers.members] : [this.#master];
  }

  /** It is empty in a set-up without replicas. */
  get #replicas(): readonly TestMember[] {
    return 'members' in this.#servers && this.#servers.members.length === 3 ? this.#servers.members : [];
  }

  #setTrap(): void {
    if (this.#trap !== undefined) return;
    const disk = diskOf(this.#master);
    const path = pick(this.#random, [/kept\/next/, /kept\/.*index/]);
    const trap = { owner: this.#master, hold: disk.hold('sync', path), isReached: false };
    disk.onOperation = (operation, touched) => {
      trap.isReached ||= operation === 'sync' && path.test(touched);
    };
    this.#trap = trap;
  }

  #endTrap(): void {
    this.#trap?.hold.end();
    this.#trap = undefined;
  }

  async #springTrap(): Promise<void> {
    if (!this.#trap?.isReached) return;
    const servers = this.#servers;
    const { owner } = this.#trap;
    this.#trace('power cut during a move');
    this.reached.cutMoves++;
    this.#trap = undefined;
    await this.#fail(async () => {
      if (!('members' in servers)) return await servers.restart('power cut');
      await servers.restart(owner as TestMember, 'power cut');
      await servers.waitUntilReady({ timeoutMs: WAIT_MS });
    });
  }

  /** Each slave loses its disk, and one must then take over with only what it has fetched. */
  async #replaceDisk(): Promise<void> {
    const servers = this.#servers;
    if (!('members' in servers) || this.#replicas.length === 0) return;
    const slaves = servers.members.filter((member) => member !== servers.master());
    this.#trace('new disk');
    if (brokerOf(servers.master()).internals.store.kept.all.length > 0) this.reached.newDisks++;
    for (const slave of slaves) {
      const disk = diskOf(await servers.kill(slave));
      const root = brokerOf(slave).internals.store.config.storePathRootDir;
      for (const name of disk.list(root)) if (name !== 'brokerIdentity') disk.removeTree(`${root}/${name}`);
      await servers.restart(slave);
      await servers.waitUntilReady({ timeoutMs: WAIT_MS });
    }
    await servers.failover();
  }

  async #fail(interrupt: () => Promise<void>): Promise<void> {
    this.#endTrap();
    const before = this.#master;
    const hasKept = brokerOf(before).internals.store.kept.all.length > 0;
    this.model.failing();
    await interrupt();
    if (hasKept && this.#master !== before) this.reached.failovers++;
    this.#limitDisks();
    // The consumers are back within seconds, and not half a day later.
    for (const one of GROUPS) if (this.#consumers.has(one.group)) await this.#greet(one);
    this.model.recovered();
  }

  async #interrupt(): Promise<void> {
    const servers = this.#servers;
    const kind = pick(this.#random, [undefined, 'kill', 'power cut'] as const);
    if (!('members' in servers)) {
      this.#trace(`restart: ${kind ?? 'clean'}`);
      return await servers.restart(kind);
    }
    const way = pick(this.#random, [...(this.#replicas.length > 0 ? ['failover'] : []), 'one', 'all']);
    this.#trace(`${way}: ${kind ?? 'clean'}`);
    if (way === 'failover') await servers.failover();
    if (way === 'one') await servers.restart(pick(this.#random, servers.members), kind);
    if (way === 'all') await Promise.all(servers.members.map((member) => servers.kill(member, 'power cut')));
    for (const member of servers.members) if (member.state === 'killed') await servers.restart(member);
    await servers.waitUntilReady({ timeoutMs: WAIT_MS });
  }

  /** A large backlog fills the disk. Sends are refused in its name, and resume when it is consumed. */
  async #outageOfLiveGroup(): Promise<void> {
    this.#endTrap();
    // The test's clock cannot leap while a transaction is open, so only this one stays open while the whole log is replaced.
    await this.#transact(pick(this.#random, QUIET_TOPICS), 'UNKNOW');
    await this.#traffic();
    await this.#traffic();
    await this.#leave(LIVE);
    await this.#fillDisk(LIVE.group, 'outage');
    await this.#come(LIVE);
    await this.#caughtUp(LIVE);
    await this.#fail(() => this.#interrupt());
    this.#returnedProducer = this.#newProducer('till');
    await this.#returnedProducer.start();
  }

  /** Somebody has tried a consumer on the busy topic. The seed chooses which of the advised commands the operator runs. */
  async #forgottenGroupFillsDisk(): Promise<void> {
    this.#endTrap();
    await this.#gantry.run(`consume ${LIVE.topic} --group test-123 --count 1`);
    const refusal = await this.#fillDisk('test-123', 'forgotten');
    await this.#caughtUp(LIVE);
    const command = pick(
      this.#random,
      Array.from(refusal.matchAll(/"gantry ([^"]+)"/g), ([, words]) => words!),
    );
    this.#trace(command);
    await this.#gantry.run(command);
    await this.#traffic();
  }

  /** Sends to the busy topic until a refusal names the group, and returns that refusal. */
  async #fillDisk(group: string, kind: string): Promise<string> {
    let refusal = '';
    for (let n = 0; !refusal.includes(`the group ${group}`); n++) {
      assert.ok(n < 10 * (DISK_BYTES / BULK.length), `the last refusal does not name the group: ${refusal}`);
      const name = `${kind}-${++this.#sent}`;
      await this.#producer.send({ topic: LIVE.topic, body: `${name} ${BULK}` }).then(
        () => this.model.acknowledged(LIVE.topic, name),
        (error: Error) => {
          refusal = `${error.message} ${(error.cause as Error | undefined)?.message}`;
        },
      );
      if (n % 4 === 0) await this.#servers.advance('10s');
      await this.#slavesKeepUp();
    }
    this.#trace(`refused: ${refusal}`);
    return refusal;
  }

  // --- The end

  /** Every group returns, and the dead letters are replayed. All that was acknowledged must then arrive. */
  async #lastDay(): Promise<void> {
    this.#endTrap();
    this.#isLastDay = true;
    for (const one of GROUPS) if (!this.#consumers.has(one.group)) await this.#come(one);
    await this.#servers.advance('72h');
    this.model.replaying();
    for (const one of GROUPS) {
      assert.deepEqual((await this.#servers.retryDeadJobs(one.group)).left, []);
      await this.#caughtUp(one);
    }
  }

  /** The brokers' time passes meanwhile, so that retention, retries and checks go on. */
  async #until(what: string, holds: () => boolean | Promise<boolean>, detail = (): string => ''): Promise<void> {
    const endMs = systemClock.monotonic() + WAIT_MS;
    for (let round = 1; !(await holds()); round++) {
      assert.ok(systemClock.monotonic() < endMs, `it never happens that ${what}: ${detail()}`);
      await pause(systemClock, 5);
      if (round % 20 === 0) await this.#servers.advance('10s');
    }
  }
}

function nameOf(message: ReceivedMessage): string {
  return message.text().split(' ', 1)[0]!;
}
