// The cold tier's work in the background. Every broker loads the catalog from time to time. The master that writes the
// backup also indexes finished files, lets old ones expire, and removes the objects that are no longer needed.
//
// Each step changes a pending copy of the catalog, and takes effect when that pending catalog is saved. An object is
// stored before a catalog names it, and is removed only after a newer catalog no longer does. So a stop at any point
// leaves at most some unused objects, which are removed later.
//
// Indexing uses spare time until 16 GiB wait for it, or half of the log's space. After that it takes up to half of the
// broker's time.

import {
  type BaseDependencies,
  errorText,
  type FailStop,
  type Findings,
  HOUR_MS,
  nextTurn,
  type Random,
  reportBroken,
  SharedRun,
  spareTime,
  type Timer,
} from '../common/index.ts';
import type { MessageStore, QueueMove } from '../store/index.ts';
import { overlaps, SpareBuffers } from '../store/index.ts';
import type { Uploader } from './backup/index.ts';
import type { BackupRepair } from './backup-repair.ts';
import {
  type Catalog,
  type ForkDependencies,
  followFork,
  forkIn,
  type IndexerDependencies,
  indexNextFile,
  rebuildSection,
  type SectionDependencies,
  sectionKeys,
} from './cold/index.ts';
import { type ColdView, MissingBackup } from './cold-view.ts';
import { BucketDamage, type BucketLog, epochOf, type Manifest } from './format/index.ts';
import { HeldExpiry, type HeldExpiryDependencies } from './held-expiry.ts';
import { KeptFetch } from './kept-fetch.ts';
import {
  type ExpiryDependencies,
  expire,
  expiredLog,
  keptMs,
  nextExpired,
  nextKept,
  Repacker,
  reportShortened,
  sweep,
} from './repack/index.ts';
import { MIN_COSTLY_BYTES, RetryPause } from './retry-pause.ts';
import type { Bucket } from './target/index.ts';

/** A broker that does not write the catalog asks this often for a newer one. */
const REFRESH_MS = 60_000;
/** `gantry restore --recent` must fetch all of the log that has no index, so no more than this may wait for one. */
const MAX_UNINDEXED_BYTES = 16 * 1024 ** 3;

type Work = 'load' | 'index' | 'sweep' | 'expire';

export interface ColdUpkeepDependencies extends BaseDependencies, Pick<HeldExpiryDependencies, 'replicasHaveKept'> {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly bucket: Bucket;
  readonly store: MessageStore;
  readonly uploader: Pick<Uploader, 'manifest' | 'isWriter' | 'expireBelow' | 'storeFullManifest' | 'storeKept'>;
  readonly repair: BackupRepair;
  readonly random: Random;
  readonly view: ColdView;
  readonly sections: SectionDependencies;
  isMaster(): boolean;
  /** Returns the reader of the log in the bucket. It rejects if the bucket has no manifest. */
  log(): Promise<BucketLog>;
  /** Returns how long the bucket keeps a topic, or undefined if the topic has no retention time of its own. */
  keepMs(topic: string): number | undefined;
}

export class ColdUpkeep {
  readonly #deps: ColdUpkeepDependencies;
  readonly #buffers = new SpareBuffers();
  readonly #held: HeldExpiry;
  readonly #keptFetch: KeptFetch;
  readonly #retry: RetryPause;
  /**
   * This broker's id as the backup's writer, at the time when it last loaded the catalog. If the id has changed since,
   * the broker must load the catalog again before a change, because another master may have been the writer in between.
   */
  #seenBy: string | undefined;
  /** A random part of the names of new sections, so that no attempt overwrites the objects of another. */
  #token: string;
  /** How many bytes had been read from the bucket when the last step began. */
  #bytesReadBefore = Infinity;
  /** Where the backup's log ended when the last round of upkeep failed. It is 0 after a success. */
  #failedAtEnd = 0;
  /** The kind of work whose failure the finding reports. */
  #failedWork: Work | undefined;
  readonly #checking = new SharedRun();
  #timers: Timer[] = [];
  #isStopped = false;

  constructor(deps: ColdUpkeepDependencies) {
    this.#deps = deps;
    this.#held = new HeldExpiry(deps);
    this.#keptFetch = new KeptFetch({ ...deps, isStopped: () => this.#isStopped });
    this.#retry = new RetryPause(deps.clock);
    this.#token = this.#newToken();
  }

  start(): void {
    const { clock, store } = this.#deps;
    // A broker that is not the writer only loads the catalog, which its readers and its retention must not wait for.
    const check = (): void => void ((this.#retry.isOver || !this.#deps.uploader.isWriter) && this.check());
    this.#timers = [clock.after(0, check), clock.every(store.config.cleanResourceInterval, check)];
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Does what is due, or joins the work that is under way. It never rejects: a failure becomes a finding. */
  check(): Promise<void> {
    return this.#checking.run(() => this.#work().catch((error: unknown) => this.#failed(error)));
  }

  async #work(): Promise<void> {
    const { repair, uploader, view } = this.#deps;
    if (!uploader.isWriter) repair.forget();
    const isDue = uploader.isWriter ? this.#seenBy !== uploader.manifest?.writer : view.ageMs >= REFRESH_MS;
    if (isDue || typeof view.catalog === 'string') {
      const writer = uploader.manifest?.writer;
      // A refresh that began before this broker became the writer may have missed its predecessor's last catalog.
      await this.#attempt('load', view.refreshAgain());
      this.#seenBy = writer;
      // Another master may have dropped sections after a fork. Their numbers are used again, but not their names.
      this.#token = this.#newToken();
    }
    void this.#keptFetch.check();
    while (this.#seenBy !== undefined && this.#seenBy === uploader.manifest?.writer && (await this.#step()));
    this.#succeeded();
  }

  #succeeded(): void {
    this.#failedAtEnd = 0;
    this.#failedWork = undefined;
    this.#retry.succeeded();
    this.#deps.findings.clear('cold-tier-failing');
  }

  /**
   * Ends the finding as soon as the work that failed succeeds, since a round of upkeep with a long backlog may take
   * hours.
   */
  async #attempt<T>(work: Work, running: Promise<T>): Promise<T> {
    const result = await running.catch((error: unknown) => {
      this.#failedWork = work;
      throw error;
    });
    if (this.#failedWork !== work) return result;
    this.#failedWork = undefined;
    this.#deps.findings.clear('cold-tier-failing');
    return result;
  }

  /** Does one thing that is due. Returns false if there was none. */
  async #step(): Promise<boolean> {
    const { bucket, clock, repair, store, uploader, view } = this.#deps;
    const catalog = view.catalog;
    const manifest = uploader.manifest;
    if (typeof catalog === 'string' || manifest === undefined) return false;
    const deletedBelow = (topic: string): number => store.deletedBelow(topic);
    this.#bytesReadBefore = bucket.counts.bytesRead;
    const fork = forkIn(catalog, manifest);
    // The catalog of an earlier version does not say whether a restore has undone one of its deletions.
    const isRestored = catalog.epoch < (manifest.restored?.epoch ?? 0) && store.watermarks.minimum <= catalog.log.from;
    if (!catalog.listsDeletions && isRestored) {
      return await this.#followFork(catalog, manifest, Math.min(fork ?? Infinity, catalog.log.from));
    }
    if (fork !== undefined) return await this.#followFork(catalog, manifest, fork);
    const undeleted = [...catalog.deleted.keys()].filter((topic) => view.isUndeleted(catalog, topic));
    if (undeleted.length > 0) return await this.#undelete(catalog, manifest, undeleted);
    const saveCatalog = (): Promise<true> => this.#change(catalog, async () => {});
    if (await repair.repairDue({ saveCatalog, rebuild: (key) => this.#rebuild(catalog, key) })) return true;
    const hasNewFile = manifest.end >= catalog.log.to + manifest.fileSize;
    const isUrgent = hasNewFile ? this.#urgencyOf(catalog, manifest) : undefined;
    // Files that were already waiting when the last round failed are indexed first. A sweep or an expiry that keeps
    // failing must not keep the disk full.
    const isOverdue = catalog.log.to + manifest.fileSize <= this.#failedAtEnd;
    if (isUrgent !== undefined && (isUrgent() || isOverdue)) {
      return await this.#attempt('index', this.#indexNext(catalog, isUrgent));
    }
    if (catalog.sweeps.length > 0) return await this.#attempt('sweep', this.#sweep(catalog, manifest));
    const isDeleted = (topic: string): boolean =>
      catalog.queuesOf(topic).some(({ last }) => last < deletedBelow(topic));
    const isOver = [...catalog.deleted.values()].some(
      ({ packed }) => packed !== undefined && packed.untilMs <= clock.now(),
    );
    // Every change prunes the deleted topics, so an empty change is enough to free their repacked sections.
    if (isOver || [...catalog.packs.keys()].some(isDeleted)) return await this.#change(catalog, async () => {});
    if (await this.#followRetention(catalog)) return true;
    // Expiry goes before indexing that is not urgent, because a busy broker always has another file to index.
    if (await this.#attempt('expire', this.#expireNext(catalog, manifest))) return true;
    if (isUrgent === undefined) return false;
    await this.#attempt('index', this.#indexNext(catalog, isUrgent));
    // On a busy broker a round of upkeep never ends, but every kind of step has now succeeded.
    this.#succeeded();
    return true;
  }

  async #sweep(catalog: Catalog, manifest: Manifest): Promise<true> {
    const { bucket, uploader } = this.#deps;
    if (manifest.start < catalog.log.from) await uploader.expireBelow(catalog.log.from);
    await sweep(bucket, catalog, this.#pause);
    return await this.#change(catalog, async (pending) => void pending.sweeps.splice(0));
  }

  /**
   * Truncates the pending catalog at the start of a file. Its sections' numbers are used again, so they get a new
   * token.
   */
  #truncate(pending: Catalog, manifest: Manifest, file: number): Promise<void> {
    const { bucket, sections, store } = this.#deps;
    this.#token = this.#newToken();
    const deps: ForkDependencies = {
      ...sections,
      deletedBelow: (topic) => store.deletedBelow(topic),
      repack: async (topic, section, below) => {
        const repacker = new Repacker({ bucket, token: this.#token, pause: this.#pause }, pending, [topic]);
        await repacker.add(section, below);
        await repacker.finish();
      },
    };
    return followFork(deps, pending, manifest, file);
  }

  async #followFork(catalog: Catalog, manifest: Manifest, file: number): Promise<true> {
    const { bucket, logger } = this.#deps;
    await this.#change(catalog, (pending) => this.#truncate(pending, manifest, file));
    const topics = [...catalog.packs].flatMap(([topic, { to }]) => (to > file ? [topic] : []));
    if (topics.length > 0) {
      logger.warn(
        `this master's log replaces the one in ${bucket.url} from the file at ${file} on. Of the repacked messages ` +
          `from there on, only those that belong to this log remain. Topics: ${topics.join(', ')}`,
      );
    }
    return true;
  }

  /** No section knows where the records of these topics are, so the whole log is indexed again. */
  async #undelete(catalog: Catalog, manifest: Manifest, topics: readonly string[]): Promise<true> {
    const { bucket, logger } = this.#deps;
    await this.#change(catalog, async (pending) => {
      await this.#truncate(pending, manifest, pending.log.from);
      for (const topic of topics) pending.undelete(topic);
    });
    logger.warn(`this store has ${topics.join(', ')} from before their deletion, so ${bucket.url} is indexed again`);
    for (const topic of topics) {
      const { logFrom = catalog.log.from } = catalog.deleted.get(topic)?.packed ?? {};
      if (logFrom < catalog.log.from) {
        logger.warn(
          `${topic} lacks its messages from ${logFrom} to ${catalog.log.from}, which expired while it was deleted`,
        );
      }
    }
    return true;
  }

  /** Returns false for the section of a repacked topic. */
  async #rebuild(catalog: Catalog, key: string): Promise<boolean> {
    const { bucket, logger, sections } = this.#deps;
    const place = sectionKeys(catalog.log).indexOf(key);
    if (place < 0) return false;
    this.#token = this.#newToken();
    const deps = await this.#indexerDependencies(() => true);
    const deletedBelow = (topic: string): number =>
      Math.max(deps.deletedBelow(topic), catalog.deleted.get(topic)?.at ?? 0);
    await this.#change(catalog, (pending) =>
      rebuildSection({ ...sections, ...deps, deletedBelow }, pending, pending.log.first + place),
    );
    logger.warn(`${key} in ${bucket.url} was lost or corrupt, and has been rebuilt from the log`);
    return true;
  }

  /** Saves the retention times if they have changed, or a grace period has ended. */
  async #followRetention(catalog: Catalog): Promise<boolean> {
    const { clock, keepMs, findings, store } = this.#deps;
    const { cleanResourceInterval, gantryRetentionGraceHours, gantryBucketReservedHours } = store.config;
    const graceMs = gantryRetentionGraceHours * HOUR_MS;
    const reservedMs = gantryBucketReservedHours * HOUR_MS;
    // Before the first section there is nothing to expire.
    const kept =
      catalog.log.end === 0 ? undefined : nextKept(catalog, { nowMs: clock.now(), graceMs, reservedMs, keepMs });
    if (kept !== undefined)
      return await this.#change(catalog, async (pending) => void Object.assign(pending, { kept }));
    reportShortened(findings, catalog, graceMs, REFRESH_MS + cleanResourceInterval);
    return false;
  }

  /**
   * Returns a function that tells whether the next file must be indexed at full speed. A file needs its index only to
   * leave the disk, so indexing normally gives way to the sends. It becomes urgent when the log without an index takes
   * half of the space that the log may have, or when a file has left the disk without its index.
   */
  #urgencyOf(catalog: Catalog, { fileSize }: Manifest): () => boolean {
    const { store, view } = this.#deps;
    const urgentAt = catalog.log.to + fileSize + Math.min(MAX_UNINDEXED_BYTES, store.retention.capacityBytes() / 2);
    return () => store.watermarks.wrote >= urgentAt || view.isBehind(catalog);
  }

  async #indexNext(catalog: Catalog, isUrgent: () => boolean): Promise<true> {
    const deps = await this.#indexerDependencies(isUrgent);
    return await this.#change(catalog, (pending) => {
      // The queues of a topic that was created again would replace the deleted ones without a trace.
      this.#prune(pending);
      return indexNextFile(deps, pending);
    });
  }

  async #indexerDependencies(isUrgent: () => boolean): Promise<IndexerDependencies> {
    const { clock, logger, repair, store } = this.#deps;
    const share = spareTime(clock, isUrgent);
    return {
      repair: ({ key }) => repair.repairLog(key),
      logger,
      log: await this.#deps.log(),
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
  }

  async #expireNext(catalog: Catalog, { fileSize, restored }: Manifest): Promise<boolean> {
    const { bucket, clock, logger, store, view } = this.#deps;
    // This broker's store was restored, and that may turn out to be only a rehearsal. The original broker then still
    // needs the topics that were deleted here, and the files of the timed messages that were delivered here.
    if (clock.now() < (restored?.atMs ?? -Infinity) + store.config.gantryRetentionGraceHours * HOUR_MS) return false;
    const deps: ExpiryDependencies = {
      ...this.#deps.sections,
      token: this.#token,
      pause: this.#pause,
      nowMs: clock.now(),
      fileSize,
      localMinimum: store.watermarks.minimum,
      reservedMs: keptMs(catalog),
      keepMs: (topic) => keptMs(catalog, topic),
    };
    const expired = await nextExpired(deps, catalog);
    if (expired === undefined) return false;
    const { topic, removal } = expired;
    const what = `${topic ?? 'the log'} from ${removal.start} to ${removal.end} in ${bucket.url}`;
    // The offsets of a deleted topic would be taken for those of a new topic with its name. Every change prunes it.
    const isDeleted = ({ queueId, topic: name }: QueueMove): boolean =>
      catalog.find(name, queueId)!.last < store.deletedBelow(name);
    if (removal.moves.some(isDeleted)) return await this.#change(catalog, async () => {});
    // A move replaces the kept file of its range, and a fetch that ends later would undo that.
    if (topic === undefined && view.unfetched.some((copy) => overlaps(copy, removal))) return false;
    const release =
      topic === undefined
        ? await this.#held.release(
            removal,
            what,
            () => expiredLog(deps, catalog, expired),
            () => this.#requireWriter(),
          )
        : { lost: removal.moves, isValid: () => true };
    if (release === undefined) return false;
    await this.#change(catalog, (pending) => expire(deps, pending, expired), release.isValid);
    store.retention.announce({ ...removal, moves: release.lost, what });
    logger.info(`${what} has expired${expired.kept.length > 0 ? ', except for the topics that are kept longer' : ''}`);
    return true;
  }

  /** Lets `change` work on a pending copy of the catalog, and saves that pending catalog if it `isValid` then. */
  async #change(
    catalog: Catalog,
    change: (pending: Catalog) => Promise<void>,
    isValid = (): boolean => true,
  ): Promise<true> {
    const { uploader, view } = this.#deps;
    const pending = catalog.copy();
    await change(pending);
    await this.#pause();
    if (!isValid()) throw new Ended();
    this.#prune(pending);
    pending.epoch = epochOf(uploader.manifest!.writer);
    await view.save(pending);
    return true;
  }

  #prune(pending: Catalog): void {
    const { clock, store } = this.#deps;
    pending.prune((topic) => store.deletedBelow(topic), clock.now(), keptMs(pending));
  }

  /** Gives other work a turn, and ends this work if the broker has stopped or is no longer the writer. */
  readonly #pause = async (): Promise<void> => {
    await nextTurn(this.#deps.clock);
    this.#requireWriter();
  };

  #requireWriter(): void {
    const { uploader } = this.#deps;
    if (this.#isStopped || !uploader.isWriter || uploader.manifest?.writer !== this.#seenBy) throw new Ended();
  }

  #failed(error: unknown): void {
    const { bucket, findings, failStop, repair, uploader } = this.#deps;
    // A PUT that was reported as failed may still take effect. So the catalog is loaded again before the next change,
    // and new sections get other names.
    this.#seenBy = undefined;
    this.#token = this.#newToken();
    // The view or the uploader reports a missing backup.
    if (this.#isStopped || error instanceof Ended || error instanceof MissingBackup || reportBroken(failStop, error)) {
      return;
    }
    this.#failedAtEnd = uploader.manifest?.end ?? 0;
    if (error instanceof BucketDamage) repair.note(error);
    if (bucket.counts.bytesRead - this.#bytesReadBefore >= MIN_COSTLY_BYTES) this.#retry.failed();
    this.#bytesReadBefore = Infinity;
    findings.raise({
      id: 'cold-tier-failing',
      severity: 'warning',
      text:
        `Indexing or expiry of the tiered storage in ${bucket.url} is failing, so old files are ` +
        `not deleted from the disk or from the bucket: ${errorText(error)}.`,
      advice: 'The broker keeps trying. "gantry backup verify" checks the bucket.',
    });
  }

  #newToken(): string {
    return String(this.#deps.random.int(1e9)).padStart(9, '0');
  }
}

/** Ends the background work without a finding: the broker has stopped, is no longer the writer, or must think again. */
class Ended extends Error {}
