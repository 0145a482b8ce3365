// One seeded history of masters that upload to a bucket (`npm run sim -- --bucket`).
//
// The bucket fails, is slow, loses answers and takes requests late. Masters lose power, and are replaced by slaves that
// lack messages, while the old master goes on for a while. Strangers and old copies try to write to the same prefix.
// Each seed draws a provider, which may list objects late and may lack a conditional PUT.
// Files leave the disk, and expire from the bucket. At the end all troubles stop, and a real store is restored.

import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { Uploader, type UploadSizes } from '../../../src/bucket/backup/index.ts';
import { decodeDocument } from '../../../src/bucket/format/manifest.ts';
import {
  AdaptedBucket,
  BucketError,
  endOfKey,
  epochOf,
  type Manifest,
  manifestKey,
  newestManifest,
  verifyBucket,
  wholeFrom,
} from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { type DrawnProvider, drawProvider } from '../../../src/bucket/target/provider.test.support.ts';
import { FailStop, FakeClock, loggedFindings, SeededRandom, silentLogger } from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { checkBucket, checkRestore, checkSuccession, jsonOf, type Sent } from './checks.ts';
import { FILE_BYTES, lastIdOf, QUEUES, Replica } from './replica.ts';

const MAX_LAG_MS = 1000;
const EVENTS = 120;
const DAY_MS = 24 * 3_600_000;

/** One run of a broker as master. */
interface Master {
  readonly replica: Replica;
  readonly term: number;
  readonly config: {
    brokerClusterName: string;
    brokerName: string;
    gantryBucketMaxLagMillis: number;
    gantryBucketTakeOver: number;
  };
  readonly client: MemoryBucket;
  readonly uploader: Uploader;
  /** A stranger or an old copy must never store a manifest. */
  readonly isIntruder: boolean;
  isRunning: boolean;
  /** Its requests wait until this time. */
  pausedUntil: number;
}

export function runBucketHistory(seed: number, trace?: (line: string) => void): Promise<Record<string, number>> {
  return new History(seed, trace).run();
}

class History {
  readonly #random: SeededRandom;
  readonly #trace: ((line: string) => void) | undefined;
  readonly #clock = new FakeClock(1_700_000_000_000, { manual: true });
  readonly #fs: MemoryFileSystem;
  readonly #objects = new Map<string, Uint8Array>();
  /** This client never fails. */
  readonly #bucket = new MemoryBucket(this.#objects);
  readonly #provider: DrawnProvider;
  readonly #sizes: UploadSizes;
  readonly #hasEntries: boolean;
  readonly #masters: Master[] = [];
  readonly #sent = new Map<string, Sent>();
  readonly #counted = new Set<Manifest>();
  readonly #totals = { failovers: 0, powerCuts: 0, intruders: 0, takeOvers: 0, restores: 0 };
  /** The uploader takes an error of a request for a failure of the bucket, so a broken rule is kept here. */
  #broken: unknown;
  #master: Master;
  #lastId = 0;
  #isCalm = false;

  constructor(seed: number, trace: ((line: string) => void) | undefined) {
    const random = new SeededRandom(seed);
    this.#random = random;
    this.#trace = trace;
    this.#fs = new MemoryFileSystem({ clock: this.#clock, random });
    this.#provider = drawProvider(this.#clock, random);
    this.#hasEntries = random.int(4) === 0;
    const smallBytes = 200 + random.int(600);
    this.#sizes = {
      logObjectBytes: smallBytes + random.int(800),
      smallBytes,
      smallLogObjects: 2 + random.int(4),
      pageEntries: 2 + random.int(3),
    };
    this.#master = this.#start(this.#newReplica(), 1);
  }

  async run(): Promise<Record<string, number>> {
    for (let n = 0; n < EVENTS; n++) {
      await this.#event();
      for (let steps = 1 + this.#random.int(6); steps > 0; steps--) await this.#pass(this.#random.int(150));
    }
    const manifest = await this.#calmDown();
    await this.#checkEnd(manifest);
    return { ...this.#totals, manifests: this.#sent.size, forks: manifest.forks.length, gaps: manifest.gaps.length };
  }

  #newReplica(): Replica {
    const world = {
      now: () => this.#clock.now(),
      later: (fn: () => void) => void this.#clock.after(this.#random.int(20), fn),
    };
    return new Replica(world, `/store-${this.#masters.length}`, this.#hasEntries);
  }

  #start(replica: Replica, term: number, isIntruder = false): Master {
    const random = this.#random;
    const clock = this.#clock;
    const client = new MemoryBucket(this.#objects);
    client.provider = this.#provider;
    client.pageObjects = 3 + random.int(20);
    client.faults = { random, fails: random.fraction() * 0.1, losesAnswer: 0.03, arrivesLate: 0.03 };
    client.before = () => {
      const ms = this.#isCalm
        ? 0
        : Math.max(master.pausedUntil - clock.monotonic(), random.int(random.int(15) === 0 ? 1500 : 40));
      return ms > 0 ? new Promise((resolve) => clock.after(ms, resolve)) : undefined;
    };
    const put = client.put.bind(client);
    client.put = async (key, body, options) => {
      try {
        this.#checkPut(master, key, Buffer.concat(body instanceof Uint8Array ? [body] : body));
      } catch (error) {
        this.#broken ??= error;
        throw new BucketError('away', 'a rule is broken');
      }
      return put(key, body, options);
    };
    const say = (text: string): void => this.#trace?.(`  ${replica.config.storePathRootDir}: ${text}`);
    const config = {
      brokerClusterName: 'C',
      brokerName: 'b',
      gantryBucketMaxLagMillis: MAX_LAG_MS,
      gantryBucketTakeOver: 0,
    };
    replica.restart();
    const logger = { ...silentLogger, info: say, warn: say };
    const failStop = new FailStop(logger);
    failStop.onFailure((failure) => {
      this.#broken ??= failure;
    });
    const uploader = new Uploader({
      bucket: new AdaptedBucket(client, { clock, random, logger }, this.#provider.listsLate),
      store: replica,
      fs: this.#fs,
      clock,
      random,
      logger,
      findings: loggedFindings(logger),
      failStop,
      config,
      term: () => term,
      tables: () => replica.tables(),
      settings: () => ({}),
      entriesFrom: this.#hasEntries ? 0 : undefined,
      sizes: this.#sizes,
    });
    const master: Master = { replica, term, config, client, uploader, isIntruder, isRunning: true, pausedUntil: 0 };
    this.#masters.push(master);
    uploader.start();
    return master;
  }

  #stop(master: Master): void {
    master.isRunning = false;
    master.uploader.stop();
  }

  #checkPut({ replica, term, isIntruder, isRunning, config }: Master, key: string, body: Buffer): void {
    this.#trace?.(`  ${replica.config.storePathRootDir}: put ${key}`);
    const before = this.#objects.get(key);
    assert.ok(before === undefined || body.equals(before), 'an object is overwritten');
    assert.ok(!isIntruder, 'a stranger or an old copy writes to the prefix');
    if (key.startsWith('log/')) assert.ok(endOfKey(key)! <= replica.confirmed, 'bytes go up that are not confirmed');
    if (!key.startsWith('manifests/')) return;
    assert.ok(isRunning, 'a broker that is no master stores a manifest');
    const manifest = decodeDocument('', key, body) as Manifest;
    assert.ok(manifest.end <= replica.flushed, 'a manifest names bytes that a power cut may take');
    assert.ok(manifest.log.length < 8 * (this.#sizes.pageEntries + 1), 'a manifest grows with the log');
    const parent = manifest.parent && this.#sent.get(manifest.parent.key)!.manifest;
    if (parent !== undefined && config.gantryBucketTakeOver === 0) {
      assert.ok(term >= parent.term, 'a deposed master takes the prefix back');
      assert.ok(
        term > parent.term || manifest.forks.length === parent.forks.length,
        'the log forks without an election',
      );
    }
    this.#sent.set(key, { manifest, frames: replica.frames });
  }

  async #pass(ms: number): Promise<void> {
    this.#clock.runSoon();
    this.#clock.advance(ms);
    await turn();
    if (this.#broken !== undefined) throw this.#broken;
    for (const { uploader } of this.#masters) if (uploader.manifest !== undefined) this.#counted.add(uploader.manifest);
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.int(items.length)];
  }

  /** Returns the end of a random frame in [from, to], or `from`. */
  #boundary({ frames }: Replica, from: number, to: number): number {
    return this.#pick(frames.filter(({ end }) => end >= from && end <= to))?.end ?? from;
  }

  #send(replica: Replica, count: number): void {
    const random = this.#random;
    for (let n = 0; n < count; n++) {
      replica.append(++this.#lastId, random.int(QUEUES), 4 + random.int(random.int(20) === 0 ? 2000 : 100));
    }
  }

  async #event(): Promise<void> {
    const random = this.#random;
    const master = (random.int(3) === 0 && this.#pick(this.#masters.filter((each) => each.isRunning))) || this.#master;
    const { replica, client, uploader } = master;
    const isCurrent = master === this.#master;
    const events: Array<[weight: number, name: string, act: () => unknown]> = [
      [30, 'sends', () => this.#send(replica, 1 + random.int(random.int(5) === 0 ? 12 : 2))],
      [20, 'all is confirmed', () => Object.assign(replica, { confirmed: replica.end })],
      [
        8,
        'some is confirmed',
        () => Object.assign(replica, { confirmed: this.#boundary(replica, replica.confirmed, replica.end) }),
      ],
      [3, 'a sync', () => Object.assign(replica, { flushed: replica.end })],
      [12, 'the group consumes', () => Object.assign(replica, { consumed: replica.frames.length })],
      [3, 'a topic changes', () => replica.topicsVersion++],
      [2, 'a write fails', () => this.#failWrite(replica)],
      [2, 'an outage', () => Object.assign(client, { outage: this.#pick(['away', 'refusing', 'full']) })],
      [8, 'no outage', () => Object.assign(client, { outage: undefined })],
      [2, 'a pause', () => Object.assign(master, { pausedUntil: this.#clock.monotonic() + random.int(4000) })],
      [4, 'late requests arrive', () => this.#deliverLate(this.#pick(this.#masters)!)],
      [2, 'a power cut', () => this.#cutPower(master)],
      [2, 'a failover', () => this.#failOver()],
      [1, 'a deposed master learns of it', () => isCurrent || this.#stop(master)],
      [1, 'an intruder', () => this.#intrude()],
      [3, 'a file leaves the disk', () => this.#removeFile(master)],
      [
        2,
        'files expire',
        () => void uploader.expireBelow(random.int(1 + (uploader.manifest?.end ?? 0))).catch(() => {}),
      ],
      [1, 'a long time passes', () => this.#jump()],
      [3, 'a look at the bucket', () => checkBucket(this.#bucket, this.#sent)],
    ];
    let draw = random.int(events.reduce((sum, [weight]) => sum + weight, 0));
    for (const [weight, name, act] of events) {
      draw -= weight;
      if (draw >= 0) continue;
      await act();
      const { minimum, confirmed, flushed, end } = replica;
      return this.#trace?.(
        `${replica.config.storePathRootDir}: ${name} ${JSON.stringify({ minimum, confirmed, flushed, end })}`,
      );
    }
  }

  #deliverLate({ client }: Master): void {
    const absent = [...this.#sent].filter(([key]) => !this.#objects.has(key));
    client.deliverLate();
    for (const [key, sent] of absent) {
      const { tables, timeMs } = sent.manifest;
      if (this.#objects.has(key) && timeMs <= this.#clock.now() - DAY_MS) {
        sent.isOrphan = tables.some((table) => !this.#objects.has(table.key));
      }
    }
  }

  /** A failed write takes only bytes that are not in the file yet. A new master may have inherited synced ones. */
  #failWrite(replica: Replica): void {
    const uploaded = Array.from(
      this.#sent.values(),
      ({ manifest, frames }) =>
        frames.findLast((frame) => frame.end <= manifest.end && replica.frames.includes(frame))?.end ?? 0,
    );
    replica.cut(this.#boundary(replica, Math.max(replica.confirmed, replica.flushed, ...uploaded), replica.end));
  }

  #cutPower(master: Master): void {
    if (master.isIntruder) return;
    const { replica } = master;
    this.#totals.powerCuts++;
    this.#stop(master);
    replica.cut(this.#boundary(replica, replica.flushed, replica.end));
    const again = this.#start(replica, master.term);
    if (master === this.#master) this.#master = again;
  }

  /** The new master may lack confirmed messages, as after an unclean election. The old one does not know yet. */
  #failOver(): void {
    const { replica: old, term } = this.#master;
    const end = this.#boundary(old, this.#random.int(2) === 0 ? old.confirmed : old.minimum, old.end);
    const replica = this.#copyOf(old, end);
    replica.confirmed = this.#boundary(replica, replica.minimum, end);
    this.#totals.failovers++;
    this.#master = this.#start(replica, term + 1);
  }

  #copyOf(old: Replica, end: number): Replica {
    const { frames, minimum, consumed, topicsVersion } = old;
    const replica = Object.assign(this.#newReplica(), {
      frames,
      minimum,
      consumed,
      topicsVersion,
      flushed: end,
      confirmed: end,
    });
    replica.cut(end);
    return replica;
  }

  /** Starts another store with the same names, or an old copy of this one. It ends before the bucket is empty. */
  async #intrude(): Promise<void> {
    const manifest = await newestManifest(this.#bucket);
    const { replica: own, term, uploader } = this.#master;
    if (
      manifest === undefined ||
      manifest.writer !== uploader.writer ||
      manifest.end <= Math.max(own.minimum, manifest.start)
    ) {
      return;
    }
    if (
      manifest.start !== uploader.manifest?.start ||
      this.#masters.some((each) => each.isRunning && each !== this.#master)
    ) {
      return;
    }
    const isCopy = this.#random.int(2) === 0;
    const replica = isCopy ? this.#copyOf(own, this.#boundary(own, own.minimum, manifest.end - 1)) : this.#newReplica();
    if (!isCopy) this.#send(replica, this.#random.int(60));
    replica.confirmed = replica.end;
    this.#totals.intruders++;
    const intruder = this.#start(replica, isCopy ? term : term + 1, true);
    for (let n = 0; n < 30 && intruder.uploader.status.state !== 'refused'; n++) {
      const isEmpty = ({ start, end }: Manifest): boolean => start === end;
      if (
        Array.from(this.#sent.values()).some(
          (each) => isEmpty(each.manifest) && each.manifest.writer === manifest.writer,
        )
      ) {
        break;
      }
      await this.#pass(30);
    }
    this.#stop(intruder);
  }

  /** Files mostly wait for their upload. On a full disk they don't. */
  #removeFile({ replica, uploader }: Master): void {
    const next = replica.minimum + FILE_BYTES;
    const mayGo = this.#random.int(4) === 0 ? replica.confirmed : (uploader.manifest?.end ?? 0);
    if (next > Math.min(mayGo, replica.confirmed)) return;
    replica.minimum = next;
    replica.flushed = Math.max(replica.flushed, next);
  }

  #jump(): void {
    this.#clock.advance(this.#pick([61_000, 601_000, 3_601_000])!);
    if (this.#random.int(2) === 0) this.#clock.jump(25 * 3_600_000);
  }

  /** Ends all troubles, and waits until the bucket has all that the master has. */
  async #calmDown(): Promise<Manifest> {
    const { replica, client, uploader, config } = this.#master;
    this.#trace?.('the troubles end');
    this.#isCalm = true;
    for (const master of this.#masters) if (master !== this.#master) this.#stop(master);
    Object.assign(client, { faults: undefined, outage: undefined });
    for (let n = 0; n < 10; n++) await this.#pass(500);
    for (const master of this.#masters) this.#deliverLate(master);
    this.#send(replica, 1);
    Object.assign(replica, { confirmed: replica.end, consumed: replica.frames.length });
    for (let n = 0; uploader.manifest?.progressAt !== replica.end || uploader.status.state !== 'uploading'; n++) {
      assert.ok(n < 3000, `the backup does not catch up: ${uploader.status.problem}`);
      await this.#pass(30);
      if (!uploader.status.problem?.includes('nothing in common')) continue;
      // A slave has no note of the backup, so its log must prove that it belongs there. If it can't, a person decides.
      const manifest = (await newestManifest(this.#bucket))!;
      if (config.gantryBucketTakeOver === epochOf(manifest.writer)) continue;
      const from = Math.max(wholeFrom(manifest), replica.minimum);
      const { frames } = this.#sent.get(manifestKey(manifest))!;
      const shared = frames.filter(
        (frame) => frame.message && frame.start >= from && frame.end <= manifest.end && replica.frames.includes(frame),
      );
      if (shared.length > 0) {
        assert.ok(n < 200, 'a master is refused whose log has messages of the bucket');
        continue;
      }
      config.gantryBucketTakeOver = epochOf(manifest.writer);
      this.#totals.takeOvers++;
    }
    for (let n = 0; n < 40; n++) await this.#pass(100);
    return (await checkBucket(this.#bucket, this.#sent))!;
  }

  async #checkEnd(manifest: Manifest): Promise<void> {
    const { replica, client, uploader } = this.#master;
    const bucket = this.#bucket;
    checkSuccession(this.#counted, this.#sent);
    assert.equal(manifest.writer, uploader.writer, 'the last master is the writer');
    assert.equal(manifest.end, replica.end, 'the bucket has the whole log');
    assert.equal(
      (await jsonOf(bucket, manifest, 'config/consumerOffset.json'))?.['lastId'],
      lastIdOf(replica.frames),
      'the bucket has the newest offsets',
    );
    assert.equal(
      (await jsonOf(bucket, manifest, 'config/topics.json'))?.['version'],
      replica.topicsVersion,
      'the bucket has the newest topics',
    );
    assert.deepEqual((await verifyBucket(bucket))?.problems, [], 'the bucket is sound');
    const { puts } = client.counts;
    for (let n = 0; n < 10; n++) await this.#pass(MAX_LAG_MS / 2);
    assert.equal(client.counts.puts, puts, 'a broker in which nothing changes makes no PUT');

    // A restore of DLedger's files has tests of its own.
    if (this.#hasEntries) return;
    const earlier = this.#random.int(2) === 0 ? undefined : this.#restorableTime(manifest);
    await checkRestore(bucket, manifest, replica.frames, earlier);
    this.#totals.restores++;
  }

  /** Returns a time at which the last master had offsets and a message in the bucket, if there is one. */
  #restorableTime(newest: Manifest): number | undefined {
    const { frames } = this.#master.replica;
    const first = frames.find(({ start, message }) => start >= wholeFrom(newest) && message !== undefined);
    const own = [...this.#counted].filter(
      (each) => each.writer === newest.writer && this.#objects.has(manifestKey(each)),
    );
    return this.#pick(own.filter(({ timeMs }) => timeMs > (first?.message?.timeMs ?? Number.POSITIVE_INFINITY)))
      ?.timeMs;
  }
}
