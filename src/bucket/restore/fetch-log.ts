// Fetches the log into its files, several ranges at a time. A range is a log object, or a part of a long one.

import { dirname } from 'node:path';
import { countOf, GantryError, type Logger, SharedRun } from '../../common/index.ts';
import { type FileHandle, type FileSystem, syncFile, syncFolder, withFile, writeAt } from '../../io/index.ts';
import { BLOCK_BYTES } from '../../store/index.ts';
import { BucketDamage, type LogObject, sharedEnd } from '../format/index.ts';
import type { RestorePlan } from './plan.ts';
import type { WorkDirectory } from './work-directory.ts';

/**
 * One connection to S3 delivers less than 100 MB/s, so several lanes fetch in parallel. Each lane has one buffer for a
 * range, which makes 40 MiB in all.
 */
const LANES = 10;
/** A range has whole blocks of its log object, so that no block is fetched twice. */
export const RANGE_BYTES: number = 128 * BLOCK_BYTES;
/** After this many bytes the files are synced, and a later attempt need not fetch them again. */
export const SAVE_EVERY_BYTES: number = 64 * 1024 ** 2;
const MAX_OPEN_FILES = 64;
const MAX_NAMED = 100;

export interface FetchDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly saveEveryBytes: number;
  readonly rangeBytes: number;
  readonly progress: (done: number, total: number) => void;
}

/** The physical offsets of a part of a log object. From `storedEnd` to `end` lie the zeros of a filler. */
interface Range {
  readonly logObject: LogObject;
  readonly start: number;
  readonly storedEnd: number;
  readonly end: number;
}

export class LogFetch {
  /** Whether all lanes have ended. */
  isOver = false;
  readonly #plan: RestorePlan;
  readonly #work: WorkDirectory;
  readonly #deps: FetchDependencies;
  readonly #fileSize: number;
  /** The files that are not yet whole and synced, by their base. */
  readonly #files = new Map<number, FileHandle>();
  /** Maps start to end for each range that is written but not yet contiguous with `#written`. */
  readonly #ahead = new Map<number, number>();
  /** The log is written without a hole up to here. */
  #written: number;
  /** Lets a `readBack` that waits look at `#written` again. */
  #wake = (): void => {};
  #doneBytes: number;
  readonly #saving = new SharedRun();
  #failure: { error: unknown } | undefined;
  #damage: { count: number; start: number; end: number } | undefined;
  /** A log object counts once, however many of its ranges are damaged. */
  readonly #damaged = new WeakSet<LogObject>();

  constructor(plan: RestorePlan, work: WorkDirectory, deps: FetchDependencies) {
    this.#plan = plan;
    this.#work = work;
    this.#deps = deps;
    this.#fileSize = plan.newest.fileSize;
    this.#written = work.state!.fetched;
    this.#doneBytes = this.#written - plan.from;
  }

  /**
   * Runs `follow` beside the fetch, and waits for it too. It may call `readBack`. The log is durable on return.
   * @throws BucketError, BucketDamage, GantryError BUCKET, REMOVED, IO, DISK_FULL, and what `follow` throws
   */
  async run(follow: () => Promise<void>): Promise<void> {
    const { log, newest, from, end } = this.#plan;
    const ranges = rangesOf(log.logObjects(this.#written, end), this.#written, end, this.#deps.rangeBytes);
    // Create a file even for an empty log, which would otherwise begin at 0.
    if (from === end && from > 0) this.#fileAt(from);
    const following = follow().catch(this.#fail);
    await Promise.all(Array.from({ length: LANES }, () => this.#lane(ranges).catch(this.#fail)));
    this.isOver = true;
    this.#wake();
    await this.#saving.current;
    // Don't sync again after a disk failure: a second sync could report success for bytes that are lost.
    if (!isOfDisk(this.#failure?.error)) await this.#save().catch(this.#fail);
    await following;
    for (const file of this.#files.values()) file.close();
    if (this.#failure !== undefined) throw this.#failure.error;
    if (sharedEnd(newest, log.manifest) < end) {
      throw new GantryError('BUCKET', `the log in ${log.bucket.url} was truncated while it was being fetched`);
    }
    if (this.#damage !== undefined) throw new GantryError('BUCKET', this.#damageText(this.#damage));
    if (this.#written < end) throw new GantryError('BUCKET', `${log.bucket.url} has no piece at ${this.#written}`);
  }

  /**
   * Waits until a range of one file is written, and reads it. Returns false if the fetch has failed. Only one call may
   * wait at a time. @throws GantryError IO
   */
  readonly readBack = async (offset: number, into: Uint8Array): Promise<boolean> => {
    while (!this.isOver && this.#written < offset + into.length) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#failure !== undefined || (this.isOver && this.#written < this.#plan.end)) return false;
    const position = offset % this.#fileSize;
    return withFile(
      this.#deps.fs,
      this.#work.pathOfLogFile(offset - position),
      'read',
      (file) => file.readSync(into, 0, into.length, position) === into.length,
    );
  };

  readonly #fail = (error: unknown): void => {
    if (this.#failure === undefined || isOfDisk(error)) this.#failure = { error };
  };

  async #lane(ranges: AsyncGenerator<Range>): Promise<void> {
    const { log, from, end: logEnd } = this.#plan;
    const { rangeBytes, progress } = this.#deps;
    // A new buffer for each range would cause a full garbage collection every few ranges.
    const buffer = Buffer.allocUnsafeSlow(Math.min(rangeBytes, this.#fileSize));
    for (let next = await ranges.next(); !next.done && this.#failure === undefined; next = await ranges.next()) {
      const { logObject, start, storedEnd, end } = next.value;
      try {
        if (storedEnd > start) await this.#write(start, await log.read(start, storedEnd, buffer));
        this.#wrote(start, end);
      } catch (error) {
        if (!(error instanceof BucketDamage)) throw error;
        this.#noteDamage(logObject, error);
      }
      this.#doneBytes += end - start;
      progress(this.#doneBytes, logEnd - from);
      if (this.#files.size > MAX_OPEN_FILES) await this.#saving.current;
    }
  }

  /** Log objects after a damaged one are not written. They are still fetched, so that one attempt reports all the damage. */
  async #write(start: number, bytes: Uint8Array): Promise<void> {
    if (this.#damage !== undefined && start > this.#damage.start) return;
    const file = this.#fileAt(start);
    await writeAt(file, bytes, start % this.#fileSize);
  }

  #fileAt(offset: number): FileHandle {
    const base = offset - (offset % this.#fileSize);
    let file = this.#files.get(base);
    if (file === undefined) {
      file = this.#deps.fs.open(this.#work.pathOfLogFile(base), 'create');
      this.#files.set(base, file);
      file.truncateSync(this.#fileSize);
    }
    return file;
  }

  #wrote(start: number, end: number): void {
    if (this.#damage !== undefined && start > this.#damage.start) return;
    this.#ahead.set(start, end);
    for (let next = this.#ahead.get(this.#written); next !== undefined; next = this.#ahead.get(next)) {
      this.#ahead.delete(this.#written);
      this.#written = next;
    }
    this.#wake();
    const unsaved = this.#written - this.#work.state!.fetched;
    if (unsaved < this.#deps.saveEveryBytes && this.#files.size < MAX_OPEN_FILES) return;
    if (this.#failure !== undefined) return;
    void this.#saving.run(() => this.#save().catch(this.#fail));
  }

  async #save(): Promise<void> {
    const fetched = this.#written;
    const files = [...this.#files].filter(([base]) => base <= fetched);
    for (const [, file] of files) await syncFile(file);
    for (const folder of new Set(files.map(([, file]) => dirname(file.path)))) {
      await syncFolder(this.#deps.fs, folder);
    }
    for (const [base, file] of files) {
      if (base + this.#fileSize > fetched) continue;
      this.#files.delete(base);
      file.close();
    }
    this.#work.note({ fetched });
  }

  #noteDamage(logObject: LogObject, damage: BucketDamage): void {
    if (this.#damaged.has(logObject)) return;
    this.#damaged.add(logObject);
    const { start, end } = logObject;
    const known = this.#damage ?? { count: 0, start, end };
    this.#damage = { count: known.count + 1, start: Math.min(known.start, start), end: Math.max(known.end, end) };
    if (known.count < MAX_NAMED) this.#deps.logger.error(damage.message);
  }

  #damageText({ count, start, end }: { count: number; start: number; end: number }): string {
    const { log, from, end: logEnd } = this.#plan;
    const nextFile = Math.ceil(end / this.#fileSize) * this.#fileSize;
    const ways = [
      'put the objects back and run this again',
      start > from && `add --log-end ${start} for the log before the corruption`,
      nextFile < logEnd && `add --log-start ${nextFile} for the log after the corruption`,
    ];
    return `${log.bucket.url} lacks an intact copy of ${countOf(count, 'piece')}; ${ways.filter(Boolean).join(', or ')}`;
  }
}

/** Divides the part [from, to) of these log objects into ranges of at most `bytes` stored bytes. */
async function* rangesOf(
  logObjects: AsyncIterable<LogObject>,
  from: number,
  to: number,
  bytes: number,
): AsyncGenerator<Range> {
  for await (const logObject of logObjects) {
    const logObjectEnd = Math.min(logObject.end, to);
    const lastStored = Math.min(logObject.start + logObject.stored, to);
    for (let start = Math.max(logObject.start, from), end = start; start < logObjectEnd; start = end) {
      const storedEnd = Math.min(lastStored, start - ((start - logObject.start) % bytes) + bytes);
      end = storedEnd < lastStored ? storedEnd : logObjectEnd;
      yield { logObject, start, storedEnd, end };
    }
  }
}

function isOfDisk(error: unknown): boolean {
  return error instanceof GantryError && (error.code === 'IO' || error.code === 'DISK_FULL');
}
