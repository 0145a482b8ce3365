// The index of message keys maps `topic#key` to physical offsets. They are only candidates, and the caller compares the
// real key (I3). It can be rebuilt from the CommitLog (docs/formats/index-file.md).
//
// Dispatch calls `beginMessage` for every record, then `putKey` for each key. Both touch only memory. A full file is
// sealed in the background: its slots and header are written, and it is synced.
//
// After an unclean stop RocketMQ deletes every file that ends later than `indexMsgTimestamp` of the checkpoint, always
// the newest one, and indexes again only what lies behind the start of its recovery: older keys are gone. Gantry checks
// the units one by one, and puts in again only those of the last message, because a crash may have come between two of
// its keys. For the same reason no message is ever indexed twice here, while RocketMQ repeats the last one.
//
// Units are written as they come, 64 KiB at a time. The header is written with each flush, and the slots when the file
// is full and at the stop. A file is made only when the one before it exists. A Java broker that opens what a killed
// Gantry left deletes the newest file, as it does with its own.

import { attempt, errorText, GantryError, promised, unlessFailing } from '../../../common/index.ts';
import { type Done, withFile } from '../../../io/index.ts';
import { RangeReader, ReadScheduler, run } from '../../log/segment/index.ts';
import { indexChecksum } from './index-checksum.ts';
import { type ChainQuery, IndexFile } from './index-file.ts';
import { IndexHeader, indexFileName } from './index-format.ts';
import { type IndexType, queryHash } from './index-key.ts';
import { type IndexOptions, type IndexProgress, type LoadedIndex, loadIndex } from './index-load.ts';
import { loadSlots, popUnits, removeNewestFirst, truncateFile } from './index-scan.ts';
import { IndexWriter } from './index-writer.ts';
import { KeySearch, type KeySearchDependencies } from './key-search.ts';
import { type ExpectedKey, keysNotIn, LostKeys } from './lost-keys.ts';

/** The limit for units that wait while disk writes fail. Above it, indexing stops until the next start. */
const MAX_BACKLOG_BYTES = 64 * 1024 * 1024;

/** A smaller table of slots is read only when it is needed. */
const MIN_SLOTS_AHEAD = 1_000_000;

export class IndexService {
  readonly #options: IndexOptions;
  readonly #ranges: RangeReader;

  /** The files, oldest first. */
  #files: IndexFile[];
  /** The last file's writer. It is undefined until the first key arrives, and when there is no file. */
  #writer: IndexWriter | undefined;
  /** The physical offset of the last message begun, or -1 before the first. */
  #lastMessage: number;
  #durableOffset: number;
  #durable: IndexProgress | undefined;
  /** The files that are full and not yet durable, oldest first. */
  #sealing: Array<{ file: IndexFile; writer: IndexWriter; done: boolean }> = [];
  readonly #whenSealed: Array<() => void> = [];
  /** Why no more keys are taken until the next start, or undefined while all is well. */
  #standstill: string | undefined;
  readonly #lost = new LostKeys();
  /** The slots of the last file as they were on disk at the start, until a file is continued or begun. */
  #ahead: { readonly file: IndexFile; readonly slots: Int32Array } | undefined;

  private constructor(options: IndexOptions, loaded: LoadedIndex) {
    // The scan's slot table must not stay in memory after its file is sealed.
    this.#options = { ...options, scanned: undefined };
    const { clock } = options;
    this.#ranges =
      options.ranges ?? new RangeReader(new ReadScheduler({ clock, maxBytes: 1, bytesPerSecond: 0 }), clock);
    this.#files = loaded.files;
    this.#durableOffset = loaded.durableOffset;
    this.#durable = this.#progressTo(loaded.durableOffset);
    this.#lastMessage = loaded.durableOffset - 1;
  }

  /**
   * Opens the index folder. After a clean stop, its files are changed only if the newest one fails its checksum.
   * @throws GantryError STORE_FILE_SIZE when a file does not fit the settings, IO.
   */
  static open(options: IndexOptions): IndexService {
    const service = new IndexService(options, loadIndex(options));
    service.#readSlotsAhead();
    return service;
  }

  /** Reading a table of the usual size takes 50 ms and more, which would otherwise hold up the first messages. */
  #readSlotsAhead(): void {
    const { fs, layout } = this.#options;
    const file = this.#files.at(-1);
    if (layout.slots < MIN_SLOTS_AHEAD || file === undefined || file.isFull || file.damaged || file.slots) return;
    // A failure is met again, and reported, when the file is continued.
    const slots = unlessFailing(() =>
      withFile(fs, file.path, 'read', (handle) => loadSlots(handle, layout, file.header.indexCount)),
    );
    this.#ahead = slots && { file, slots };
  }

  /** The keys of all records below this physical offset are durable. */
  get durableOffset(): number {
    return this.#durableOffset;
  }

  /**
   * Save this for the next start (IndexOptions.progress). The files alone don't show how far indexing has come, because
   * messages without keys leave nothing in them.
   */
  get progress(): IndexProgress | undefined {
    return this.#durable;
  }

  #progressTo(durableOffset: number): IndexProgress {
    const last = this.#files.findLast((file) => file.header.unitCount > 0);
    return { durableOffset, file: last?.name ?? '', units: last?.header.unitCount ?? 0, hasNoGaps: true };
  }

  /** Adds the newest file's checksum, which the next start compares. */
  #summed(progress: IndexProgress): IndexProgress {
    const file = this.#files.find(({ name }) => name === progress.file);
    if (file === undefined || file.damaged) return progress;
    const crc = attempt(() => indexChecksum(this.#options.fs, file.path, this.#options.layout, progress.units));
    return crc === undefined ? progress : { ...progress, crc };
  }

  /**
   * Returns the store time (ms) and physical offset of the newest message in the index, or 0 if there is none. RocketMQ
   * calls this indexLastUpdate*.
   */
  get lastUpdateTimestamp(): number {
    return this.#files.at(-1)?.header.endTimestamp ?? 0;
  }
  get lastUpdatePhysicalOffset(): number {
    return this.#files.at(-1)?.header.endPhyOffset ?? 0;
  }

  /** Returns why new keys don't reach the disk now. */
  get trouble(): string | undefined {
    if (this.#standstill !== undefined) return `${this.#standstill}; it takes no keys until the next start`;
    return this.#writer?.troubled ? `the disk refuses writes to ${this.#writer.path}` : undefined;
  }

  /** Returns the files' headers, oldest first, for tools and health output. */
  describe(): Array<{ name: string; header: Readonly<IndexHeader>; damaged: boolean }> {
    return this.#files.map(({ name, header, damaged }) => ({ name, header, damaged }));
  }

  // --- Dispatch

  /**
   * Call for each record in log order, also for those without keys. If it returns false (already indexed, or not taking
   * keys), don't call `putKey`. RocketMQ indexes the last record again at each recovery; Gantry skips it.
   */
  beginMessage(phyOffset: number): boolean {
    if (phyOffset <= this.#lastMessage || this.#standstill !== undefined) return false;
    const writer = this.#writer;
    if (writer === undefined || writer.full) {
      this.#nextFile();
    } else if (writer.troubled && writer.backlogBytes > MAX_BACKLOG_BYTES) {
      return this.#stop('too much waits for the disk');
    }
    this.#lastMessage = phyOffset;
    return true;
  }

  /**
   * Adds one key of the message that was begun last.
   * @param hash a stored hash (`keyHash`), not negative.
   * @param storeTimestamp ms.
   */
  putKey(hash: number, phyOffset: number, storeTimestamp: number): void {
    if (this.#writer!.full) this.#nextFile();
    this.#writer!.put(hash, phyOffset, storeTimestamp);
  }

  // --- Queries

  /**
   * Begins a search for all offsets with this key's hash.
   * @param begin, end store times in ms, both inclusive. They are compared with the units' times, which are rounded
   * down to seconds.
   */
  search(topic: string, key: string, begin: number, end: number, type: IndexType = 'K'): KeySearch {
    return this.#search({ hash: queryHash(topic, key, type), begin, end }, false);
  }

  /** Returns the newest `limit` offsets, newest first. @throws GantryError IO, STORE_DAMAGED if some may be missing. */
  async allCandidates(topic: string, key: string, limit: number): Promise<number[]> {
    const query = { hash: queryHash(topic, key, 'K'), begin: 0, end: Number.MAX_SAFE_INTEGER };
    // A search begins with the lost keys, however old they are.
    const offsets = await run(this.#search(query, true).offsets(limit + this.#lost.of(query.hash).length));
    const damaged = this.#files.find((file) => file.damaged);
    if (damaged !== undefined || this.#lost.isFull) {
      throw new GantryError('STORE_DAMAGED', `${damaged?.path ?? 'the index'} is corrupt; run gantry store rebuild`);
    }
    return offsets.sort((a, b) => b - a).slice(0, limit);
  }

  #search(query: ChainQuery, throws: boolean): KeySearch {
    const { fs, logger } = this.#options;
    const deps: KeySearchDependencies = {
      fs,
      ranges: this.#ranges,
      onDamage: (file, what) => this.#damaged(file, what),
      onUnreadable: (file, error) => {
        // A file that retention removed meanwhile holds nothing that is still in the log.
        if (!this.#files.includes(file)) return;
        if (throws) throw error;
        logger.error(`index file ${file.path}: ${errorText(error)}`);
      },
    };
    return new KeySearch(deps, this.#files, this.#lost.of(query.hash), query);
  }

  /** Returns those of `keys`, which are in log order, that a look-up would miss. @throws GantryError IO. */
  async findLost(keys: readonly ExpectedKey[]): Promise<ExpectedKey[]> {
    const deps = { fs: this.#options.fs, ranges: this.#ranges };
    const lost: ExpectedKey[] = [];
    for (const file of this.#files.slice()) {
      // The keys of a file's first and last record may be stored in the neighbouring files.
      const from = file.header.beginPhyOffset;
      const to = Math.min(file.header.endPhyOffset, this.#durableOffset);
      if (to <= keys[0]!.physicalOffset || from >= keys.at(-1)!.physicalOffset || !this.#files.includes(file)) continue;
      const own = keys.filter((key) => key.physicalOffset > from && key.physicalOffset < to && !this.#lost.has(key));
      if (own.length > 0) for (const key of await keysNotIn(deps, file, own)) lost.push(key);
    }
    return lost;
  }

  /** Lets look-ups find a key that the files have lost, until the store closes. Returns false if there is no room. */
  keepLost(key: ExpectedKey): boolean {
    return this.#lost.add(key);
  }

  // --- Closing and truncating

  /** Makes the keys put so far durable, and advances `durableOffset`. The slot table is not written. */
  flush(done: Done): void {
    const message = this.#lastMessage;
    const progress = this.#progressTo(message + 1);
    this.#afterSealing(() => {
      const writer = this.#writer;
      if (writer === undefined || message < this.#durableOffset) return done(undefined);
      writer.flush((error) => {
        if (error === undefined) {
          this.#durableOffset = Math.max(this.#durableOffset, message + 1);
          this.#durable = progress;
        } else this.#stop(error.message);
        done(error);
      });
    });
  }

  /** Gives failed writes one last try. Call this at a stop, before waiting for a flush. */
  stopTrying(): void {
    for (const writer of [...this.#sealing.map((one) => one.writer), this.#writer]) writer?.stopTrying();
  }

  /**
   * Writes and syncs everything. It never fails: a file that can't be synced is removed, and rebuilt at the next start.
   */
  async close(): Promise<void> {
    const last = this.#files.at(-1);
    if (last?.slots !== undefined) this.#writer = this.#continue(last);
    if (last !== undefined && this.#writer !== undefined) this.#seal(last, this.#writer);
    this.#writer = undefined;
    this.#standstill ??= 'the index is closed';
    this.stopTrying();
    await new Promise<void>((resolve) => this.#afterSealing(resolve));
    const bad = this.#files.findIndex((file) => file.writer !== undefined);
    this.#durable = bad < 0 ? this.#summed(this.#progressTo(this.#lastMessage + 1)) : undefined;
    if (bad < 0) return;
    try {
      removeNewestFirst(this.#options.fs, this.#options.path, this.#files.splice(bad));
    } catch (error) {
      this.#options.logger.error(`index files that are incomplete could not be removed: ${errorText(error)}`);
    }
  }

  /**
   * Drops the units of records that start at or beyond `physicalOffset`, durably on return. No key may be put
   * meanwhile.
   * @throws GantryError IO, DISK_FULL.
   */
  async truncateTo(physicalOffset: number): Promise<void> {
    // There is nothing to drop. Return immediately, or else writes that are waiting on a full disk would block the
    // start.
    if (this.#lastMessage < physicalOffset && this.#durableOffset <= physicalOffset) {
      const last = this.#files.at(-1)?.header.endPhyOffset ?? -1;
      if (last < physicalOffset) return;
    }
    await this.#quiet();
    await this.#unseal(physicalOffset);
    for (let file = this.#files.at(-1); file !== undefined; file = this.#files.at(-1)) {
      const { header } = file;
      if (header.endPhyOffset < physicalOffset) break;
      if (header.unitCount > 0 && header.beginPhyOffset < physicalOffset) {
        // A damaged file is not changed. Its units for removed records are detected when those are read.
        if (file.damaged) header.endPhyOffset = physicalOffset - 1;
        else this.#truncate(file, physicalOffset);
        break;
      }
      this.#files.pop();
      removeNewestFirst(this.#options.fs, this.#options.path, [file]);
    }
    if (physicalOffset < this.#durableOffset) this.#durable = undefined;
    this.#durableOffset = Math.min(this.#durableOffset, physicalOffset);
    this.#lastMessage = Math.min(this.#lastMessage, physicalOffset - 1);
  }

  /** Returns the sum of the lengths of all files. */
  get storedBytes(): number {
    return this.#files.length * this.#options.layout.fileBytes;
  }

  /** The bytes of the units in use, each with its part of its file's slots. */
  get usedBytes(): number {
    const { fileBytes, units } = this.#options.layout;
    return this.#files.reduce((sum, { header }) => sum + (header.unitCount * fileBytes) / units, 0);
  }

  /**
   * Durably removes files that end below `minPhysicalOffset`, except the last. Returns their number.
   * @throws GantryError IO.
   */
  async deleteExpired(minPhysicalOffset: number): Promise<number> {
    const { fs } = this.#options;
    let count = 0;
    while (this.#files.length > 1) {
      const file = this.#files[0]!;
      if (file.header.endPhyOffset >= minPhysicalOffset || file.writer !== undefined) break;
      this.#files.shift();
      const error = await new Promise<GantryError | undefined>((resolve) => fs.removeLater(file.path, resolve));
      if (error !== undefined) {
        this.#files.unshift(file);
        throw error;
      }
      count++;
    }
    return count;
  }

  /** Removes all files. The index is empty and usable afterwards. */
  async destroy(): Promise<void> {
    for (const { writer } of this.#sealing) writer.stopTrying();
    await new Promise<void>((resolve) => this.#afterSealing(resolve));
    const writer = this.#writer;
    if (writer !== undefined) await new Promise<void>((resolve) => writer.abandon(resolve));
    this.#writer = undefined;
    await this.#unseal(0);
    for (const file of this.#files) this.#options.fs.remove(file.path);
    this.#files = [];
    this.#durable = undefined;
    this.#durableOffset = 0;
    this.#lastMessage = -1;
    this.#standstill = undefined;
  }

  /** Closes the files unchanged after a failed start. Missing keys are rebuilt from the log. */
  release(): void {
    this.#standstill ??= 'the start has failed';
    for (const { writer } of this.#sealing) writer.abandon(() => {});
    this.#writer?.abandon(() => {});
  }

  // --- Files

  /** Gives `#writer` a file with room: the last one, or a new one. */
  #nextFile(): void {
    const last = this.#files.at(-1);
    if (last !== undefined && this.#writer !== undefined) this.#seal(last, this.#writer);
    else if (last !== undefined && !last.damaged) {
      // A full file whose slots are only in memory is not whole yet; it is sealed before the next one begins.
      const writer = last.isFull && last.slots === undefined ? undefined : this.#continue(last);
      if (writer !== undefined && last.isFull) this.#seal(last, writer);
      else if (writer !== undefined) {
        this.#writer = writer;
        return;
      }
    }
    const name = indexFileName(this.#options.clock.now(), last?.name);
    const header = last === undefined ? new IndexHeader() : IndexHeader.following(last.header);
    const file = new IndexFile(this.#options.path, name, this.#options.layout, header);
    this.#files.push(file);
    this.#ahead = undefined;
    this.#writer = this.#newWriter(file, new Int32Array(this.#options.layout.slots), false);
  }

  /** Returns a writer that appends to a file. If the file is unreadable, reports it and returns undefined. */
  #continue(file: IndexFile): IndexWriter | undefined {
    const known = file.slots;
    const onDisk = this.#ahead?.file === file ? this.#ahead.slots : undefined;
    file.slots = undefined;
    this.#ahead = undefined;
    try {
      return withFile(this.#options.fs, file.path, 'read', (handle) => {
        const slots = known ?? onDisk ?? loadSlots(handle, this.#options.layout, file.header.indexCount);
        return this.#newWriter(file, slots, true, known !== undefined);
      });
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      file.writer = undefined;
      this.#damaged(file, error.message);
      return undefined;
    }
  }

  #newWriter(file: IndexFile, slots: Int32Array, exists: boolean, mayDiffer = false): IndexWriter {
    file.writer = new IndexWriter({
      ...this.#options,
      path: file.path,
      header: file.header,
      slots,
      exists,
      mayDiffer,
      previous: exists ? undefined : this.#sealing.at(-1)?.writer,
    });
    return file.writer;
  }

  /** Starts writing the rest of a file. Its writer serves lookups until that is done. */
  #seal(file: IndexFile, writer: IndexWriter): void {
    const entry = { file, writer, done: false };
    this.#sealing.push(entry);
    writer.seal((error) => {
      entry.done = true;
      if (error === undefined) file.writer = undefined;
      else this.#stop(error.message);
      this.#sealed();
    });
  }

  /** Records sealed files in order, up to the first one that is still being sealed. */
  #sealed(): void {
    for (let first = this.#sealing[0]; first?.done; first = this.#sealing[0]) {
      this.#sealing.shift();
      if (first.writer.fault !== undefined || this.#standsBehindFault(first.file)) continue;
      // The file's last message may go on in the next file.
      this.#durableOffset = Math.max(this.#durableOffset, first.file.header.endPhyOffset);
      if (first.file.isFull) this.#options.onSealed?.(first.file.header.endTimestamp);
    }
    if (this.#sealing.length > 0) return;
    for (const fn of this.#whenSealed.splice(0)) fn();
  }

  #standsBehindFault(file: IndexFile): boolean {
    const index = this.#files.indexOf(file);
    return this.#files.some((other, i) => i < index && other.writer?.fault !== undefined);
  }

  #afterSealing(fn: () => void): void {
    if (this.#sealing.length === 0) fn();
    else this.#whenSealed.push(fn);
  }

  /** Waits until everything is on disk, then detaches the last file from its writer. */
  async #quiet(): Promise<void> {
    await new Promise<void>((resolve) => this.#afterSealing(resolve));
    const writer = this.#writer;
    const file = this.#files.at(-1);
    if (writer === undefined || file === undefined) return;
    await promised((done) => writer.flush(done));
    await new Promise<void>((resolve) => writer.abandon(resolve));
    this.#writer = file.writer = undefined;
    if (file.header.unitCount === 0) this.#files.pop();
    else file.slots = writer.slots;
  }

  /**
   * Lowers the checkpoint's indexMsgTimestamp, so that it doesn't cover full files that a truncation at this offset
   * will change.
   */
  async #unseal(physicalOffset: number): Promise<void> {
    const first = this.#files.findIndex((file) => file.isFull && file.header.endPhyOffset >= physicalOffset);
    if (first < 0 || this.#options.onUnsealed === undefined) return;
    const kept = this.#files.slice(0, first).filter((file) => file.isFull);
    const isIntact = kept.every((file) => file.writer === undefined);
    const end = isIntact ? (kept.at(-1)?.header.endTimestamp ?? 0) : 0;
    await promised((done) => this.#options.onUnsealed!(end, done));
  }

  #truncate(file: IndexFile, physicalOffset: number): void {
    const { fs, storeTimeOf } = this.#options;
    const { header, layout, path } = file;
    withFile(fs, path, 'read', (handle) => {
      file.slots ??= this.#ahead?.file === file ? this.#ahead.slots : loadSlots(handle, layout, header.indexCount);
      popUnits(handle, layout, file.slots, header, (offset) => offset >= physicalOffset, storeTimeOf);
    });
    truncateFile(fs, path, layout, header);
  }

  // --- Trouble

  /** Reports a damaged file once; new keys go to a fresh one. */
  #damaged(file: IndexFile, what: string): void {
    if (file.damaged) return;
    file.damaged = true;
    this.#options.logger.warn(`index file ${file.path} is corrupt: ${what}; new keys go to another file`);
    if (file === this.#files.at(-1)) this.#writer?.stopFilling();
  }

  /**
   * Stops indexing until the next start. If a file could not be made durable, it and all later files are removed when
   * the index closes, and the next start builds them again.
   */
  #stop(reason: string): false {
    if (this.#standstill === undefined) {
      const from = this.#durableOffset;
      this.#options.logger.error(
        `the index takes no more keys until the next start, which adds them from offset ${from} on: ${reason}`,
      );
      this.#standstill = reason;
    }
    return false;
  }
}
