// The cold tier: the store's source of messages that have left the disk and are still in the bucket
// (docs/cold-tier.md). Every broker of a group reads it. Only the master that writes the backup changes it:
//
//   a file is finished and uploaded ─► it is indexed (cold/) ─► it may leave the disk ─► it expires (repack/)
//
// The catalog is the object that lists what the tier has (cold/catalog.ts). Each step changes a draft of it, and takes
// effect when that draft is saved. An object is stored before a catalog names it, and is removed only after a newer
// catalog no longer does. So a stop at any point leaves at most some unused objects, which are removed later.

import {
  type Clock,
  clearFinding,
  errorText,
  GantryError,
  type Logger,
  peekI64,
  type Random,
  raiseFinding,
  reportBroken,
  SeldomWarning,
  spareTime,
  type Timer,
  viewOf,
} from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { PHYSICAL_OFFSET_AT } from '../message/index.ts';
import type { GetRequest, KeyQuery, MessageStore, OlderMessages, OlderRun, RetentionFloor } from '../store/index.ts';
import {
  ByteCache,
  Catalog,
  type ColdQueue,
  followFork,
  forkIn,
  type IndexerDependencies,
  indexNextFile,
  type LookUpDependencies,
  QueueReads,
  queryKey,
  recordAt,
  type SectionDependencies,
  SpareBuffers,
} from './cold/index.ts';
import { BucketDamage, type BucketLog, epochOf, type Manifest, readStoreNote } from './format/index.ts';
import { type ExpiryDependencies, expire, nextExpired, sweep } from './repack/index.ts';
import type { Bucket } from './target/index.ts';
import { compareLogs, type Uploader } from './upload/index.ts';

const HOUR_MS = 3_600_000;
/** A broker that does not write the catalog asks this often for a newer one. */
const REFRESH_MS = 60_000;
/** After a failed read it asks sooner, but not more often than this. */
const MIN_REFRESH_MS = 1000;
/** Retention waits at most this long for a newer catalog, so a bucket that hangs can't keep a disk full. */
const PREPARE_MS = 1000;
/** A failed read stays in `gantry doctor` for this long. */
const READ_FINDING_MS = 60_000;
/** `gantry restore --recent` must fetch all of the log that has no index, so no more than this may wait for one. */
const MAX_UNINDEXED_BYTES = 16 * 1024 ** 3;
/** These bytes of a record include its timestamps and its sender, which is enough to distinguish two logs. */
const COMPARED_BYTES = 64;

export interface ColdTierDependencies {
  readonly bucket: Bucket;
  readonly store: MessageStore;
  readonly fs: FileSystem;
  readonly uploader: Pick<Uploader, 'manifest' | 'isWriter' | 'expireBelow'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Returns the reader of the log in the bucket, or undefined if the bucket has no manifest. */
  log(): Promise<BucketLog | undefined>;
  isMaster(): boolean;
  /** Returns whether a manifest has this broker's cluster name and broker name. */
  isOfGroup(manifest: Manifest): boolean;
  /** Returns how long the bucket keeps a topic, or undefined if the topic has no retention time of its own. */
  keepMs(topic: string): number | undefined;
}

export class ColdTier implements OlderMessages, RetentionFloor {
  readonly name = 'the bucket, which does not have these bytes and their index yet';
  readonly #deps: ColdTierDependencies;
  readonly #cache: ByteCache;
  readonly #buffers = new SpareBuffers();
  readonly #sections: SectionDependencies;
  readonly #reads: QueueReads;
  readonly #seldom: SeldomWarning;
  /**
   * This is `unknown` until the bucket has answered. Until then the bucket may hold any message, and so readers wait.
   * It is `none` if the bucket is empty or holds another store's log, provided that this store has no old messages in
   * any bucket.
   */
  #catalog: Catalog | 'unknown' | 'none' = 'unknown';
  #refreshing: Promise<void> | undefined;
  #refreshedAt = Number.NEGATIVE_INFINITY;
  /** The id of the backup whose bytes were found equal to this store's. */
  #provenId: string | undefined;
  /**
   * Up to this physical offset, the catalog is known to describe this store's log. After an election that has dropped
   * messages, it describes the dropped ones until the new master has corrected it and this broker has loaded it again.
   */
  #matchedTo = 0;
  /** Counts the cuts of the local log, each of which voids a comparison that is under way. */
  #cuts = 0;
  /**
   * The id that this broker had as the backup's writer when it last loaded the catalog. It may change the catalog only
   * while that is still its id, because another master may have changed it in between.
   */
  #seenBy: string | undefined;
  /** A random part of the names of new sections, so that no attempt overwrites the objects of another. */
  #token: string;
  /** Whether the last look has failed. */
  #hasFailed = false;
  #looking: Promise<void> | undefined;
  #timers: Timer[] = [];
  #isStopped = false;

  /** Adds itself to the store, and makes no request until `start`. */
  constructor(deps: ColdTierDependencies) {
    const { bucket, clock, logger, store } = deps;
    this.#deps = deps;
    this.#cache = new ByteCache(() => store.config.gantryColdCacheBytes);
    this.#sections = {
      bucket,
      cache: this.#cache,
      readLog: async (from, to) => await (await this.#logWith(from, to)).read(from, to),
      scanLog: async (from, to, take) => await (await this.#logWith(from, to)).scan(from, to, take),
    };
    this.#reads = new QueueReads({
      ...this.#sections,
      pace: (bytes) => store.older.pace(bytes),
      maxRunBytes: () => store.config.maxTransferBytesOnMessageInMemory,
    });
    this.#seldom = new SeldomWarning(clock, logger);
    this.#token = this.#newToken();
    store.older.add(this);
    store.retention.addFloor(this);
    store.watchLog({
      cut: (offset) => {
        this.#cuts++;
        this.#matchedTo = Math.min(this.#matchedTo, offset);
      },
    });
  }

  start(): void {
    const { clock, store } = this.#deps;
    const look = (): void => void this.look();
    this.#timers = [clock.after(0, look), clock.every(store.config.cleanResourceInterval, look)];
  }

  /** Requests that are under way may still arrive, but no new work begins. */
  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
  }

  /** The bytes that are cached now. */
  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  /** This grows with each change of the tier. It is undefined until a catalog is known. */
  get catalogNumber(): number | undefined {
    return typeof this.#catalog === 'string' ? undefined : this.#catalog.number;
  }

  // --- What the store asks

  get logRange(): { from: number; to: number } | undefined {
    const catalog = this.#catalog;
    if (catalog === 'none') return undefined;
    if (catalog === 'unknown') return { from: 0, to: 0 };
    const { uploader, isMaster } = this.#deps;
    const { from, to } = catalog.log;
    if (!isMaster()) return { from, to: Math.max(from, Math.min(to, this.#matchedTo)) };
    // A master that is not the backup's writer can't know that the bucket has the same files, so it reports an empty
    // range.
    const manifest = uploader.isWriter ? uploader.manifest : undefined;
    return { from, to: manifest === undefined ? from : (forkIn(catalog, manifest) ?? to) };
  }

  /** A slave's catalog may be a minute old. So it loads the newest before it says that the bucket lacks a file. */
  async prepare(file: { start: number; end: number }): Promise<void> {
    const { clock, isMaster } = this.#deps;
    if (isMaster() || this.#isStopped || this.needed(file) === 0) return;
    await new Promise<void>((resolve) => {
      const timer = clock.after(PREPARE_MS, resolve);
      const end = (): void => {
        timer.cancel();
        resolve();
      };
      this.refresh().then(end, end);
    });
  }

  needed({ start, end }: { start: number; end: number }): number {
    const range = this.logRange;
    // Files below `range.from` are not held back. A slave may have files that are older than the backup and will never
    // be uploaded.
    return range !== undefined && end <= range.to ? 0 : end - start;
  }

  firstOffset(topic: string, queueId: number): number | undefined {
    const catalog = this.#catalog;
    if (catalog === 'none' || this.#deps.store.compaction?.has(topic)) return undefined;
    if (catalog === 'unknown') return 0;
    if (this.#isInDoubt(catalog)) return 0;
    return this.#queue(catalog, topic, queueId)?.first ?? (this.#isBehind(catalog) ? 0 : undefined);
  }

  read(request: Readonly<GetRequest>): Promise<OlderRun> {
    return this.#reading<OlderRun>({ records: [], next: Infinity }, async (catalog) => {
      const queue = this.#queue(catalog, request.topic, request.queueId);
      if (queue !== undefined && request.offset < queue.first) return { records: [], next: queue.first };
      if (queue !== undefined && request.offset < queue.end) {
        const run = await this.#reads.read(catalog, queue, request);
        // The store asks only for messages that are older than its log. A newer record belongs to a topic that another
        // master has deleted and created again, and this broker does not know of that.
        const first = run.records[0];
        const position = first === undefined ? -1 : peekI64(viewOf(first.bytes), PHYSICAL_OFFSET_AT);
        return position < this.#deps.store.watermarks.minimum ? run : { records: [], next: run.next };
      }
      this.#refuseIfBehind(catalog);
      return { records: [], next: Infinity };
    });
  }

  firstSince(topic: string, queueId: number, time: number): Promise<number | undefined> {
    return this.#reading(undefined, async (catalog) => {
      const queue = this.#queue(catalog, topic, queueId);
      const offset = queue && (await this.#reads.firstSince(catalog, queue, time));
      if (offset !== undefined && offset < queue!.end) return offset;
      this.#refuseIfBehind(catalog);
      return undefined;
    });
  }

  knownTime(topic: string, queueId: number, offset: number): number | undefined {
    const catalog = this.#catalog;
    const queue =
      typeof catalog === 'string' || this.#isInDoubt(catalog) ? undefined : this.#queue(catalog, topic, queueId);
    return queue?.end === offset + 1 && queue.lastMs > 0 ? queue.lastMs : undefined;
  }

  recordAt(offset: number): Promise<Uint8Array | undefined> {
    return this.#reading(undefined, async (catalog) => {
      const log = await this.#logUpTo(this.#deps.store.watermarks.minimum);
      // Past the catalog's end, only the writer knows that the log in the bucket is its own.
      if (offset >= (this.#deps.uploader.isWriter ? log.manifest.end : catalog.log.to)) this.#refuseIfBehind(catalog);
      if (offset < catalog.log.from || offset >= log.manifest.start)
        return await recordAt(this.#lookUps(log), catalog, offset);
      // The record's file has expired since this catalog was saved. A newer one has the record if it was repacked.
      await this.#refreshAnew();
      return await this.#reading(undefined, (newer) => recordAt(this.#lookUps(log), newer, offset));
    });
  }

  query(query: KeyQuery): Promise<Uint8Array[]> {
    return this.#reading([], async (catalog) => {
      this.#refuseIfBehind(catalog);
      const queues = catalog.queuesOf(query.topic).filter(({ queueId }) => this.#queue(catalog, query.topic, queueId));
      if (queues.length === 0) return [];
      return await queryKey(this.#lookUps(await this.#logUpTo(0)), catalog, queues, query);
    });
  }

  /** Returns a queue, unless its topic was deleted after the catalog was saved. */
  #queue(catalog: Catalog, topic: string, queueId: number): ColdQueue | undefined {
    const queue = catalog.find(topic, queueId);
    return queue !== undefined && queue.last >= this.#deps.store.deletedBelow(topic) ? queue : undefined;
  }

  /**
   * Returns whether the local log begins past the catalog's end. That can happen on a new slave, or after a full disk
   * has forced files out.
   */
  #isBehind(catalog: Catalog): boolean {
    return catalog.log.to < this.#deps.store.watermarks.minimum;
  }

  /** Returns whether the catalog may describe other messages than those that have left this disk. */
  #isInDoubt(catalog: Catalog): boolean {
    return this.#matchedTo < Math.min(catalog.log.to, this.#deps.store.watermarks.minimum);
  }

  #refuseIfBehind(catalog: Catalog): void {
    if (!this.#isBehind(catalog)) return;
    const range = `${catalog.log.to} to ${this.#deps.store.watermarks.minimum}`;
    throw new GantryError('BUCKET', `the master has not indexed the log from ${range} in ${this.#deps.bucket.url} yet`);
  }

  async #reading<T>(nothing: T, read: (catalog: Catalog) => Promise<T>): Promise<T> {
    const { bucket, clock, logger } = this.#deps;
    try {
      // A new slave may have compared the catalog with its log while that was still empty.
      const known = this.#catalog;
      if (known === 'unknown' || (known !== 'none' && this.#isInDoubt(known))) await this.refresh();
      const catalog = this.#catalog;
      if (typeof catalog === 'string') return nothing;
      if (this.#isInDoubt(catalog))
        throw new GantryError(
          'BUCKET',
          `the index in ${bucket.url} may be that of another log from ${this.#matchedTo} on`,
        );
      return await read(catalog);
    } catch (error) {
      // This catalog may name sections that have expired since. With a newer one, the next try finds the queue's new
      // start.
      if (clock.monotonic() - this.#refreshedAt >= MIN_REFRESH_MS && !this.#isStopped) this.refresh().catch(() => {});
      raiseFinding(logger, {
        id: 'cold-read-failed',
        severity: 'error',
        text: `Old messages cannot be read from ${bucket.url}, and their consumers wait: ${errorText(error)}.`,
        advice: readAdvice(error),
        forMs: READ_FINDING_MS,
      });
      throw error;
    }
  }

  #lookUps(log: BucketLog): LookUpDependencies {
    const { fileSize, start, end, gaps } = log.manifest;
    return {
      ...this.#sections,
      fileSize,
      onSearchCut: (text) => this.#seldom.warn('search', text),
      rangeAround: (position) => {
        if (!log.has(position, position + 1)) return undefined;
        return [
          gaps.findLast((gap) => gap[1] <= position)?.[1] ?? start,
          gaps.find((gap) => gap[0] > position)?.[0] ?? end,
        ];
      },
    };
  }

  /** Returns the reader of the log. If the reader's manifest ends before `end`, a newer one is looked for first. */
  async #logUpTo(end: number): Promise<BucketLog> {
    const log = await this.#deps.log();
    if (log === undefined) throw new GantryError('BUCKET', `${this.#deps.bucket.url} has no manifest any more`);
    if (log.manifest.end < end) await log.refresh();
    return log;
  }

  /** Returns the reader of the log, provided that it has [from, to). */
  async #logWith(from: number, to: number): Promise<BucketLog> {
    const log = await this.#logUpTo(to);
    // `log.read` would throw REMOVED, which makes the store's readers skip the messages or retry immediately. They must
    // wait for a newer catalog instead, so the error gets another code.
    if (!log.has(from, to))
      throw new GantryError('BUCKET', `${log.bucket.url} no longer has the log from ${from} to ${to}`);
    return log;
  }

  // --- The catalog

  /** Loads the newest catalog, or joins the load that is under way. @throws GantryError BUCKET */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#load().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  /** Loads the newest catalog. A load that is under way may have missed it, so this waits for it and begins another. */
  async #refreshAnew(): Promise<void> {
    await this.#refreshing?.catch(() => {});
    await this.refresh();
  }

  async #load(): Promise<void> {
    const { bucket, clock, fs, logger, store } = this.#deps;
    this.#refreshedAt = clock.monotonic();
    const log = await this.#deps.log();
    if (log === undefined || !(await this.#isOurs(log))) {
      // A missing mount or a wrong prefix looks like an empty bucket. If this store has had a backup, its old messages
      // may still exist, and consumers must not skip them.
      if (store.watermarks.minimum > 0 && readStoreNote(fs, store.config.storePathRootDir) !== undefined) {
        this.#catalog = 'unknown';
        throw new MissingBackup('BUCKET', `${bucket.url} does not hold the backup that this store has had`);
      }
      this.#catalog = 'none';
      return;
    }
    const known = typeof this.#catalog === 'string' ? undefined : this.#catalog;
    const found = await Catalog.load(bucket, known, ({ message }) => logger.warn(message));
    const { storeId, writer, start } = log.manifest;
    // A catalog that is left from an earlier backup under this prefix describes nothing that is there.
    const catalog =
      found?.storeId === storeId
        ? found
        : Object.assign(Catalog.empty(storeId, epochOf(writer), start), { number: found?.number ?? 0 });
    const cuts = this.#cuts;
    const matchedTo = await this.#match(catalog, log);
    // This broker may have saved a newer one meanwhile.
    if (typeof this.#catalog !== 'string' && this.#catalog !== known) return;
    this.#catalog = catalog;
    this.#matchedTo = cuts === this.#cuts ? matchedTo : Math.min(matchedTo, this.#matchedTo);
  }

  /** Returns the physical offset up to which a catalog that was just loaded describes this store's log. */
  async #match(catalog: Catalog, log: BucketLog): Promise<number> {
    const { store, uploader } = this.#deps;
    const { isWriter, manifest } = uploader;
    if (isWriter && manifest !== undefined) return forkIn(catalog, manifest) ?? catalog.log.to;
    await log.refresh();
    const end = forkIn(catalog, log.manifest) ?? catalog.log.to;
    return end <= store.watermarks.minimum ? end : Math.min(end, (await compareLogs(log, store)).sharedEnd);
  }

  /**
   * Returns whether the bucket has this store's log. If the two logs overlap, some of their bytes are compared.
   */
  async #isOurs(log: BucketLog): Promise<boolean> {
    const { store, uploader, isOfGroup } = this.#deps;
    if (uploader.manifest !== undefined || this.#provenId === log.manifest.storeId) return true;
    await log.refresh();
    if (!isOfGroup(log.manifest)) return false;
    const at = Math.max(store.watermarks.minimum, log.manifest.start);
    if (at + COMPARED_BYTES > store.watermarks.committed || !log.has(at, at + COMPARED_BYTES)) return true;
    const own = Buffer.alloc(COMPARED_BYTES);
    await new Promise<void>((resolve, reject) => {
      if (store.readRaw(at, own, (error) => (error === undefined ? resolve() : reject(error))) >= 0) resolve();
    });
    if (!own.equals(await log.read(at, at + COMPARED_BYTES))) return false;
    this.#provenId = log.manifest.storeId;
    return true;
  }

  // --- The work in the background

  /** Does what is due, or joins the work that is under way. It never rejects: a failure becomes a finding. */
  look(): Promise<void> {
    this.#looking ??= this.#work()
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#looking = undefined;
      });
    return this.#looking;
  }

  async #work(): Promise<void> {
    const { clock, logger, uploader } = this.#deps;
    const isDue = uploader.isWriter
      ? this.#seenBy !== uploader.manifest?.writer
      : clock.monotonic() - this.#refreshedAt >= REFRESH_MS;
    if (isDue || typeof this.#catalog === 'string') {
      const writer = uploader.manifest?.writer;
      // A refresh that began before this broker became the writer may have missed its predecessor's last catalog.
      await this.#refreshAnew();
      this.#seenBy = writer;
      // Another master may have cut the chain of sections back, so that their numbers are used again.
      this.#token = this.#newToken();
    }
    while (this.#seenBy !== undefined && this.#seenBy === uploader.manifest?.writer && (await this.#step()));
    this.#hasFailed = false;
    clearFinding(logger, 'cold-tier-failing');
  }

  /** Does one thing that is due. Returns false if there was none. */
  async #step(): Promise<boolean> {
    const { bucket, store, uploader } = this.#deps;
    const [catalog, manifest] = [this.#catalog, uploader.manifest];
    if (typeof catalog === 'string' || manifest === undefined) return false;
    const deletedBelow = (topic: string): number => store.deletedBelow(topic);
    const fork = forkIn(catalog, manifest);
    if (fork !== undefined) {
      this.#token = this.#newToken();
      return await this.#change(catalog, (draft) => followFork(this.#sections, draft, manifest, fork));
    }
    const hasNewFile = manifest.end >= catalog.log.to + manifest.fileSize;
    const isUrgent = hasNewFile ? this.#urgencyOf(catalog, manifest) : undefined;
    // A sweep or an expiry that keeps failing must not hold the indexing up, and with it the files on the disk.
    if (isUrgent !== undefined && (isUrgent() || this.#hasFailed)) return await this.#indexNext(catalog, isUrgent);
    if (catalog.sweeps.length > 0) {
      if (manifest.start < catalog.log.from) await uploader.expireBelow(catalog.log.from);
      await sweep(bucket, catalog, this.#pause);
      return await this.#change(catalog, async (draft) => void draft.sweeps.splice(0));
    }
    const isDeleted = (topic: string): boolean =>
      catalog.queuesOf(topic).some(({ last }) => last < deletedBelow(topic));
    if ([...catalog.packs.keys()].some(isDeleted)) return await this.#change(catalog, async () => {});
    // Otherwise expiry comes first, because a broker that stays busy always has another file to index.
    if (await this.#expireNext(catalog, manifest)) return true;
    return isUrgent !== undefined && (await this.#indexNext(catalog, isUrgent));
  }

  /**
   * Nothing needs the index of a file before that file has to leave the disk. So indexing gives way to the sends, until
   * the log that waits for it takes half of the space that the log may have. Returns a function that tells
   * whether the next file has become urgent.
   */
  #urgencyOf(catalog: Catalog, { fileSize }: Manifest): () => boolean {
    const { store } = this.#deps;
    const urgentAt = catalog.log.to + fileSize + Math.min(MAX_UNINDEXED_BYTES, store.retention.capacityBytes() / 2);
    return () => store.watermarks.wrote >= urgentAt || this.#isBehind(catalog);
  }

  async #indexNext(catalog: Catalog, isUrgent: () => boolean): Promise<true> {
    const { clock, logger, store } = this.#deps;
    const share = spareTime(clock, isUrgent);
    const deps: IndexerDependencies = {
      logger,
      log: await this.#logUpTo(0),
      buffers: this.#buffers,
      token: this.#token,
      hasLightQueues: store.config.enableMultiDispatch,
      localMinimum: store.watermarks.minimum,
      isBatch: (topic) => store.replication.hasBatchQueues(topic),
      deletedBelow: (topic) => store.deletedBelow(topic),
      pause: async () => {
        await share();
        this.#requireWriter();
      },
    };
    return await this.#change(catalog, (draft) => indexNextFile(deps, draft));
  }

  async #expireNext(catalog: Catalog, { fileSize }: Manifest): Promise<boolean> {
    const { bucket, clock, keepMs, logger, store } = this.#deps;
    const reservedMs = store.config.gantryBucketReservedHours * HOUR_MS;
    const deps: ExpiryDependencies = {
      ...this.#sections,
      logger,
      token: this.#token,
      pause: this.#pause,
      nowMs: clock.now(),
      fileSize,
      localMinimum: store.watermarks.minimum,
      reservedMs,
      keepMs: (topic) => keepMs(topic) ?? reservedMs,
    };
    const expired = await nextExpired(deps, catalog);
    if (expired === undefined) return false;
    const { topic, removal } = expired;
    const what = `${topic ?? 'the log'} from ${removal.start} to ${removal.end} in ${bucket.url}`;
    const needer = topic === undefined ? await store.retention.whoNeedsOlder(removal) : undefined;
    if (needer !== undefined) {
      this.#seldom.warn('needed', `${what} is expired and stays: some of it is still needed by ${needer}`);
      return false;
    }
    await this.#change(catalog, (draft) => expire(deps, draft, expired));
    store.retention.announce({ ...removal, what });
    logger.info(`${what} has expired${expired.kept.length > 0 ? ', except for the topics that are kept longer' : ''}`);
    return true;
  }

  async #change(catalog: Catalog, change: (draft: Catalog) => Promise<void>): Promise<true> {
    const { bucket, store, uploader } = this.#deps;
    const draft = catalog.draft();
    await change(draft);
    await this.#pause();
    draft.prune((topic) => store.deletedBelow(topic));
    draft.epoch = epochOf(uploader.manifest!.writer);
    await draft.save(bucket);
    this.#catalog = draft;
    this.#matchedTo = draft.log.to;
    return true;
  }

  /** Gives other work a turn, and ends this work if the broker has stopped or is no longer the writer. */
  readonly #pause = async (): Promise<void> => {
    await new Promise<void>((resolve) => this.#deps.clock.soon(resolve));
    this.#requireWriter();
  };

  #requireWriter(): void {
    const { uploader } = this.#deps;
    if (this.#isStopped || !uploader.isWriter || uploader.manifest?.writer !== this.#seenBy) throw new Ended();
  }

  #failed(error: unknown): void {
    const { bucket, logger } = this.#deps;
    // A PUT that was reported as failed may still take effect. So the catalog is loaded again before the next change,
    // and new sections get other names.
    this.#seenBy = undefined;
    this.#token = this.#newToken();
    if (this.#isStopped || error instanceof Ended || reportBroken(logger, error)) return;
    this.#hasFailed = true;
    raiseFinding(logger, {
      id: 'cold-tier-failing',
      severity: 'warning',
      text: `The cold tier in ${bucket.url} is not kept up, so old files stay on the disk and in the bucket: ${errorText(error)}.`,
      advice: 'The broker keeps trying. "gantry backup verify" checks the bucket.',
    });
  }

  #newToken(): string {
    return String(this.#deps.random.int(1e9)).padStart(9, '0');
  }
}

/** Ends the background work without a finding, when the broker has stopped or is no longer the writer. */
class Ended extends Error {}

/** The bucket answers, but it is empty or holds the backup of another store. */
class MissingBackup extends GantryError {}

function readAdvice(error: unknown): string {
  if (error instanceof BucketDamage)
    return 'Put the object back from a copy, or move the groups past it with "gantry reset".';
  if (!(error instanceof MissingBackup))
    return 'They go on when the bucket answers. "gantry backup status" tells more.';
  return (
    'Check gantryBucket and its mount. To give the old messages up instead, give the master an empty prefix, and set ' +
    'gantryBucketTakeOver to the number that "gantry doctor" then names.'
  );
}
