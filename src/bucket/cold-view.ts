// What this broker knows of the cold tier: the newest catalog that it has loaded or saved, and how far that catalog
// describes this store's log. The bucket may hold the log of another store, or messages that an election has dropped.

import { type Findings, GantryError, SharedRun } from '../common/index.ts';
import type { DiskDependencies } from '../io/index.ts';
import { type MessageStore, overlaps } from '../store/index.ts';
import { hasBytes } from '../store/log/history/index.ts';
import { compareLogs, divergenceOf, type UploadDependencies, type Uploader } from './backup/index.ts';
import { Catalog, forkIn } from './cold/index.ts';
import {
  type BucketLog,
  epochOf,
  firstForkAfter,
  type KeptCopy,
  type Manifest,
  readStoreNote,
} from './format/index.ts';
import type { Bucket } from './target/index.ts';

/** Readers that fail or wait make the broker load the catalog again, but not more often than this. */
export const MIN_REFRESH_MS = 1000;
/** These bytes of a record include its timestamps and its sender, which is enough to distinguish two logs. */
const COMPARED_BYTES = 64;

export interface ColdViewDependencies extends DiskDependencies, Pick<UploadDependencies, 'elections'> {
  readonly findings: Findings;
  readonly bucket: Bucket;
  readonly store: MessageStore;
  readonly uploader: Pick<Uploader, 'manifest' | 'isWriter' | 'inventory' | 'log' | 'requireLatest'>;
  isMaster(): boolean;
  /** Returns whether a manifest has this broker's cluster name and broker name. */
  isOfGroup(manifest: Manifest): boolean;
}

const NO_COPIES: readonly KeptCopy[] = [];
const ABSENT = { id: 'backup-failing', subject: 'slave' };

/** The bucket answers, but it is empty or holds the backup of another store. */
export class MissingBackup extends GantryError {}

export class ColdView {
  readonly #deps: ColdViewDependencies;
  #catalog: Catalog | 'unknown' | 'none' = 'unknown';
  /** The reader of the log at the last load. Its manifest is at least as new as the catalog. */
  #log: BucketLog | undefined;
  readonly #refreshing = new SharedRun();
  #refreshedAt = Number.NEGATIVE_INFINITY;
  /** The id of the backup whose bytes were found equal to this store's. */
  #provenId: string | undefined;
  /**
   * Up to this physical offset, the catalog is known to describe this store's log. Past it, the catalog may list
   * messages that an election has dropped. That ends when the new master has corrected it and it is loaded again.
   */
  #matchedTo = 0;
  /**
   * Counts how often the local log was truncated. A comparison of the two logs is worthless if a truncation happened
   * during it.
   */
  #truncations = 0;
  /** Where the local log began when the last load began. It is undefined if the log was truncated since. */
  #loadedAtMinimum: number | undefined;

  constructor(deps: ColdViewDependencies) {
    this.#deps = deps;
    deps.store.watchLog({
      truncated: (offset) => {
        this.#truncations++;
        this.#loadedAtMinimum = undefined;
        this.#matchedTo = Math.min(this.#matchedTo, offset);
      },
    });
  }

  /**
   * This is `unknown` until the bucket has shown a backup, and readers wait meanwhile, because the bucket may hold or
   * still get any message. It is `none` only if the bucket has the backup of another store, and this store has never
   * had a backup.
   */
  get catalog(): Catalog | 'unknown' | 'none' {
    return this.#catalog;
  }

  /** The milliseconds since the last load began. */
  get ageMs(): number {
    return this.#deps.clock.monotonic() - this.#refreshedAt;
  }

  /**
   * The physical offsets of this store's log that the bucket is known to have, with their index. `to` may lie below
   * `from`: what has expired in the bucket says nothing about the files of a log that parted from it earlier.
   */
  get logRange(): { from: number; to: number } | undefined {
    const catalog = this.#catalog;
    if (catalog === 'none') return undefined;
    if (catalog === 'unknown') return { from: 0, to: 0 };
    const { from, to } = catalog.log;
    if (!this.#deps.isMaster()) return { from, to: Math.min(to, this.#matchedTo) };
    // A master that is not the backup's writer can't know that the bucket has the same files. Its range ends at 0,
    // so that it also keeps its files below `from`. It may have to upload those when it takes the backup over.
    const manifest = this.#ownManifest(catalog);
    // The writer is about to discard an index that lacks a topic, and may have done so already if a PUT seemed to fail.
    const isValid =
      manifest !== undefined && ![...catalog.deleted.keys()].some((topic) => this.isUndeleted(catalog, topic));
    return { from, to: isValid ? (forkIn(catalog, manifest) ?? to) : 0 };
  }

  /**
   * Returns this broker's manifest if it is the backup's writer. A catalog of a later epoch shows that it no longer is,
   * even if the uploader has not noticed yet.
   */
  #ownManifest(catalog: Catalog): Manifest | undefined {
    const { isWriter, manifest } = this.#deps.uploader;
    return isWriter && manifest !== undefined && catalog.epoch <= epochOf(manifest.writer) ? manifest : undefined;
  }

  /**
   * Returns whether the local log begins past the catalog's end. That can happen on a new slave, or after a full disk
   * has forced files out.
   */
  isBehind(catalog: Catalog): boolean {
    return catalog.log.to < this.#deps.store.watermarks.minimum;
  }

  /** The kept files of this store's log that the backup has, and that the store has never had. */
  get unfetched(): readonly KeptCopy[] {
    const { store, uploader } = this.#deps;
    const catalog = this.#catalog;
    const kept = typeof catalog === 'string' ? undefined : (this.#ownManifest(catalog) ?? this.#log?.manifest)?.kept;
    const copies = kept === undefined ? NO_COPIES : uploader.inventory.neverHad(kept);
    if (copies.length === 0) return copies;
    return copies.filter(({ end }) => end <= Math.min(this.#matchedTo, store.watermarks.flushed));
  }

  /** Returns a kept file that readers must wait for: its range has expired, and the store has no form of it. */
  awaitedKept(catalog: Catalog): KeptCopy | undefined {
    const { unfetched } = this;
    if (unfetched.length === 0) return undefined;
    const { kept, watermarks } = this.#deps.store;
    return unfetched.find(
      (copy) =>
        copy.start < Math.min(catalog.log.from, watermarks.minimum) && !kept.all.some((own) => overlaps(own, copy)),
    );
  }

  /** Returns whether the catalog may be wrong about some of the log that has left this disk. */
  isInDoubt(catalog: Catalog): boolean {
    return this.#matchedTo < Math.min(catalog.log.to, this.#deps.store.watermarks.minimum);
  }

  /**
   * Returns whether the catalog has left out records of a topic that this store does not know as deleted. A store may
   * forget a deletion that lies before its log, so only later ones count.
   */
  isUndeleted(catalog: Catalog, topic: string): boolean {
    const { store } = this.#deps;
    const deletion = catalog.deleted.get(topic);
    return (
      deletion !== undefined && deletion.at > store.watermarks.minimum && store.deletedBelow(topic) <= deletion.last
    );
  }

  /**
   * Returns the catalog for a read, or undefined if the bucket has nothing of this store.
   * @throws GantryError BUCKET if the reader must wait.
   */
  async forReading(): Promise<Catalog | undefined> {
    const known = this.#catalog;
    if (known === 'unknown') await this.refresh();
    else if (known !== 'none' && this.isInDoubt(known)) await this.refreshIfDue();
    const catalog = this.#catalog;
    if (typeof catalog === 'string') return undefined;
    if (!this.isInDoubt(catalog)) return catalog;
    const { url } = this.#deps.bucket;
    throw new GantryError('BUCKET', `the index in ${url} may be that of another log from ${this.#matchedTo} on`);
  }

  /**
   * Call this after a read. The reader of the log moves to newer manifests by itself, so the read may have followed the
   * catalog into the bytes of another log.
   * @throws GantryError BUCKET if that is possible.
   */
  async confirmRead(catalog: Catalog): Promise<void> {
    const { bucket, store } = this.#deps;
    const log = await this.#deps.uploader.log();
    const fork = log && forkIn(catalog, log.manifest);
    if (fork !== undefined && fork < store.watermarks.minimum) {
      throw new GantryError('BUCKET', `a later master has replaced the log in ${bucket.url} from ${fork} on`);
    }
  }

  /** Stores the writer's pending catalog as the newest catalog, and uses it from then on. @throws as `Catalog.save` */
  async save(pending: Catalog): Promise<void> {
    const truncations = this.#truncations;
    await pending.save(this.#deps.bucket);
    this.#use(pending, pending.log.to, truncations);
  }

  /**
   * `matchedTo` was true when the log had been truncated `truncations` times. After a later truncation, it can't raise what is
   * known.
   */
  #use(catalog: Catalog, matchedTo: number, truncations: number): void {
    this.#catalog = catalog;
    this.#matchedTo = truncations === this.#truncations ? matchedTo : Math.min(matchedTo, this.#matchedTo);
  }

  /**
   * Loads the catalog for a reader that can't use the present catalog. Such readers retry, so they cause only one load
   * a second. A load is also due if the local log has changed its start, as a new slave's does with its first bytes.
   */
  async refreshIfDue(): Promise<void> {
    const isDue = this.ageMs >= MIN_REFRESH_MS || this.#loadedAtMinimum !== this.#deps.store.watermarks.minimum;
    await (isDue ? this.refresh() : this.#refreshing.current);
  }

  /** Loads the newest catalog, or joins the load that is under way. @throws GantryError BUCKET */
  refresh(): Promise<void> {
    return this.#refreshing.run(() => this.#load());
  }

  /** Like `refresh`, but it joins no load that began before this call, since that one may miss the newest catalog. */
  async refreshAgain(): Promise<void> {
    await this.#refreshing.current?.catch(() => {});
    await this.refresh();
  }

  async #load(): Promise<void> {
    const { bucket, clock, logger, findings, store } = this.#deps;
    this.#refreshedAt = clock.monotonic();
    this.#loadedAtMinimum = store.watermarks.minimum;
    const log = await this.#deps.uploader.log();
    if (log === undefined || !(await this.#isOurs(log))) return this.#lacksBackup(log?.manifest);
    findings.clear(ABSENT.id, ABSENT.subject);
    const known = typeof this.#catalog === 'string' ? undefined : this.#catalog;
    const found = await Catalog.load(bucket, known, ({ message }) => logger.warn(message));
    const { storeId, writer, start } = log.manifest;
    // A catalog that is left from an earlier backup under this prefix describes nothing that is there.
    const catalog =
      found?.storeId === storeId
        ? found
        : Object.assign(Catalog.empty(storeId, epochOf(writer), start), { number: found?.number ?? 0 });
    const truncations = this.#truncations;
    const matchedTo = await this.#match(catalog, log);
    this.#log = log;
    // This broker may have saved a newer catalog meanwhile.
    if (typeof this.#catalog !== 'string' && this.#catalog !== known) return;
    this.#use(catalog, matchedTo, truncations);
  }

  /**
   * A missing mount or a wrong prefix looks like an empty bucket, and so does a bucket that the master has yet to fill.
   * In each case the old messages may exist, and consumers must not skip them. `other` is the backup that is there
   * instead.
   * @throws MissingBackup if files have left the disk, and their readers must wait.
   */
  #lacksBackup(other: Manifest | undefined): void {
    const { bucket, elections, fs, isMaster, isOfGroup, findings, store } = this.#deps;
    const hasHadBackup = readStoreNote(fs, store.config.storePathRootDir) !== undefined;
    const lacksFiles = store.watermarks.minimum > 0;
    // After an election, the backup of the same group can differ in all bytes that this disk has.
    const mayBeOurs = other === undefined || (isOfGroup(other) && (elections?.().length ?? 0) > 0);
    this.#catalog = mayBeOurs || (hasHadBackup && lacksFiles) ? 'unknown' : 'none';
    const lack = `${bucket.url} ${hasHadBackup ? 'does not hold the backup that this store has had' : 'has no backup of this store yet'}`;
    // On a master, the uploader reports the cause.
    if (isMaster()) findings.withdraw(ABSENT.id, ABSENT.subject);
    else if (hasHadBackup || lacksFiles) {
      findings.raise({
        ...ABSENT,
        severity: 'warning',
        text:
          'If this slave became master, it could neither read old messages ' +
          `from the bucket nor continue the backup: ${lack}.`,
        advice:
          'Give the slave the same gantryBucket as its master. If the bucket is a ' +
          'directory, check that it is mounted on this machine.',
      });
    }
    if (lacksFiles && this.#catalog === 'unknown') throw new MissingBackup('BUCKET', lack);
  }

  /** Returns the physical offset up to which a catalog that was just loaded describes this store's log. */
  async #match(catalog: Catalog, log: BucketLog): Promise<number> {
    const { store } = this.#deps;
    const manifest = this.#ownManifest(catalog);
    if (manifest !== undefined) return forkIn(catalog, manifest) ?? catalog.log.to;
    await log.refresh();
    const end = forkIn(catalog, log.manifest) ?? catalog.log.to;
    const { minimum } = store.watermarks;
    // A slave's log may begin after a fork that its master has not published yet. If no elections show where the logs
    // diverge, only a record in both can extend what the slave knows.
    const divergence = divergenceOf(log.manifest, this.#deps) ?? (this.#deps.isMaster() ? Infinity : this.#matchedTo);
    const unprovenFrom = Math.min(this.#laterFork(log.manifest), divergence);
    if (end <= Math.min(minimum, unprovenFrom)) return end;
    // The files that have left the disk can't be compared. If the two logs have diverged within them, those files count
    // as equal to the bucket's only if a later record is in both logs. The same goes for files on the disk that lie
    // before the bucket's start: what has expired there may have been the log of a fenced master.
    const { sharedEnd, isProven } = await compareLogs(log, store);
    return Math.min(end, sharedEnd, isProven ? end : Math.min(minimum, unprovenFrom));
  }

  /** Returns the lowest fork since the writer that this store's note names, or Infinity if there is none. */
  #laterFork(manifest: Manifest): number {
    const { fs, store } = this.#deps;
    const note = manifest.forks.length === 0 ? undefined : readStoreNote(fs, store.config.storePathRootDir);
    return note?.storeId === manifest.storeId ? firstForkAfter(manifest, epochOf(note.writer)) : Infinity;
  }

  /** Returns whether the bucket has this store's log. If the two logs overlap, some of their bytes are compared. */
  async #isOurs(log: BucketLog): Promise<boolean> {
    const { store, uploader, isOfGroup } = this.#deps;
    if (uploader.manifest !== undefined || this.#provenId === log.manifest.storeId) return true;
    await log.refresh();
    if (!isOfGroup(log.manifest)) return false;
    const at = Math.max(store.watermarks.minimum, log.manifest.start);
    if (at + COMPARED_BYTES > store.watermarks.committed || !log.has(at, at + COMPARED_BYTES)) return true;
    let failure: unknown;
    const isEqual = await hasBytes(store, at, await log.read(at, at + COMPARED_BYTES)).catch((error: unknown) => {
      failure = error;
      return false;
    });
    // The local bytes may be damaged, so a later record that both logs have is proof too.
    if (!isEqual && !(await compareLogs(log, store)).isProven) {
      if (failure !== undefined) throw failure;
      return false;
    }
    this.#provenId = log.manifest.storeId;
    return true;
  }
}
