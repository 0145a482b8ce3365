// Owns the kept files of a store: it loads, writes, fetches and removes them, and repairs them and their indexes.
// ../retention/keep-aside.ts decides what they hold, and kept-reads.ts serves them to readers.
//
//   NAME.tmp ─► sync ─► NAME ─► sync the folder ─► NAME.index, in the same way ─► `show` ─► what it replaces is removed
//
// A removal takes the index first. So an index without its file means that another program has deleted the file.
//
// The log may still have the range of a kept file: after a crash during a move, or on a slave that has just fetched it.
// Readers then get the log, and retention removes that log file next.

import { errorText, GantryError, HOUR_MS, promised, Rounds, TimeSlice, Waiter, WorkQueue } from '../../common/index.ts';
import { type FileHandle, syncFile, syncFolder, withFileAsync, writeAt } from '../../io/index.ts';
import type { LogParts } from '../derived/dispatch/index.ts';
import type { LogSource } from '../recovery/repair/index.ts';
import { ByteCache } from '../sections/index.ts';
import { endOfFrame, type Frame, keptBytesAt, readPadded, scanFrames, writeAllFrames } from './frames.ts';
import { IndexBuilder } from './index-builder.ts';
import { IndexDamage, KeptFile, type KeptFileDependencies, readDirectory } from './kept-file.ts';
import { KeptRepair, keptBytesOf, type RepairDependencies } from './kept-repair.ts';
import {
  INDEX_SUFFIX,
  type KeptName,
  keptFolderOf,
  keptNameOf,
  listKeptFiles,
  markKeptFormat,
  overlaps,
  unmarkKeptFormat,
} from './names.ts';

const CACHE_BYTES = 8 * 1024 * 1024;
/** On a full disk, a new kept file must leave this share of its own size free. */
const RESERVE_ON_FULL_DISK = 1 / 8;
const FETCH_BYTES = 1024 * 1024;
/** All checksums are checked this often. Files with lost bytes are tried again after RETRY_PAUSE_MS. */
const CHECK_PAUSE_MS = 24 * HOUR_MS;
const RETRY_PAUSE_MS = 5 * 60_000;

export interface KeptDependencies extends RepairDependencies, LogParts {
  readonly root: string;
  /** Whether the disk is above the limit at which sends are refused. */
  isDiskFull(): boolean;
}

/** `added` is shown to readers in place of `removed`. */
export type KeptListener = (added: KeptFile | undefined, removed: readonly KeptFile[]) => void;

export class KeptFiles {
  /** The oldest comes first. */
  all: readonly KeptFile[] = [];
  readonly #deps: KeptDependencies;
  readonly #folder: string;
  readonly #fileDeps: KeptFileDependencies;
  readonly #repair: KeptRepair;
  readonly #listeners: KeptListener[] = [];
  /** Changes of the folder run one at a time. A rewrite may need an index built again, so that is not one of them. */
  readonly #work = new WorkQueue();
  readonly #reindexing = new Map<KeptFile, Promise<void>>();
  readonly #checks: Rounds;
  readonly #waiter: Waiter;
  /** Files that are written, and not shown yet. */
  readonly #prepared = new Set<KeptFile>();
  #nextPassMs = 0;
  #truncations = 0;
  #isStopped = false;

  constructor(deps: KeptDependencies) {
    const { clock, fs, logger, root } = deps;
    this.#deps = deps;
    this.#folder = keptFolderOf(root);
    this.#repair = new KeptRepair(deps);
    this.#waiter = new Waiter(clock);
    this.#fileDeps = {
      fs,
      cache: new ByteCache(() => CACHE_BYTES),
      recover: (file, at, position) => this.#recover(file, at, position),
    };
    this.#checks = new Rounds({
      clock,
      logger,
      failure: 'the kept files cannot be checked',
      work: () => this.#checkAll(),
      pauseMs: () => RETRY_PAUSE_MS,
    });
  }

  /** The files whose range has left the log. Only they count for replicas and the backup. */
  get settled(): KeptFile[] {
    return this.all.filter(({ end }) => end <= this.#deps.log.minimum);
  }

  whenChanged(listener: KeptListener): void {
    this.#listeners.push(listener);
  }

  /** Removes what a crash has left, and builds the indexes that are missing. @throws GantryError IO, STORE_DAMAGED */
  async load(): Promise<void> {
    const { fs, log, logger, root } = this.#deps;
    for (const name of listKeptFiles(fs, root)) {
      const path = this.#pathOf(name);
      if (name.end > log.wrote) {
        const reason = `${path} has messages up to offset ${name.end}, but the CommitLog ends at ${log.wrote}`;
        throw new GantryError('STORE_DAMAGED', `${reason}; bring that log back, or move ${this.#folder} away`);
      }
      const directory = await readDirectory(fs, path, name.name);
      if (fs.stat(path) === undefined) logger.error(`another program has deleted ${path}`);
      if (directory !== undefined) this.#swap(new KeptFile(this.#fileDeps, path, name, directory), []);
      else if (name.end <= log.minimum) {
        logger.info(`building the index of ${path}`);
        this.#swap(await this.#index(name), []);
      }
    }
    await this.#sweep();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#checks.stop();
    this.#waiter.wakeAll();
    await Promise.allSettled([this.#checks.idle(), this.#work.ended, ...this.#reindexing.values()]);
  }

  /**
   * Tells whether a new file of this size leaves at least as much free, for sends, acknowledgements and commands. A
   * full disk takes no sends during a move, and only that can free it. So there a small reserve is enough. If the log
   * is on another disk, a move frees nothing on this one, and must not make it short.
   */
  hasRoomFor(bytes: number): boolean {
    const { config, fs, isDiskFull, log, root } = this.#deps;
    const [used, all] = [fs.usedFraction(root), fs.partitionBytes(root)];
    if (used < 0 || all < 0) return true;
    const isLogElsewhere = fs.stat(root)?.device !== fs.stat(log.files.at(-1)?.folder ?? root)?.device;
    if (isLogElsewhere) return used + bytes / all <= config.diskMaxUsedSpaceRatio / 100;
    return bytes + (isDiskFull() ? bytes * RESERVE_ON_FULL_DISK : bytes) <= (1 - used) * all;
  }

  /**
   * Writes a durable kept file with records of the range, which must come in the order of the log. The caller must pass
   * the result to `show` or `discard`. It is undefined if there was no record. @throws GantryError IO, DISK_FULL
   */
  write(
    { start, end }: Pick<KeptName, 'start' | 'end'>,
    records: AsyncIterable<readonly Uint8Array[]>,
  ): Promise<KeptFile | undefined> {
    return this.#prepare(async (handle) => {
      const { crc, size } = await writeAllFrames(handle, records);
      return size === 0 ? undefined : keptNameOf(start, end, size, crc);
    });
  }

  /**
   * Copies a kept file from a replica or the backup, and shows it. Corrupt bytes are copied too, and repaired if a
   * source has them. @throws GantryError IO, DISK_FULL, REMOVED, and what the source throws.
   */
  async fetch(name: KeptName, source: Pick<LogSource, 'readKept'>): Promise<void> {
    if (!this.hasRoomFor(name.size)) throw new GantryError('DISK_FULL', `there is no room for ${this.#pathOf(name)}`);
    const truncations = this.#truncations;
    const copy = keptBytesOf(source, name);
    const file = await this.#prepare(async (handle) => {
      for (let at = 0; at < name.size; at += FETCH_BYTES) {
        this.#requireRunning();
        await writeAt(handle, await copy.read(at, Math.min(FETCH_BYTES, name.size - at)), at);
      }
      return name;
    });
    if (truncations === this.#truncations && name.end <= this.#deps.log.flushed) return await this.show(name, file);
    await this.discard(file);
    throw new GantryError('REMOVED', `the log ends before the kept file ${name.name}`);
  }

  /**
   * Shows a file to the readers at once, in place of all others of its range. Without `file`, they are only removed.
   * It resolves when they have left the disk. @throws GantryError IO
   */
  show(range: Pick<KeptName, 'start' | 'end'>, file: KeptFile | undefined): Promise<void> {
    const replaced = this.all.filter((one) => overlaps(one, range));
    if (file === undefined && replaced.length === 0) return Promise.resolve();
    this.#swap(file, replaced);
    return this.#work.run(() => this.#sweep());
  }

  async discard(file: KeptFile | undefined): Promise<void> {
    if (file !== undefined && this.#prepared.delete(file)) await this.#work.run(() => this.#sweep());
  }

  /** Removes the files that reach beyond `offset`, durably. Call this before the log is truncated there. */
  truncate(offset: number): void {
    const { fs } = this.#deps;
    this.#truncations++;
    const removed = this.all.filter(({ end }) => end > offset);
    if (removed.length > 0) this.#swap(undefined, removed);
    const beyond = listKeptFiles(fs, this.#deps.root).filter(({ end }) => end > offset);
    for (const suffix of beyond.length > 0 ? [INDEX_SUFFIX, ''] : []) {
      for (const name of beyond) fs.remove(this.#pathOf(name) + suffix);
      fs.syncDirectory(this.#folder);
    }
  }

  /** Returns up to `length` bytes of a file as they are, for another copy. There are none if this store lacks it. */
  async readBytes(name: string, at: number, length: number): Promise<Uint8Array> {
    const file = this.all.find((one) => one.name === name);
    if (file === undefined || at >= file.size) return new Uint8Array(0);
    const bytes = await readPadded(this.#deps.fs, file.path, at, Math.min(length, file.size - at));
    return this.all.some((one) => one.name === name) ? bytes : new Uint8Array(0);
  }

  /** Builds a file's index again, or joins that work. @throws GantryError IO, DISK_FULL */
  reindex(file: KeptFile, why: string): Promise<void> {
    const build = async (): Promise<void> => {
      if (file.isReplaced) return;
      this.#deps.logger.warn(`${why}; it is built again`);
      const fresh = await this.#index(file, () => !file.isReplaced);
      if (!file.isReplaced) this.#swap(fresh, [file]);
    };
    return this.#reindexing.getOrInsertComputed(file, () => build().finally(() => this.#reindexing.delete(file)));
  }

  #pathOf({ name }: KeptName): string {
    return `${this.#folder}/${name}`;
  }

  #requireRunning(): void {
    if (this.#isStopped) throw new GantryError('STORE_CLOSED', 'the store is being closed');
  }

  #swap(added: KeptFile | undefined, removed: readonly KeptFile[]): void {
    for (const file of removed) {
      file.isReplaced = true;
      if (file.name !== added?.name) this.#repair.forget(file);
    }
    const others = this.all.filter(({ isReplaced }) => !isReplaced);
    this.all = added === undefined ? others : [...others, added].sort((a, b) => a.start - b.start);
    if (added !== undefined) this.#prepared.delete(added);
    if (added !== undefined && this.#deps.config.gantrySelfRepair) this.#checks.start();
    for (const listener of this.#listeners) listener(added, removed);
  }

  #prepare(fill: (handle: FileHandle) => Promise<KeptName | undefined>): Promise<KeptFile | undefined> {
    const { fs, root } = this.#deps;
    const fresh = `${this.#folder}/next.tmp`;
    return this.#work.run(async () => {
      try {
        this.#requireRunning();
        markKeptFormat(fs, root);
        const name = await this.#writeSynced(fresh, fill);
        if (name === undefined) return void (await this.#sweep());
        fs.rename(fresh, this.#pathOf(name));
        await syncFolder(fs, this.#folder);
        const file = await this.#index(name);
        this.#prepared.add(file);
        return file;
      } catch (error) {
        await this.#sweep().catch(() => {});
        throw error;
      }
    });
  }

  #writeSynced<T>(path: string, fill: (handle: FileHandle) => Promise<T>): Promise<T> {
    return withFileAsync(this.#deps.fs, path, 'create', async (handle) => {
      handle.truncateSync(0);
      const result = await fill(handle);
      await syncFile(handle);
      return result;
    });
  }

  /** @throws GantryError IO, DISK_FULL, and REMOVED once `isWanted` returns false. */
  async #index(name: KeptName, isWanted: () => boolean = () => true): Promise<KeptFile> {
    const { clock, config, fs, queueStores } = this.#deps;
    const path = this.#pathOf(name);
    const slice = new TimeSlice(clock, 1);
    const fresh = `${path}${INDEX_SUFFIX}.tmp`;
    const directory = await this.#writeSynced(fresh, async (handle) => {
      const builder = new IndexBuilder(name, handle, {
        hasLightQueues: config.enableMultiDispatch,
        isBatch: (topic) => queueStores.batch.has(topic) || queueStores.isBatch(topic) === true,
        pause: () => {
          this.#requireRunning();
          return slice.step() ? slice.next() : undefined;
        },
      });
      for await (const frames of this.#scan(name, isWanted)) await builder.add(frames);
      return await builder.finish();
    });
    if (!isWanted()) throw new GantryError('REMOVED', `${path} was replaced while its index was built`);
    fs.rename(fresh, path + INDEX_SUFFIX);
    await syncFolder(fs, this.#folder);
    // Another index of this file may have had other blocks under the same names.
    this.#fileDeps.cache.clear();
    return new KeptFile(this.#fileDeps, path, name, directory);
  }

  #scan(name: KeptName, isWanted: () => boolean): AsyncGenerator<readonly Frame[]> {
    const { start, end, size } = name;
    const file = { name: name.name, start, end, size, path: this.#pathOf(name) };
    return scanFrames(keptBytesAt(this.#deps.fs, file.path, file), {
      repair: async (at) => (isWanted() ? await this.#repair.repair(file, at, isWanted) : []),
      onCorrupt: (from, to) => isWanted() && this.#repair.noteLost(file, from, `a stretch of ${to - from} bytes`),
    });
  }

  /** Removes all from the folder that no reader and no move needs. Indexes go first. */
  async #sweep(): Promise<void> {
    const { fs, root } = this.#deps;
    const inUse = new Set([...this.all, ...this.#prepared].flatMap(({ name }) => [name, name + INDEX_SUFFIX]));
    for (const { name } of this.#reindexing.keys()) inUse.add(`${name}${INDEX_SUFFIX}.tmp`);
    const unused = fs.list(this.#folder).filter((name) => !inUse.has(name) && /^\d{20}-|\.tmp$/.test(name));
    for (const name of unused.sort().reverse())
      await promised((done) => fs.removeLater(`${this.#folder}/${name}`, done));
    if (inUse.size === 0) unmarkKeptFormat(fs, root);
  }

  async #recover(file: KeptFile, at: number, position: number): Promise<Uint8Array | undefined> {
    const [frame] = await this.#repair.repair(file, at, () => !file.isReplaced);
    file.requireCurrent();
    if (frame !== undefined) return frame.record;
    if (this.#repair.isAwaited(file)) {
      throw new GantryError('IO', `${file.path} is corrupt at byte ${at}, and another copy does not answer yet`);
    }
    this.#repair.noteLost(file, at, `the message at offset ${position} of the log`);
    return undefined;
  }

  /** A backlog may wait for months, so corruption must be found before the last other copy has it too. */
  async #checkAll(): Promise<void> {
    const { clock, sources } = this.#deps;
    const isDue = clock.monotonic() >= this.#nextPassMs;
    if (isDue) this.#nextPassMs = clock.monotonic() + CHECK_PAUSE_MS;
    for (const file of this.all.filter((one) => isDue || (sources !== undefined && this.#repair.hasLost(one)))) {
      await this.#check(file).catch(async (error: unknown) => {
        if (error instanceof IndexDamage) await this.reindex(file, errorText(error));
        else if (!file.isReplaced && !this.#isStopped) throw error;
      });
    }
  }

  async #check(file: KeptFile): Promise<void> {
    const { config } = this.#deps;
    const isWanted = (): boolean => !file.isReplaced && !this.#isStopped && config.gantryCheckBytesPerSecond > 0;
    let intactBytes = 0;
    for await (const frames of this.#scan(file, isWanted)) {
      if (!isWanted()) return;
      const bytes = endOfFrame(frames.at(-1)!) - frames[0]!.at;
      intactBytes += bytes;
      await this.#waiter.sleep((1000 * bytes) / config.gantryCheckBytesPerSecond);
    }
    if (!isWanted()) return;
    await file.checkIndex();
    if (intactBytes < file.size) return;
    this.#repair.forget(file);
    if (file.lacksRecords) await this.reindex(file, `the index of ${file.path} lacks records that are repaired now`);
  }
}
