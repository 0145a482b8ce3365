// The cold tier: the store's source of messages that have left the disk and are still in the bucket
// (docs/operate/backup.md). Every broker of a group reads it. Only the master that writes the backup changes it:
//
//   a file is finished and uploaded ─► it is indexed (cold/) ─► it may leave the disk ─► it expires (repack/)
//
// The catalog is the object that lists what the tier has (cold/catalog.ts). This file answers the store's reads from
// it. cold-view.ts decides whether it is valid for this store, and cold-upkeep.ts makes the changes above.

import { endsWithin, errorText, GantryError, HOUR_MS, peekI64, RateLimitedWarning, viewOf } from '../common/index.ts';
import { PHYSICAL_OFFSET_AT, RecordOutcome, RecordView, readRecord, Verify } from '../message/index.ts';
import type { GetRequest, KeptFile, KeyQuery, OlderMessages, OlderRun, RetentionFloor } from '../store/index.ts';
import { ByteCache } from '../store/index.ts';
import { RemovalCheck, Scrub } from './backup-checks.ts';
import { BackupRepair } from './backup-repair.ts';
import {
  type Catalog,
  type ColdQueue,
  type LookUpDependencies,
  QueueReads,
  queryKey,
  recordAt,
  type SectionDependencies,
} from './cold/index.ts';
import { ColdUpkeep, type ColdUpkeepDependencies } from './cold-upkeep.ts';
import { ColdView, type ColdViewDependencies, MIN_REFRESH_MS, MissingBackup } from './cold-view.ts';
import { BucketDamage, type BucketLog } from './format/index.ts';
import { keptMs } from './repack/index.ts';
import { intercept } from './target/index.ts';

/** Retention waits at most this long for a newer catalog, so a bucket that hangs can't keep a disk full. */
const PREPARE_MS = 1000;
/** A failed read stays in `gantry doctor` for this long, unless it is repeated and succeeds. */
const READ_FINDING_MS = 60_000;
const CORRUPT_FINDING_MS = 3_600_000;

export type ColdTierDependencies = ColdViewDependencies &
  Omit<ColdUpkeepDependencies, 'view' | 'sections' | 'log' | 'repair'>;

export class ColdTier implements OlderMessages, RetentionFloor {
  readonly name = 'the backup, which has not uploaded and indexed them yet';
  readonly countsBytes = true;
  readonly removalCheck: RemovalCheck;
  readonly scrub: Scrub;
  readonly #repair: BackupRepair;
  readonly #record = new RecordView();
  /** When the read of each place has last failed. A success elsewhere may have come from the cache. */
  readonly #failedAtMs = new Map<string, number>();
  readonly #deps: ColdTierDependencies;
  readonly #cache: ByteCache;
  readonly #sections: SectionDependencies;
  readonly #reads: QueueReads;
  readonly #warnings: RateLimitedWarning;
  readonly #view: ColdView;
  readonly #upkeep: ColdUpkeep;

  /** Adds itself to the store, and makes no request until `start`. */
  constructor(given: ColdTierDependencies) {
    const { clock, logger, store, uploader } = given;
    // Expiry begins with the PUT of a catalog, and uses the retention times in this broker's topic table. A fenced
    // master that has not noticed its successor may have an outdated, shorter time, by which a topic would lose
    // messages.
    const bucket = intercept(given.bucket, (request, operation) =>
      operation === 'put' ? uploader.requireLatest().then(request) : request(),
    );
    const deps = { ...given, bucket };
    this.#deps = deps;
    this.#cache = new ByteCache(() => store.config.gantryColdCacheBytes);
    const repair = new BackupRepair({ ...deps, catalog: () => this.#knownCatalog, log: () => this.#logUpTo(0) });
    this.#repair = repair;
    this.#sections = {
      bucket,
      onDamage: (damage) => this.#noteDamage(damage),
      cache: this.#cache,
      readLog: async (from, to) => await (await this.#logWith(from, to)).read(from, to),
      scanLog: async (from, to, take) => await (await this.#logWith(from, to)).scan(from, to, take),
    };
    this.#reads = new QueueReads({
      ...this.#sections,
      pace: (bytes) => store.older.pace(bytes),
      maxRunBytes: () => store.config.maxTransferBytesOnMessageInMemory,
    });
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#view = new ColdView(deps);
    this.#upkeep = new ColdUpkeep({
      ...deps,
      repair,
      view: this.#view,
      sections: this.#sections,
      log: () => this.#logUpTo(0),
    });
    const checks = { ...deps, repair, catalog: () => this.#knownCatalog, log: (end: number) => this.#logUpTo(end) };
    this.removalCheck = new RemovalCheck(checks);
    this.scrub = new Scrub(checks);
    store.older.add(this);
    store.retention.olderKeepsHours = (file) => this.#keepsHours(file);
    store.retention.addFloor(this);
    store.retention.addFloor(this.removalCheck);
  }

  start(): void {
    this.#upkeep.start();
    this.scrub.start();
  }

  /** Requests that are under way may still arrive, but no new work begins. */
  stop(): void {
    for (const part of [this.#upkeep, this.scrub, this.removalCheck]) part.stop();
  }

  /** Does what is due, or joins the work that is under way. It never rejects: a failure becomes a finding. */
  check(): Promise<void> {
    return this.#upkeep.check();
  }

  /** Loads the newest catalog, or joins the load that is under way. @throws GantryError BUCKET */
  refresh(): Promise<void> {
    return this.#view.refresh();
  }

  /** The bytes that are cached now. */
  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  /** This grows with each change of the tier. It is undefined until a catalog is known. */
  get catalogNumber(): number | undefined {
    return this.#knownCatalog?.number;
  }

  /** The number of objects that are known to be lost or corrupt. */
  get damagedObjects(): number {
    return this.#repair.count;
  }

  get #knownCatalog(): Catalog | undefined {
    const { catalog } = this.#view;
    return typeof catalog === 'string' ? undefined : catalog;
  }

  // --- What the store asks

  get logRange(): { from: number; to: number } | undefined {
    return this.#view.logRange;
  }

  /**
   * A kept file stays as long as the bucket would keep the longest-lived of its topics. Only the catalog knows of a
   * grace period, and only the settings know of a time that has just been lengthened.
   */
  #keepsHours(file: KeptFile): number {
    const { keepMs, store } = this.#deps;
    const catalog = this.#knownCatalog;
    if (catalog === undefined || catalog.kept.size === 0) return Infinity;
    return file.runs.reduce(
      (hours, { topic }) => Math.max(hours, Math.max(keptMs(catalog, topic), keepMs(topic) ?? 0) / HOUR_MS),
      store.config.gantryBucketReservedHours,
    );
  }

  /** A slave's catalog may be a minute old. So the slave loads it again before it holds a file back. */
  async prepare(file: { start: number; end: number }): Promise<void> {
    const { clock, isMaster } = this.#deps;
    if (isMaster() || this.#upkeep.isStopped || this.needed(file) === 0) return;
    await endsWithin(clock, PREPARE_MS, this.refresh());
  }

  needed({ start, end }: { start: number; end: number }): number {
    const range = this.logRange;
    // `range.from` does not count here. A slave may have files that are older than the backup and will never be
    // uploaded, and they must be able to leave.
    return range !== undefined && end <= range.to ? 0 : end - start;
  }

  /**
   * If the catalog does not know where a queue begins, this returns 0. Readers then ask the cold tier and wait, instead
   * of skipping messages.
   */
  firstOffset(topic: string, queueId: number): number | undefined {
    const { catalog } = this.#view;
    if (catalog === 'none' || this.#deps.store.compaction?.has(topic)) return undefined;
    if (catalog === 'unknown') return 0;
    if (this.#view.isInDoubt(catalog) || this.#view.isUndeleted(catalog, topic)) return 0;
    if (this.#view.awaitedKept(catalog) !== undefined) return 0;
    return this.#queue(catalog, topic, queueId)?.first ?? (this.#view.isBehind(catalog) ? 0 : undefined);
  }

  read(request: Readonly<GetRequest>): Promise<OlderRun> {
    const place = `${request.topic} ${request.queueId} ${request.offset}`;
    return this.#reading<OlderRun>(place, { records: [], next: Infinity }, async (catalog) => {
      this.#refuseIfUndeleted(catalog, request.topic);
      const queue = this.#queue(catalog, request.topic, request.queueId);
      if (request.offset < (queue?.first ?? Infinity)) this.#refuseIfLacksKept(catalog);
      if (queue !== undefined && request.offset < queue.first) return { records: [], next: queue.first };
      if (queue !== undefined && request.offset < queue.end) {
        const run = await this.#reads.read(catalog, queue, request);
        // The store asks only for messages that have left its log. If the record is newer than that, another master has
        // deleted the topic and created it again, and this broker has not heard of it. The wanted message is gone.
        const first = run.records[0];
        const position = first === undefined ? -1 : peekI64(viewOf(first.bytes), PHYSICAL_OFFSET_AT);
        const isOlder = position < this.#deps.store.watermarks.minimum;
        return { records: isOlder ? run.records.filter(({ bytes }) => this.#isIntact(bytes)) : [], next: run.next };
      }
      this.#refuseIfBehind(catalog);
      return { records: [], next: Infinity };
    });
  }

  firstSince(topic: string, queueId: number, time: number): Promise<number | undefined> {
    return this.#reading(`${topic} ${queueId}`, undefined, async (catalog) => {
      this.#refuseIfUndeleted(catalog, topic);
      const queue = this.#queue(catalog, topic, queueId);
      const offset = queue && (await this.#reads.firstSince(catalog, queue, time));
      if (offset === undefined || offset <= queue!.first) this.#refuseIfLacksKept(catalog);
      if (offset !== undefined && offset < queue!.end) return offset;
      this.#refuseIfBehind(catalog);
      return undefined;
    });
  }

  knownTime(topic: string, queueId: number, offset: number): number | undefined {
    const { catalog } = this.#view;
    const queue =
      typeof catalog === 'string' || this.#view.isInDoubt(catalog) ? undefined : this.#queue(catalog, topic, queueId);
    return queue?.end === offset + 1 && queue.lastMs > 0 ? queue.lastMs : undefined;
  }

  async recordAt(offset: number): Promise<Uint8Array | undefined> {
    const record = await this.#recordAt(offset);
    return record !== undefined && this.#isIntact(record) ? record : undefined;
  }

  #recordAt(offset: number): Promise<Uint8Array | undefined> {
    return this.#reading(`${offset}`, undefined, async (catalog) => {
      if (offset < catalog.log.from) this.#refuseIfLacksKept(catalog);
      const log = await this.#logUpTo(this.#deps.store.watermarks.minimum);
      // The writer can read all that it has uploaded. Other brokers can trust the log only up to the catalog's end.
      if (offset >= (this.#deps.uploader.isWriter ? log.manifest.end : catalog.log.to)) this.#refuseIfBehind(catalog);
      if (offset < catalog.log.from || offset >= log.manifest.start) {
        return await recordAt(this.#lookUps(log), catalog, offset);
      }
      // The record's file has expired since this catalog was saved. A newer one has the record if it was repacked.
      await this.#view.refreshAgain();
      return await this.#reading(`${offset}`, undefined, (newer) => recordAt(this.#lookUps(log), newer, offset));
    });
  }

  async query(query: KeyQuery): Promise<Uint8Array[]> {
    // The part of the log that has no index is newer than the catalog, so a search in earlier times does not need it.
    const mayMiss = (catalog: Catalog): boolean => this.#view.isBehind(catalog) && query.end >= catalog.log.newest;
    // Unlike a pull, a look-up is not repeated. So it must not fail only because a slave's catalog is a minute old.
    const known = this.#view.catalog;
    if (typeof known !== 'string' && mayMiss(known)) await this.#view.refreshIfDue().catch(() => {});
    return await this.#reading(query.topic, [], async (catalog) => {
      if (mayMiss(catalog)) this.#refuseIfBehind(catalog);
      this.#refuseIfUndeleted(catalog, query.topic);
      const queues = catalog.queuesOf(query.topic).filter(({ queueId }) => this.#queue(catalog, query.topic, queueId));
      if (queues.length === 0) return [];
      const records = await queryKey(this.#lookUps(await this.#logUpTo(0)), catalog, queues, query);
      return records.filter((bytes) => this.#isIntact(bytes));
    });
  }

  /** Returns a queue, unless its topic was deleted after the catalog was saved. */
  #queue(catalog: Catalog, topic: string, queueId: number): ColdQueue | undefined {
    const queue = catalog.find(topic, queueId);
    return queue !== undefined && queue.last >= this.#deps.store.deletedBelow(topic) ? queue : undefined;
  }

  /**
   * The bucket's checksums don't find bytes that were corrupt before their upload. As on disk, such a record is
   * skipped.
   */
  #isIntact(bytes: Uint8Array): boolean {
    const view = viewOf(bytes);
    if (readRecord(bytes, view, 0, bytes.length, Verify.BODY_CRC, this.#record) === RecordOutcome.RECORD) return true;
    const position = peekI64(view, PHYSICAL_OFFSET_AT);
    this.#deps.findings.raise({
      id: 'backup-damaged',
      subject: `record ${position}`,
      severity: 'warning',
      text:
        `The record at offset ${position} of the CommitLog was already corrupt when it ` +
        'was uploaded to the bucket, so consumers skip that message.',
      advice: 'The message cannot be recovered from the backup. "gantry backup verify" names all such records.',
      forMs: CORRUPT_FINDING_MS,
    });
    return false;
  }

  /** Only the writer keeps a list of damage, because no other broker could repair a section or take it off the list. */
  #noteDamage(damage: BucketDamage): void {
    if (this.#deps.uploader.isWriter) this.#repair.note(damage);
  }

  #refuseIfUndeleted(catalog: Catalog, topic: string): void {
    if (!this.#view.isUndeleted(catalog, topic)) return;
    throw new GantryError('BUCKET', `the index in ${this.#deps.bucket.url} still has the topic ${topic} as deleted`);
  }

  #refuseIfLacksKept(catalog: Catalog): void {
    const copy = this.#view.awaitedKept(catalog);
    if (copy !== undefined)
      throw new GantryError('BUCKET', `this broker has not fetched the kept file ${copy.name} yet`);
  }

  #refuseIfBehind(catalog: Catalog): void {
    if (!this.#view.isBehind(catalog)) return;
    const range = `${catalog.log.to} to ${this.#deps.store.watermarks.minimum}`;
    throw new GantryError('BUCKET', `the master has not indexed the log from ${range} in ${this.#deps.bucket.url} yet`);
  }

  /** Runs a read with a valid catalog, and turns its failure into a finding. Without a catalog it returns `nothing`. */
  async #reading<T>(place: string, nothing: T, read: (catalog: Catalog) => Promise<T>): Promise<T> {
    const { bucket, clock, findings } = this.#deps;
    const failed = this.#failedAtMs;
    for (const [other, atMs] of failed) if (clock.monotonic() - atMs >= READ_FINDING_MS) failed.delete(other);
    let catalog: Catalog | undefined;
    try {
      catalog = await this.#view.forReading();
      if (catalog === undefined) return nothing;
      const result = await read(catalog);
      await this.#view.confirmRead(catalog);
      if (failed.delete(place) && failed.size === 0) findings.clear('cold-read-failed');
      return result;
    } catch (error) {
      if (catalog !== undefined && this.#isOvertaken(catalog, error)) return await this.#reading(place, nothing, read);
      failed.set(place, clock.monotonic());
      if (error instanceof BucketDamage) this.#noteDamage(error);
      // The catalog may name sections that have expired since. A newer one tells the next try where the queue begins.
      if (this.#view.ageMs >= MIN_REFRESH_MS && !this.#upkeep.isStopped) this.refresh().catch(() => {});
      findings.raise({
        id: 'cold-read-failed',
        severity: 'error',
        text: `Old messages cannot be read from ${bucket.url}, and their consumers wait: ${errorText(error)}.`,
        advice: readAdvice(error),
        forMs: READ_FINDING_MS,
      });
      throw error;
    }
  }

  /** Tells whether a read with this catalog may have failed only because something has expired meanwhile. */
  #isOvertaken(catalog: Catalog, error: unknown): boolean {
    const newest = this.#knownCatalog;
    if (newest === undefined || newest === catalog) return false;
    return newest.log.from > catalog.log.from || (error instanceof BucketDamage && this.#repair.isObsolete(error.key));
  }

  #lookUps(log: BucketLog): LookUpDependencies {
    const { fileSize, start, end, gaps, writer } = log.manifest;
    return {
      ...this.#sections,
      fileSize,
      writer,
      onSearchCut: (text) => this.#warnings.warn('search', text),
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
    const log = await this.#deps.uploader.log();
    if (log === undefined) throw new GantryError('BUCKET', `${this.#deps.bucket.url} has no manifest any more`);
    if (log.manifest.end < end) await log.refresh();
    return log;
  }

  /** Returns the reader of the log, provided that it has [from, to). */
  async #logWith(from: number, to: number): Promise<BucketLog> {
    const log = await this.#logUpTo(to);
    // `log.read` would throw REMOVED, which makes the store's readers skip the messages or retry immediately. They must
    // wait for a newer catalog instead, so the error gets another code.
    if (!log.has(from, to)) {
      throw new GantryError('BUCKET', `${log.bucket.url} no longer has the log from ${from} to ${to}`);
    }
    return log;
  }
}

function readAdvice(error: unknown): string {
  if (error instanceof BucketDamage) {
    return (
      'If the lost object is an index, the master rebuilds it. ' +
      'Restore any other object from another backup, or let the groups skip its messages with ' +
      '"gantry reset".'
    );
  }
  if (!(error instanceof MissingBackup)) {
    return 'The consumers continue when the bucket answers again. "gantry backup status" shows details.';
  }
  return (
    'Check gantryBucket and its mount. To abandon the old messages instead, point ' +
    "the master's gantryBucket at an empty prefix, and set gantryBucketTakeOver to " +
    'the number that "gantry doctor" then names.'
  );
}
