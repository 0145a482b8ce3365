// One epoch of writing to a bucket. A round is:
//
//   copy the tables ─► upload the log up to there ─► sync the local log ─► store the manifest ─► look for a successor
//
// Pieces that are full go up between the rounds too. A round in which nothing has changed makes no request.

import { GantryError } from '../../common/index.ts';
import { encodeDocument, LogIndex, type Manifest, manifestKey, saveStoreNote } from '../format/index.ts';
import { CompactedCopier } from './compacted-copier.ts';
import { LogDraft } from './log-draft.ts';
import type { UploadDependencies } from './source.ts';
import { Sweeper } from './sweeper.ts';
import { type PackedTable, TableDraft } from './table-draft.ts';
import { type Inheritance, latestWriter } from './take-over.ts';

const FULL_EVERY_MS = 600_000;
/** A round waits this often, and each time this long, for the replicas to confirm the log that its tables describe. */
const CONFIRM_LOOKS = 10;
const CONFIRM_LOOK_MS = 20;

/** Another master has claimed a later epoch, or this writer's claim is gone. */
export class Deposed extends GantryError {
  constructor(reason: string) {
    super('BUCKET', reason);
  }
}

export class Writer {
  readonly id: string;
  readonly log: LogDraft;
  readonly sweeper: Sweeper;
  readonly compacted: CompactedCopier;
  /** The newest manifest that counts: every later writer will see it. */
  manifest: Manifest | undefined;
  readonly #deps: UploadDependencies;
  readonly #inherited: Inheritance;
  readonly #tables: TableDraft;
  readonly #check: () => void;
  #sequence = 0;
  #fullAtMs = Number.NEGATIVE_INFINITY;
  /** A manifest may be in the bucket that does not count, because its PUT or the listing after it has failed. */
  #isInDoubt = false;
  #expiredMs: number | undefined;

  /** `check` throws once this writer must leave the broker alone. */
  constructor(deps: UploadDependencies, inherited: Inheritance, check: () => void) {
    this.id = inherited.writer;
    this.log = new LogDraft(deps, this.id, inherited, check);
    this.sweeper = new Sweeper(deps, check);
    this.compacted = new CompactedCopier(deps, this.id, inherited.compacted, check);
    this.#deps = deps;
    this.#inherited = inherited;
    this.#tables = new TableDraft(deps, inherited.progress, check);
    this.#check = check;
    this.#expiredMs = inherited.expiredMs;
  }

  /** Returns false if the cut has taken bytes that this writer has read. It can't go on then. */
  survivesCut(offset: number): boolean {
    this.#tables.logCut();
    return offset >= this.log.readTo;
  }

  /**
   * Brings the bucket up to date, and lets its log begin at `expireBelow`. Once `goesOn` is false, the round ends with
   * the pieces that it has. Returns a time up to which the bucket has everything.
   * @throws Deposed, BucketError, and errors of the local disk.
   */
  async round(expireBelow: number, goesOn: () => boolean): Promise<number> {
    const { clock, store } = this.#deps;
    const { log } = this;
    await this.#tables.copy();
    for (let look = 0; look < CONFIRM_LOOKS && store.watermarks.confirmed < this.#tables.logEnd; look++) {
      await new Promise<void>((resolve) => clock.after(CONFIRM_LOOK_MS, resolve));
    }
    this.#check();
    await log.uploadTo(this.#tables.logEnd, goesOn);
    await this.#expire(expireBelow);
    const tables = this.#tables.choose(log.end);
    const last = this.manifest;
    const isSame =
      last?.start === log.start &&
      last.end === log.end &&
      last.term === this.#deps.term() &&
      last.compacted === this.compacted.copy;
    if (!isSame || this.#isInDoubt || !this.#tables.isStored(tables)) await this.#publish(tables);
    return this.#tables.progress.timeMs;
  }

  async #expire(wanted: number): Promise<void> {
    const { bucket, store } = this.#deps;
    const { log } = this;
    // A log that begins late, or has a gap, needs a copy of the compaction logs too.
    const needed = Math.max(Math.min(wanted, log.end), log.start, log.gaps.at(-1)?.[1] ?? 0);
    const below = Math.min(wanted, log.end, this.compacted.allow(needed, log.end));
    const start = below - (below % store.config.mappedFileSizeCommitLog);
    if (start <= log.start) return;
    // The tables for times before the last expired message go too. A filler has no time, so the whole file is looked at.
    let expiredMs = this.#expiredMs ?? 0;
    const lastFile = Math.max(log.start, start - store.config.mappedFileSizeCommitLog);
    for await (const { newestMs } of new LogIndex(bucket).pieces(log.log, lastFile, start)) {
      expiredMs = Math.max(expiredMs, newestMs);
    }
    this.#expiredMs = expiredMs;
    log.expireBelow(start);
  }

  async #publish(tables: readonly PackedTable[]): Promise<void> {
    const { bucket, clock, config, fs, store } = this.#deps;
    const { log } = this;
    await log.fold();
    this.#check();
    // A power cut must take nothing from the local log that a manifest names, or the two would part.
    if (store.watermarks.flushed < log.end) await store.flushLog();
    this.#check();
    const isFull = clock.monotonic() - this.#fullAtMs >= FULL_EVERY_MS;
    const name = { writer: this.id, sequence: this.#sequence++, timeMs: clock.now(), isFull };
    const key = manifestKey(name);
    const layout = this.#tables.layOut(tables, key, isFull);
    const { storeId, parent, forks } = this.#inherited;
    const { progress } = this.#tables;
    const manifest: Manifest = {
      ...name,
      storeId,
      cluster: config.brokerClusterName,
      brokerName: config.brokerName,
      term: this.#deps.term(),
      parent,
      fileSize: store.config.mappedFileSizeCommitLog,
      entriesFrom: this.#deps.entriesFrom,
      settings: this.#deps.settings,
      start: log.start,
      end: log.end,
      gaps: log.gaps,
      forks,
      log: log.log,
      tables: layout.refs,
      progressAt: progress.logEnd,
      completeMs: progress.timeMs,
      expiredMs: this.#expiredMs,
      compacted: this.compacted.copy,
    };
    this.#isInDoubt = true;
    await bucket.put(key, [encodeDocument(manifest), ...layout.parts]);
    const latest = (await latestWriter(bucket, this.id)) ?? '';
    if (latest > this.id) throw new Deposed(`the writer ${latest} has taken over`);
    if (latest < this.id) {
      // If the prefix was emptied, this manifest names pieces that are gone, and nobody may go on from it.
      await bucket.delete(key);
      throw new Deposed('somebody has removed objects of the backup');
    }
    this.#check();
    if (this.manifest === undefined) saveStoreNote(fs, store.config.storePathRootDir, { ...manifest, url: bucket.url });
    this.#isInDoubt = false;
    this.manifest = manifest;
    if (isFull) this.#fullAtMs = clock.monotonic();
    layout.stored();
    this.sweeper.noteReplaced(log.takeReplaced(), manifest);
  }
}
