// One seeded history of a group whose old messages leave the disks and are read from a bucket
// (`npm run sim -- --cold`).
//
// The bucket fails, is slow, loses answers and takes requests late. Brokers are killed, also in the middle of a change
// of the cold tier. Slaves that lack messages are elected, while the old master goes on for a while. Topics are deleted,
// and their retention times change. Hours pass, so that the log expires and topics are repacked. All along, readers on
// every broker compare what they get with the model (cold-model.ts). At the end the troubles stop, and some objects are
// lost. They must be repaired, every message must be readable, and once it has expired, no object may be left of it.

import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import {
  adoptStoreNote,
  endOfKey,
  epochOf,
  newestManifest,
  readStoreNote,
  verifyBucket,
} from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { drawProvider } from '../../../src/bucket/target/provider.test.support.ts';
import { FakeClock, GantryError, SeededRandom } from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { ColdBroker, type SharedByBrokers } from './cold-broker.ts';
import { COLD_FILE_BYTES, Disk, HOUR_MS, KEYS, Model, RESERVED_HOURS, TAGS, TOPICS } from './cold-model.ts';
import { Objects } from './cold-objects.ts';
import { Reader } from './cold-readers.ts';
import { type Frame, QUEUES } from './replica.ts';

const EVENTS = 170;
const BROKERS = 3;
const KEEP_HOURS = [2, 15, 25, 60];
/** A broker that is not the writer loads the catalog again after this time. */
const REFRESH_MS = 61_000;

export function runColdHistory(seed: number, trace?: (line: string) => void): Promise<Record<string, number>> {
  return new ColdHistory(seed, trace).run();
}

class ColdHistory {
  readonly #random: SeededRandom;
  readonly #clock = new FakeClock(1_700_000_000_000, { manual: true });
  readonly #objects = new Objects();
  readonly #model = new Model();
  readonly #world: SharedByBrokers;
  readonly #hasEntries: boolean;
  /** Every process that has run, since its late requests may still arrive. */
  readonly #processes: ColdBroker[] = [];
  readonly #totals = { elections: 0, kills: 0, deletions: 0, filesLeft: 0, repacked: 0, reads: 0, failedReads: 0 };
  #master: ColdBroker;
  /** The frames that an elected master has lacked. A later election may have brought them back. */
  readonly #dropped = new Set<Frame>();
  /** Whether the master has lacked a deletion of a topic that its predecessor made, before the election or after it. */
  #hasUndoneDeletion = false;
  /** The furthest that any log has reached, even if it was cut since. */
  #highestEnd = 0;
  /** The first rule that was broken in the background. */
  #broken: unknown;
  #isCalm = false;

  constructor(seed: number, trace: ((line: string) => void) | undefined) {
    const random = new SeededRandom(seed);
    const clock = this.#clock;
    const objects = this.#objects;
    this.#random = random;
    this.#hasEntries = random.int(4) === 0;
    const smallBytes = 300 + random.int(900);
    this.#world = {
      ...{ clock, random, objects, trace, fs: new MemoryFileSystem({ clock, random }) },
      provider: drawProvider(clock, random),
      sizes: {
        logObjectBytes: smallBytes + random.int(1500),
        smallBytes,
        smallLogObjects: 4,
        pageEntries: 3 + random.int(6),
      },
      onPut: ({ name, disk }, key, body) => {
        trace?.(`  ${name}: put ${key}`);
        objects.noteSent(key, body, disk.frames);
        if (key.startsWith('cold/topics/')) this.#totals.repacked++;
      },
      onBroken: (failure) => {
        this.#broken ??= failure;
      },
    };
    this.#master = this.#start(this.#newDisk());
    this.#master.becomeMaster(1);
    for (const topic of TOPICS) this.#setKeep(this.#master.disk, topic);
    while (this.#brokers.length < BROKERS) this.#start(this.#newDisk());
  }

  async run(): Promise<Record<string, number>> {
    for (let n = 0; n < EVENTS; n++) {
      this.#event();
      for (let steps = 1 + this.#random.int(8); steps > 0; steps--) await this.#pass(this.#random.int(100));
    }
    await this.#checkEnd();
    return { ...this.#totals, coldForks: this.#master.uploader.manifest!.forks.length };
  }

  get #brokers(): ColdBroker[] {
    return this.#processes.filter(({ isAlive }) => isAlive);
  }

  #newDisk(): Disk {
    const later = (fn: () => void): void => void this.#clock.after(this.#random.int(20), fn);
    const root = `/store-${this.#processes.length}`;
    return new Disk(this.#model, { now: () => this.#clock.now(), later }, root, this.#hasEntries);
  }

  #start(disk: Disk): ColdBroker {
    const broker = new ColdBroker(this.#world, disk);
    if (this.#isCalm) broker.calmDown();
    this.#processes.push(broker);
    return broker;
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.int(items.length)];
  }

  async #pass(ms: number): Promise<void> {
    this.#clock.runSoon();
    this.#clock.advance(ms);
    const { latestWriter } = this.#objects;
    // The retention times of a deposed master count until its successor has stored a claim.
    for (const { uploader, disk } of this.#brokers) {
      if (uploader.writer === latestWriter) this.#model.expire(disk, this.#clock.now());
    }
    await turn();
    // A deposed master may still replace the bucket's log by its own, after its successor has let files go. That loses
    // only messages which an unclean election had dropped already.
    const { disk: leading } = this.#master;
    const { newestWriter } = this.#objects;
    if (this.#processes.some(({ disk, markers }) => disk !== leading && markers.has(newestWriter))) {
      this.#loseUnsaved(leading, (frame) => this.#dropped.has(frame));
    }
    if (this.#broken !== undefined) throw this.#broken;
    // Readers would not notice, since the topics are then repacked. But a restore needs the log.
    const expiredMs = this.#master.uploader.manifest?.expiredMs ?? 0;
    assert.ok(expiredMs <= this.#clock.now() - RESERVED_HOURS * HOUR_MS, 'the log expires before its time');
    assert.ok(this.#objects.reused === undefined, `the name ${this.#objects.reused} is used for two sections`);
    assert.ok(this.#objects.replaced === undefined, `${this.#objects.replaced} was replaced`);
  }

  #event(): void {
    const random = this.#random;
    const any = this.#pick(this.#brokers)!;
    const master = any.term === undefined ? this.#master : any;
    const topic = this.#pick(TOPICS)!;
    const events: Array<[weight: number, name: string, who: ColdBroker, act: (who: ColdBroker) => unknown]> = [
      [30, 'sends', master, ({ disk }) => this.#send(disk, 1 + random.int(8))],
      [25, 'copies from the master', any, () => this.#follow(any, random.int(4) > 0)],
      [30, 'files leave the disk', any, () => this.#removeFiles(any)],
      [40, 'readers begin', any, () => this.#readSome(any)],
      [8, 'hours pass', any, () => this.#clock.jump((1 + random.int(8)) * HOUR_MS)],
      [4, 'a minute passes', any, () => this.#clock.advance(REFRESH_MS)],
      [3, `${topic} gets another time`, master, ({ disk }) => this.#setKeep(disk, topic)],
      [2, `${topic} is deleted`, master, ({ disk }) => this.#deleteTopic(disk, topic)],
      [2, 'an outage', any, () => any.setOutage(this.#pick(['away', 'refusing', 'full'] as const))],
      [12, 'no outage', any, () => any.setOutage(undefined)],
      [2, 'a pause', any, () => this.#pause(any)],
      [4, 'late requests arrive', this.#pick(this.#processes)!, (who) => who.deliverLate()],
      [2, 'a kill', any, () => this.#kill(any)],
      [2, 'an election', any, () => this.#elect(any)],
      [3, 'its next change will be interrupted', master, () => this.#interrupt(master)],
      [4, 'learns who is master', any, () => any === this.#master || any.becomeSlave()],
      [1, 'its store is emptied', any, () => any === this.#master || this.#replace(any)],
      [1, 'its disk is full', any, () => this.#forceFileOut(any)],
    ];
    let draw = random.int(events.reduce((sum, [weight]) => sum + weight, 0));
    for (const [weight, name, who, act] of events) {
      draw -= weight;
      if (draw >= 0) continue;
      act(who);
      this.#world.trace?.(`${who.name}: ${name}; term ${who.term}, log from ${who.disk.minimum} to ${who.disk.end}`);
      return;
    }
  }

  // --- What happens

  #send(disk: Disk, count: number): void {
    const random = this.#random;
    // Some topics and queues are rare, so that many files have none of their messages.
    const skewed = (bound: number): number => Math.min(random.int(bound), random.int(bound));
    for (let n = 0; n < count; n++) {
      const bodyBytes = 4 + random.int(random.int(10) === 0 ? 1200 : 200);
      this.#model.send(disk, TOPICS[skewed(TOPICS.length)]!, skewed(QUEUES), bodyBytes);
    }
    disk.confirmed = disk.end;
    this.#highestEnd = Math.max(this.#highestEnd, disk.end);
  }

  #setKeep(disk: Disk, topic: string): void {
    const hours = KEEP_HOURS[this.#random.int(KEEP_HOURS.length + 1)];
    const keepMs = new Map(disk.keepMs);
    if (hours === undefined) keepMs.delete(topic);
    else keepMs.set(topic, hours * HOUR_MS);
    disk.keepMs = keepMs;
  }

  /** The next send creates the topic again. A store syncs its log before it notes a deletion. */
  #deleteTopic(disk: Disk, topic: string): void {
    this.#totals.deletions++;
    this.#hasUndoneDeletion ||= disk !== this.#master.disk;
    this.#model.lose(disk.messagesOf(topic));
    disk.flushed = disk.end;
    disk.deletions = [...disk.deletions, { topic, at: disk.end }];
  }

  #pause(broker: ColdBroker): void {
    broker.pausedUntil = this.#clock.monotonic() + this.#random.int(8000);
  }

  /** Kills a master in the middle of a change of the cold tier, or stalls it there while another one is elected. */
  #interrupt(master: ColdBroker): void {
    master.atNextChange = () => {
      this.#world.trace?.(`${master.name}: is interrupted`);
      if (this.#random.int(2) === 0) return this.#kill(master);
      this.#pause(master);
      this.#elect(this.#pick(this.#brokers)!);
    };
  }

  /** Starts a broker again. Half of the time the machine has lost power, and with it some bytes that were not synced. */
  #kill(broker: ColdBroker): void {
    const { disk, term } = broker;
    this.#totals.kills++;
    broker.kill();
    if (this.#random.int(2) === 0) disk.cut(this.#pick(disk.frames.filter(({ end }) => end >= disk.flushed))?.end ?? 0);
    const again = this.#start(disk);
    if (term !== undefined) again.becomeMaster(term);
    if (broker === this.#master) this.#master = again;
  }

  /** Lets a slave drop what its master lacks, and copy all or a part of the rest. */
  #follow(slave: ColdBroker, copiesAll: boolean): void {
    if (slave.term !== undefined) return;
    const disk = slave.disk;
    const source = this.#master.disk;
    // Replication compares epochs, not bytes. So a filler of an earlier master goes, even if the new one has the same.
    const shared = disk.frames.find((frame, i) => frame !== source.frames[i])?.start ?? disk.end;
    if (shared < Math.max(disk.minimum, source.minimum)) return this.#replace(slave);
    if (shared < disk.end) disk.cut(shared);
    const missing = source.frames.length - disk.frames.length;
    this.#copy(disk, source.frames.length - (copiesAll ? 0 : this.#random.int(missing + 1)));
  }

  #copy(disk: Disk, frames: number): void {
    const source = this.#master.disk;
    disk.frames = source.frames.slice(0, frames);
    disk.deletions = source.deletions.filter(({ at }) => at <= disk.end);
    disk.elections = source.elections.filter(({ startOffset }) => startOffset <= disk.end);
    Object.assign(disk, { confirmed: disk.end, flushed: disk.end, keepMs: source.keepMs });
    const { fs } = this.#world;
    adoptStoreNote(fs, disk.config.storePathRootDir, readStoreNote(fs, source.config.storePathRootDir));
  }

  /** Replaces a broker by a new slave, whose log begins with one of the master's files. */
  #replace(broker: ColdBroker): void {
    const disk = this.#newDisk();
    const source = this.#master.disk;
    broker.kill();
    const files = Math.floor((source.flushed - source.minimum) / COLD_FILE_BYTES);
    disk.minimum = source.minimum + this.#random.int(files + 1) * COLD_FILE_BYTES;
    this.#copy(disk, source.frames.length);
    this.#start(disk);
  }

  /** The slave may lack confirmed messages, as after an unclean election. The old master does not know yet. */
  #elect(slave: ColdBroker): void {
    if (slave.term !== undefined) return;
    if (this.#random.int(3) === 0) this.#follow(slave, true);
    const { disk } = slave;
    const shared = disk.sharedEnd(this.#master.disk.frames);
    // The controller elects no replica that has never copied from a master.
    if (!slave.isAlive || disk.elections.length === 0) return;
    this.#totals.elections++;
    this.#world.trace?.(`${slave.name}: is elected, and shares the log up to ${shared}`);
    for (const [i, frame] of this.#master.disk.frames.entries()) if (frame !== disk.frames[i]) this.#dropped.add(frame);
    this.#hasUndoneDeletion ||= this.#master.disk.deletions.some((deletion) => !disk.deletions.includes(deletion));
    const term = this.#master.term! + 1;
    this.#master = slave;
    slave.becomeMaster(term);
    this.#loseUnsaved(disk);
  }

  /** What a master neither has on its disk nor has in the bucket is lost. */
  #loseUnsaved(disk: Disk, mayBeLost: (frame: Frame) => boolean = () => true): void {
    const from = this.#objects.uploadedEnd(disk);
    const unsaved = disk.frames.filter(({ start }) => start >= from && start < disk.minimum);
    this.#model.lose(this.#model.messagesIn(unsaved.filter(mayBeLost)));
  }

  #forceFileOut({ disk, term }: ColdBroker): void {
    if (disk.minimum + COLD_FILE_BYTES >= disk.flushed) return;
    disk.minimum += COLD_FILE_BYTES;
    if (term !== undefined) this.#loseUnsaved(disk);
  }

  /** Removes the files that the cold tier lets go, as the store's retention does. */
  #removeFiles({ name, disk, cold }: ColdBroker): void {
    for (let end = disk.minimum + COLD_FILE_BYTES; end < disk.end; end += COLD_FILE_BYTES) {
      const file = { start: disk.minimum, end, forced: false };
      if (cold.needed(file) > 0) return;
      void cold.removalCheck.prepare(file);
      if (cold.removalCheck.needed(file) > 0) return;
      // A file that an election has dropped from the group's log is of no use to anybody. That includes a file to which
      // the new master has added a filler of its own, although the bytes are then the same.
      const last = disk.frames.find((frame) => frame.end === end)!;
      // If a second election has brought the file back, the master in between may have taken it out of the bucket. Only
      // the present master must know that. For the others it is enough that the file was once indexed there.
      const wasSaved = disk !== this.#master.disk && this.#dropped.has(last) && this.#objects.wasIndexed(disk, end);
      if (this.#master.disk.frames.includes(last) && !wasSaved) {
        assert.ok(this.#objects.uploadedEnd(disk) >= end, `a file leaves ${name} before its upload, up to ${end}`);
        // A master whose log lacks a deletion indexes the uploaded log again, which the others learn only later.
        const isIndexedAgain =
          this.#hasUndoneDeletion && disk !== this.#master.disk && this.#objects.wasIndexed(disk, end);
        assert.ok(
          isIndexedAgain || this.#objects.indexedEnd(disk) >= end,
          `a file leaves ${name} before it is indexed, up to ${end}`,
        );
      }
      this.#totals.filesLeft++;
      disk.minimum = end;
      disk.flushed = Math.max(disk.flushed, end);
    }
  }

  // --- Readers

  /** Starts a reader of each kind. They run while the history goes on. */
  #readSome(broker: ColdBroker): void {
    const random = this.#random;
    const reader = new Reader(this.#model, broker, this.#pick(TOPICS)!);
    const owed = reader.old.filter((message) => this.#model.isOwed(message));
    const message = this.#pick(random.int(4) === 0 ? reader.old : owed);
    if (message === undefined) return;
    const tag = random.int(4) === 0 ? this.#pick(TAGS) : undefined;
    const consume = async (): Promise<void> => {
      const queue = reader.old.filter(({ queueId }) => queueId === message.queueId);
      for (let n = 0, next = queue[message.queueOffset]; n < 3 && next !== undefined; n++) {
        next = queue[await reader.pull(next, 1 + random.int(8), random.int(6) === 0 ? 1 : 1 << 20, tag)];
      }
    };
    const [begin, end] = random.int(2) === 0 ? [0, Infinity] : [message.timeMs, this.#pick(reader.old)!.timeMs];
    const reads = [
      consume(),
      reader.byId(message),
      reader.byTime(message.queueId, message.timeMs + random.int(2)),
      reader.byKey(message.key, Math.min(begin, end), Math.max(begin, end), 1 + random.int(20)),
    ];
    const { disk } = broker;
    const deletedBelow = disk.deletedBelow(reader.topic);
    // Nothing is promised to the readers of a topic that is deleted meanwhile, or of files that an election has dropped.
    const isPromised = (): boolean =>
      disk.deletedBelow(reader.topic) === deletedBelow && disk.sharedEnd(this.#master.disk.frames) >= disk.minimum;
    const wasPromised = isPromised();
    for (const read of reads) {
      this.#totals.reads++;
      read.catch((error: unknown) => {
        this.#world.trace?.(`  ${broker.name}: a read fails: ${error}`);
        if (error instanceof GantryError && error.code !== 'INVARIANT') this.#totals.failedReads++;
        else if (wasPromised && isPromised() && broker.isAlive) this.#broken ??= error;
      });
    }
  }

  /** Reads all old messages of a broker in every way. No read may fail. */
  async #readAll(broker: ColdBroker): Promise<void> {
    for (const topic of TOPICS) {
      const reader = new Reader(this.#model, broker, topic);
      for (let queueId = 0; queueId < QUEUES; queueId++) {
        const queue = reader.old.filter((message) => message.queueId === queueId);
        for (let offset = 0; offset < queue.length;) offset = await reader.pull(queue[offset]!, 32, 1 << 20);
      }
      for (let key = 0; key < KEYS; key++) await reader.byKey(`k${key}`, 0, Infinity, 1000);
      for (const message of reader.old.filter((each) => this.#model.isOwed(each))) {
        await reader.byId(message);
        await reader.byTime(message.queueId, message.timeMs);
      }
    }
  }

  // --- The end

  async #checkEnd(): Promise<void> {
    const { disk } = this.#master;
    this.#world.trace?.('the troubles end');
    this.#isCalm = true;
    // The clock has jumped by whole hours so far. After this jump, nothing expires in the next minutes.
    this.#clock.jump(HOUR_MS / 2);
    for (const broker of this.#processes) broker.calmDown();
    for (const broker of this.#brokers) if (broker !== this.#master) broker.becomeSlave();
    for (let n = 0; n < 10; n++) await this.#pass(1000);
    for (const broker of this.#processes) broker.deliverLate();
    // What an abandoned log has left in the bucket is removed when the group's log expires past it.
    await this.#emptyDisks(this.#highestEnd);
    await this.#finish(this.#readAll(this.#pick(this.#brokers)!));

    for (const broker of this.#brokers) if (broker !== this.#master) broker.kill();
    for (const hours of [RESERVED_HOURS, Math.max(...KEEP_HOURS)]) {
      this.#world.trace?.(`${hours} hours pass`);
      const start = disk.minimum;
      this.#clock.jump(hours * HOUR_MS);
      await this.#settle();
      const isKept = (topic: string): boolean =>
        (disk.keepMs.get(topic) ?? 0) > hours * HOUR_MS && disk.deletedBelow(topic) < start;
      this.#objects.checkSpace(start, disk.end, TOPICS.filter(isKept));
      await this.#finish(this.#readAll(this.#master));
    }
    assert.deepEqual((await verifyBucket(new MemoryBucket(this.#objects)))?.problems, [], 'the bucket is sound');
  }

  /** Sends until a file begins past `offset`, and checks that all files before it leave every disk. */
  async #emptyDisks(offset: number): Promise<void> {
    const { disk } = this.#master;
    const lastFile = (): number => disk.end - 1 - ((disk.end - 1) % COLD_FILE_BYTES);
    while (lastFile() <= offset) this.#send(disk, 1);
    await this.#settle();
    await this.#loseObjects();
    for (const broker of this.#brokers) this.#follow(broker, true);
    await this.#refreshSlaves();
    await this.#until('finished files stay on a disk', () => {
      for (const broker of this.#brokers) this.#removeFiles(broker);
      return this.#brokers.every((broker) => broker.disk.minimum === lastFile());
    });
    await this.#settle();
    await this.#refreshSlaves();
  }

  /** Removes objects that can be repaired: pieces that the master has on disk, and sections of the log. */
  async #loseObjects(): Promise<void> {
    const { cold, disk } = this.#master;
    const logObjects = this.#objects.under('log/').filter((key) => endOfKey(key)! > disk.minimum);
    for (const key of [...logObjects, ...this.#objects.under('cold/log/')]) {
      if (this.#random.int(6) > 0) continue;
      this.#world.trace?.(`${key} is lost`);
      this.#objects.delete(key);
    }
    await this.#until('the scrub does not repair the backup', async () => {
      for (let n = 0; n < 10; n++) await this.#finish(cold.scrub.step().then(() => cold.check()));
      return (await verifyBucket(new MemoryBucket(this.#objects), { quick: true }))?.problemCount === 0;
    });
  }

  async #refreshSlaves(): Promise<void> {
    this.#clock.advance(REFRESH_MS);
    for (const broker of this.#brokers) await this.#look(broker);
  }

  /** The first look may join one that began earlier. */
  async #look({ cold }: ColdBroker): Promise<void> {
    for (let n = 0; n < 2; n++) await this.#finish(cold.check());
  }

  /** Waits until the master has uploaded its log, and its cold tier has done what is due. */
  async #settle(): Promise<void> {
    const { config, disk, uploader } = this.#master;
    await this.#until('the backup does not catch up', async () => {
      // If a slave's log can't prove that it belongs to the backup, a person decides.
      if (uploader.status.problem?.includes('nothing in common')) {
        config.gantryBucketTakeOver = epochOf((await newestManifest(new MemoryBucket(this.#objects)))!.writer);
      }
      return uploader.manifest?.end === disk.end && uploader.writer === this.#objects.latestWriter;
    });
    await this.#look(this.#master);
    // The uploader removes expired pieces after a round.
    for (let n = 0; n < 2; n++) await this.#finish(uploader.uploadNow());
  }

  async #until(complaint: string, isReached: () => boolean | Promise<boolean>, stepMs = 100): Promise<void> {
    for (let n = 0; !(await isReached()); n++) {
      assert.ok(n < 3000, `${complaint}: ${this.#master.uploader.status.problem ?? 'the uploader has no problem'}`);
      await this.#pass(stepMs);
    }
  }

  async #finish(work: Promise<void>): Promise<void> {
    let isDone = false;
    work
      .catch(() => {})
      .then(() => {
        isDone = true;
      });
    // Where listings are late, each of the dozens of catalogs in one look waits for them up to four times.
    await this.#until('work never ends', () => isDone, this.#world.provider?.listsLate ? 100 : 10);
    await work;
  }
}
