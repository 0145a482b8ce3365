// Shows the log as numbered entries (`MessageStore.ledger`), for a member of a DLedger group. Entries are sent exactly
// as they are stored in the log, without fillers. Any method may throw a GantryError if the disk fails.

import {
  errorText,
  type Findings,
  GantryError,
  promised,
  saveFailed,
  saveSucceeded,
  type Timer,
  viewOf,
} from '../../../common/index.ts';
import { makeDirectoryDurably } from '../../../io/index.ts';
import { ENTRY_HEAD_BYTES, type EntryHead, RecordView } from '../../../message/index.ts';
import { type LogParts, ReservedOffsets } from '../../derived/dispatch/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { LogFolders } from '../../log/disks/index.ts';
import { RawReader } from '../../read/index.ts';
import type { AckQueue, AdmissionControl, WritePipeline } from '../../write/pipeline/index.ts';
import type { MessageAppender } from '../../write/put/index.ts';
import type { Replication } from '../replica/index.ts';
import { checkEntry, checkPlace, type Entries, misplaced, wholeEntries } from './entry-checks.ts';
import type { EntryIndex } from './entry-index.ts';
import type { EntryWriter } from './entry-writer.ts';
import { LedgerCheckpoint, type LedgerCheckpointDependencies } from './ledger-checkpoint.ts';
import { ledgerFolderOf } from './ledger-folders.ts';
import { PlainLog } from './plain-log.ts';

const CHECKPOINT_MS = 3_000;

export interface LedgerDependencies extends LogParts, LedgerCheckpointDependencies {
  readonly findings: Findings;
  folders: LogFolders;
  appender: MessageAppender;
  acks: AckQueue;
  admission: AdmissionControl;
  pipeline: WritePipeline;
  writer: EntryWriter;
  replication: Replication;
}

export class Ledger {
  readonly folder: string;
  /** The last entry that a majority is known to have, or -1 if there is none. */
  committedIndex = -1;
  readonly #deps: LedgerDependencies;
  readonly #log: CommitLog;
  readonly #index: EntryIndex;
  readonly #checkpoint: LedgerCheckpoint;
  readonly #reader: RawReader;
  readonly #offsets: ReservedOffsets;
  readonly #record = new RecordView();
  /** The start of the log when `index.begin` was last adjusted to it. */
  #minimum = 0;
  readonly #plain: PlainLog;
  #isTruncating = false;
  #timer: Timer | undefined;

  constructor(deps: LedgerDependencies) {
    this.folder = ledgerFolderOf(deps.config);
    this.#plain = new PlainLog(deps.fs, this.folder, deps.log);
    this.#deps = deps;
    this.#log = deps.log;
    this.#index = deps.writer.index;
    this.#checkpoint = new LedgerCheckpoint(deps, this.#index);
    this.#reader = new RawReader(deps.log);
    this.#offsets = new ReservedOffsets(deps.queueStores);
  }

  /**
   * Recovers the index. If the entries continue a plain log, the last file of that log is first closed with a filler.
   */
  async open(): Promise<void> {
    const { fs, clock, logger, findings, folders, report } = this.#deps;
    makeDirectoryDurably(fs, `${this.folder}/index`);
    const log = this.#log;
    log.entriesFrom = log.files.findLast((file) => folders.list.older.includes(file.folder))?.end ?? 0;
    this.#plain.load(logger);
    if (log.wrote < log.entriesFrom) {
      log.endFile();
      await this.#deps.replication.settle();
    }
    this.#confirm(Math.max(log.entriesFrom, report.confirmed));
    const end = await this.#checkpoint.recoverIndex(this.#firstOffset, log.wrote);
    if (end < log.wrote) {
      logger.warn(
        `the entries from ${end} on are out of order; they are kept in ${await this.#deps.replication.truncateAndKeep(end)}`,
      );
    }
    this.committedIndex = this.#index.lastBelow(report.confirmed);
    await this.truncateLastFiller();
    await this.#save();
    this.#timer = clock.every(CHECKPOINT_MS, () => {
      this.#save().then(
        () => saveSucceeded(findings, this.folder),
        (error) => saveFailed(findings, this.folder, error),
      );
    });
  }

  /** Called after the log has closed. */
  async close(): Promise<void> {
    const wasOpened = this.#timer !== undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (wasOpened) await this.#save().catch((error) => this.#deps.logger.warn(`${this.folder}: ${errorText(error)}`));
    this.#index.close();
  }

  get beginIndex(): number {
    this.#forgetExpired();
    return this.#index.begin;
  }

  /** Returns the physical offset of the log's oldest record. */
  get firstRecord(): number {
    const { minimum, entriesFrom } = this.#log;
    return minimum < entriesFrom ? minimum : minimum + ENTRY_HEAD_BYTES;
  }

  get endIndex(): number {
    return this.#index.end;
  }

  get endTerm(): number {
    return this.#index.endTerm;
  }

  /** From this physical offset on the log consists of entries. */
  get entriesFrom(): number {
    return this.#log.entriesFrom;
  }

  /**
   * Tells whether this member has the plain log from before an upgrade in place, which DLedger does not replicate. It
   * is undefined if there was none, or if it has expired.
   */
  get plainLog(): 'present' | 'missing' | undefined {
    return this.#plain.state(() => this.beginIndex);
  }

  /** Returns the last entry that can be read. */
  get writtenIndex(): number {
    return this.#index.lastBelow(this.#log.committed);
  }

  /** Returns the last entry that this member may acknowledge: synced under SYNC_FLUSH, otherwise written. */
  get safeIndex(): number {
    const isSync = this.#deps.config.flushDiskType === 'SYNC_FLUSH';
    return this.#index.lastBelow(isSync ? this.#log.flushed : this.#log.committed);
  }

  /** After a fatal error the log accepts no entries until a restart. */
  get hasFailed(): boolean {
    return this.#log.status.error !== undefined;
  }

  /** Sets the reason for which puts are refused. With undefined they are accepted. */
  set refusal(reason: string | undefined) {
    this.#deps.writer.refusal = reason;
  }

  /** Returns the number of bytes of the log that follow an entry. */
  bytesAfter(index: number): number {
    return this.#log.wrote - (index < Math.max(0, this.beginIndex) ? this.#firstOffset : this.#index.endOf(index));
  }

  /** Appends a new leader's first entry. Puts belong to this term from now on. */
  beginTerm(term: number): void {
    const { appender, pipeline } = this.#deps;
    appender.lastStoreTimestamp = Math.max(appender.lastStoreTimestamp, this.#deps.clock.now());
    this.#deps.writer.beginTerm(term, appender.lastStoreTimestamp);
    pipeline.scheduleTurn();
  }

  /** Answers the senders of all entries up to `index`, and lets consumers see them. */
  commit(index: number): void {
    if (index <= this.committedIndex || index < this.beginIndex) return;
    this.committedIndex = index;
    this.#confirm(this.#index.endOf(index));
  }

  /** Fails all answers that wait for a majority. */
  abandon(reason: string): void {
    this.#deps.acks.abandonReplicas(-1, reason);
  }

  /** Reads about `maxBytes`, at least one entry. `index` must be between `beginIndex` and `writtenIndex`. */
  read(index: number, maxBytes: number): Entries | Promise<Entries> {
    const { pos, size } = this.#index.get(index);
    const bytes = Buffer.allocUnsafe(Math.min(Math.max(size, maxBytes), this.#log.committed - pos));
    let copied = -1;
    const fromDisk = promised<number>((done) => (copied = this.#reader.read(pos, bytes, done)));
    return copied >= 0
      ? wholeEntries(bytes, copied, index)
      : fromDisk.then((length) => wholeEntries(bytes, length, index));
  }

  /** Appends a leader's entries, except those up to `endIndex`. Returns the index of the last one. */
  append(bytes: Uint8Array): number {
    const { admission, appender, pipeline } = this.#deps;
    if (admission.writeRefusal !== undefined) throw new GantryError('STORE_UNWRITABLE', admission.writeRefusal);
    const log = this.#log;
    const record = this.#record;
    const view = viewOf(bytes);
    pipeline.scheduleTurn();
    for (let at = 0; at < bytes.length; at += record.frameSize) {
      checkEntry(bytes, view, at, record);
      if (record.entryIndex <= this.#index.end) continue;
      checkPlace(record, this.#index, log);
      if (record.frameOffset > log.wrote) log.endFile();
      const chunk = log.reserve(record.frameSize);
      chunk.bytes.set(bytes.subarray(at, at + record.frameSize), chunk.used);
      log.appended(chunk, record.frameSize);
      this.#index.add(record.entryIndex, record.entryTerm, record.frameOffset, record.frameSize);
      appender.lastStoreTimestamp = record.storeTimestamp;
      this.#offsets.add(bytes, record);
    }
    return record.entryIndex;
  }

  /** Durably truncates all entries after `index`, and keeps their bytes in `gantry/cut`. With -1 it truncates all entries. */
  async truncateAfter(index: number): Promise<void> {
    if (index >= this.#index.end) return;
    const offset = index < this.beginIndex ? this.#firstOffset : this.#index.endOf(index);
    const text = `the entries after ${index}, up to ${this.#index.end}, are not in the leader's log`;
    await this.#truncate(index, async () => {
      this.#deps.logger.warn(`${text}; they are kept in ${await this.#deps.replication.truncateAndKeep(offset)}`);
    });
  }

  /** Truncates a filler whose next entry was lost. Other members may have a shorter entry in the filler's place. */
  async truncateLastFiller(): Promise<void> {
    const { end } = this.#index;
    const offset = end < 0 ? -1 : this.#index.endOf(end);
    if (offset <= this.#log.minimum || offset >= this.#log.wrote) return;
    await this.#truncate(end, () => this.#deps.replication.truncateAndKeep(offset));
  }

  /** Empties the log, so that it can begin with the oldest entry that the leader still has. */
  async restartAt({ index, pos }: EntryHead): Promise<void> {
    const log = this.#log;
    if (pos % log.fileSize !== 0 || pos < 0) throw misplaced(index, pos, 'the start of a file');
    if (pos === this.#firstOffset) return this.truncateAfter(-1);
    if (pos < log.entriesFrom || (this.#index.end < 0 && log.wrote > log.minimum)) {
      const advice = "give this member a copy of the leader's store, or an empty one";
      throw new GantryError(
        'STORE_DAMAGED',
        `the leader's entries begin at ${pos}, not after this plain log; ${advice}`,
      );
    }
    await this.truncateAfter(Math.min(this.committedIndex, index - 1));
    this.#deps.logger.warn(`the leader's log begins with entry ${index} at ${pos}; this log starts from scratch there`);
    await this.#truncate(-1, async () => {
      await this.#deps.replication.truncateAll();
      await this.#deps.replication.beginAt(pos);
      log.entriesFrom = 0;
    });
  }

  get #firstOffset(): number {
    return Math.max(this.#log.minimum, this.#log.entriesFrom);
  }

  async #truncate(index: number, truncate: () => Promise<unknown>): Promise<void> {
    this.#isTruncating = true;
    try {
      await this.#deps.replication.settle();
      await this.#checkpoint.save(index, this.committedIndex);
      await truncate();
    } finally {
      this.#isTruncating = false;
    }
  }

  /** The store calls this when the log has lost its bytes from `offset` on. */
  logTruncated(offset: number): void {
    this.#index.truncateAfter(this.#index.lastBelow(offset));
    this.committedIndex = Math.min(this.committedIndex, this.#index.end);
    this.#deps.acks.abandonReplicas(offset, 'the log was truncated');
  }

  #confirm(offset: number): void {
    this.#deps.replication.confirm(offset);
    this.#deps.acks.replicated([offset]);
  }

  #forgetExpired(): void {
    const index = this.#index;
    if (this.#minimum === this.#log.minimum || index.end < 0) return;
    this.#minimum = this.#log.minimum;
    index.begin = Math.min(index.end, Math.max(index.begin, index.lastBelow(this.#minimum) + 1));
  }

  async #save(): Promise<void> {
    if (this.#isTruncating || this.hasFailed) return;
    this.#forgetExpired();
    await this.#checkpoint.save(this.#index.lastBelow(this.#log.flushed), this.committedIndex);
    this.#plain.saveIfExpired();
  }
}
