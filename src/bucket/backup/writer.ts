// Writes to a bucket during one epoch. It works in rounds:
//
//   copy the tables ─► upload the log up to there ─► sync the local log ─► store the manifest ─► check for a successor
//
// A manifest is "committed" once it is stored and the check after it has found no successor. Every later writer is then
// sure to see it. Full log objects are uploaded between the rounds too. A round in which nothing has changed only
// checks for a successor.
//
// It uploads confirmed bytes only, and names them in a manifest only once they are synced on its own disk. So a power
// failure takes nothing from its log that the bucket has. It also checks for a successor before it stores a catalog of
// the cold tier. If the listing lacks its own epoch marker, somebody has emptied the prefix: it takes that manifest
// back, warns, and begins again as a new writer (take-over.ts).

import { GantryError, pause } from '../../common/index.ts';
import {
  encodeManifest,
  LogIndex,
  type Manifest,
  manifestKey,
  needsKept,
  saveStoreNote,
  wholeFrom,
} from '../format/index.ts';
import { CompactedCopier } from './compacted-copier.ts';
import { answer, type EpochMarkers, readEpochMarkers } from './epoch-markers.ts';
import { KeptCopier } from './kept-copier.ts';
import type { KeptInventory } from './kept-inventory.ts';
import { PendingLog } from './pending-log.ts';
import { type PackedTable, PendingTables } from './pending-tables.ts';
import type { UploadDependencies } from './source.ts';
import { Sweeper } from './sweeper.ts';
import type { Inheritance } from './take-over.ts';

const FULL_EVERY_MS = 600_000;
/** A round waits at most this many times for the replicas to confirm the log that its tables describe. */
const CONFIRM_POLLS = 10;
const CONFIRM_POLL_MS = 20;

/** Another master has taken a later epoch, or this writer's epoch marker is gone. */
export class Fenced extends GantryError {
  constructor(reason: string) {
    super('BUCKET', reason);
  }
}

export class Writer {
  readonly id: string;
  readonly log: PendingLog;
  readonly sweeper: Sweeper;
  readonly compacted: CompactedCopier;
  readonly kept: KeptCopier;
  /** The newest committed manifest. */
  manifest: Manifest | undefined;
  readonly #deps: UploadDependencies;
  readonly #inherited: Inheritance;
  readonly #tables: PendingTables;
  readonly #check: () => void;
  #sequence = 0;
  #fullAtMs = Number.NEGATIVE_INFINITY;
  /** The last manifest may be stored without being committed, because its PUT or the check after it has failed. */
  #isInDoubt = false;
  #expiredMs: number | undefined;

  /** `check` throws once the broker is no longer master. */
  constructor(deps: UploadDependencies, inherited: Inheritance, inventory: KeptInventory, check: () => void) {
    this.id = inherited.writer;
    this.log = new PendingLog(deps, this.id, inherited, check);
    this.kept = new KeptCopier(deps, inventory, inherited, check);
    const usesKept = (folder: string): boolean =>
      this.kept.uses(folder) || this.manifest?.kept?.copies.some((copy) => copy.folder === folder) === true;
    this.sweeper = new Sweeper(deps, usesKept, check);
    this.compacted = new CompactedCopier(deps, this.id, inherited.compacted, check);
    this.#deps = deps;
    this.#inherited = inherited;
    this.#tables = new PendingTables(deps, inherited.progress, check);
    this.#check = check;
    this.#expiredMs = inherited.expiredMs;
  }

  /**
   * Notes that the local log was truncated. Returns false if this writer had read beyond `offset`, and so can't
   * continue.
   */
  survivesCut(offset: number): boolean {
    this.#tables.logTruncated();
    return offset >= this.log.readTo;
  }

  /** Makes the next round store a manifest that depends on no earlier one. */
  distrustManifests(): void {
    this.#isInDoubt = true;
    this.#fullAtMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Brings the bucket up to date, and drops the files of its log below `expireBelow`. Once `goesOn` returns false, the
   * round uploads no more log objects. Returns a time up to which the bucket has everything.
   * @throws Fenced, BucketError, and errors of the local disk.
   */
  async round(expireBelow: number, goesOn: () => boolean): Promise<number> {
    const { bucket, clock, config, store } = this.#deps;
    const { log } = this;
    this.kept.follow();
    await this.#tables.copy();
    for (let poll = 0; poll < CONFIRM_POLLS && store.watermarks.confirmed < this.#tables.logEnd; poll++) {
      await pause(clock, CONFIRM_POLL_MS);
    }
    this.#check();
    await log.uploadTo(this.#tables.logEnd, goesOn);
    await this.#expire(expireBelow);
    const tables = this.#tables.choose(log.end);
    this.kept.choose(wholeFrom(log), this.#tables.progress.timeMs);
    const last = this.manifest;
    const isSame =
      last?.start === log.start &&
      last.end === log.end &&
      last.term === this.#deps.term() &&
      last.maxLagMs === config.gantryBucketMaxLagMillis &&
      last.compacted === this.compacted.copy &&
      last.kept === this.kept.list;
    const hasNews = !isSame || this.#isInDoubt || !this.#tables.isStored(tables);
    const markers = hasNews ? await this.#publish(tables) : await this.requireLatest();
    this.#check();
    await answer(bucket, markers);
    return this.kept.list?.lacking.length ? 0 : this.#tables.progress.timeMs;
  }

  /**
   * Lists the epoch markers, and throws unless this writer's is the highest. `justStored` is the key of a manifest that
   * is removed again if the writer's own epoch marker is gone.
   * @throws Fenced, BucketError
   */
  async requireLatest(justStored?: string): Promise<EpochMarkers> {
    const { bucket } = this.#deps;
    const markers = await readEpochMarkers(bucket, this.id);
    const { latest = '' } = markers;
    if (latest > this.id) throw new Fenced(`the writer ${latest} has taken over`);
    if (latest >= this.id) return markers;
    // If the prefix was emptied, the manifest names log objects that are gone, and no later writer may continue from
    // it.
    if (justStored !== undefined) await bucket.delete(justStored);
    throw new Fenced('somebody has removed objects of the backup');
  }

  async #expire(wanted: number): Promise<void> {
    const { bucket, store } = this.#deps;
    const { log } = this;
    // A log that does not begin at 0, or has a gap, needs a copy of the compaction logs too.
    const needed = Math.max(Math.min(wanted, log.end), log.start, log.gaps.at(-1)?.[1] ?? 0);
    const below = Math.min(wanted, log.end, this.compacted.allow(needed, log.end));
    const start = below - (below % store.config.mappedFileSizeCommitLog);
    if (start <= log.start) return;
    // Manifests that are older than the last expired message are removed too, so that message's time is needed. The
    // last log object may hold only a filler, which has no time, so all log objects of the last file are considered.
    let expiredMs = this.#expiredMs ?? 0;
    const lastFile = Math.max(log.start, start - store.config.mappedFileSizeCommitLog);
    for await (const { newestMs } of new LogIndex(bucket).logObjects(log.log, lastFile, start)) {
      expiredMs = Math.max(expiredMs, newestMs);
    }
    this.#expiredMs = expiredMs;
    log.expireBelow(start);
  }

  async #publish(tables: readonly PackedTable[]): Promise<EpochMarkers> {
    const { bucket, clock, config, fs, store } = this.#deps;
    const { log } = this;
    await log.fold();
    this.#check();
    // Bytes that a manifest names must survive a power failure on this machine, or the local log and the bucket's would
    // diverge.
    if (store.watermarks.flushed < log.end) await store.flushLog();
    this.#check();
    const { progress } = this.#tables;
    // A reader of the first version could not fetch the tables that lie in a manifest of the second.
    const leavesKept =
      this.manifest !== undefined &&
      needsKept(this.manifest) &&
      !needsKept({ completeMs: progress.timeMs, kept: this.kept.list });
    const isFull = leavesKept || clock.monotonic() - this.#fullAtMs >= FULL_EVERY_MS;
    const name = { writer: this.id, sequence: this.#sequence++, timeMs: clock.now(), isFull };
    const key = manifestKey(name);
    const layout = this.#tables.layOut(tables, key, isFull);
    const { storeId, parent, restored, forks } = this.#inherited;
    const manifest: Manifest = {
      ...name,
      storeId,
      cluster: config.brokerClusterName,
      brokerName: config.brokerName,
      term: this.#deps.term(),
      elections: this.#deps.elections?.(),
      parent,
      restored,
      fileSize: store.config.mappedFileSizeCommitLog,
      entriesFrom: this.#deps.entriesFrom,
      settings: this.#deps.settings(),
      start: log.start,
      end: log.end,
      gaps: log.gaps,
      forks,
      log: log.log,
      tables: layout.refs,
      progressAt: progress.logEnd,
      completeMs: progress.timeMs,
      maxLagMs: config.gantryBucketMaxLagMillis,
      expiredMs: this.#expiredMs,
      compacted: this.compacted.copy,
      kept: this.kept.list,
    };
    this.#isInDoubt = true;
    await bucket.put(key, [encodeManifest(manifest), ...layout.parts]);
    const markers = await this.requireLatest(key);
    this.#check();
    if (this.manifest === undefined) {
      saveStoreNote(fs, store.config.storePathRootDir, { storeId, writer: this.id, url: bucket.url });
    }
    this.#isInDoubt = false;
    this.manifest = manifest;
    if (isFull) this.#fullAtMs = clock.monotonic();
    layout.stored();
    this.sweeper.noteReplaced(log.takeReplaced(), manifest);
    return markers;
  }
}
