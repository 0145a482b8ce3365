// Fetches the log into its files, several pieces at a time.

import { dirname } from 'node:path';
import { countOf, GantryError, type Logger } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
import { BucketDamage, type Piece, sharedEnd } from '../format/index.ts';
import { later } from '../target/directory-files.ts';
import type { RestorePlan } from './plan.ts';
import type { WorkDirectory } from './work-directory.ts';

/**
 * One connection to S3 delivers less than 100 MB/s, so several lanes fetch in parallel. Each lane has a buffer for a
 * piece.
 */
const LANES = 8;
/** After this many bytes the files are synced, and a later attempt need not fetch them again. */
export const SAVE_EVERY_BYTES: number = 64 * 1024 ** 2;
/** Pieces differ slightly in length. A lane's buffers are rounded up to this, so that they seldom have to grow. */
const BUFFER_STEP_BYTES = 64 * 1024;
const MAX_OPEN_FILES = 64;
const MAX_NAMED = 100;

export interface FetchDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly saveEveryBytes: number;
  readonly progress: (done: number, total: number) => void;
}

export class LogFetch {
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
  #doneBytes: number;
  #saving: Promise<void> | undefined;
  #failure: { error: unknown } | undefined;
  #damage: { count: number; start: number; end: number } | undefined;

  constructor(plan: RestorePlan, work: WorkDirectory, deps: FetchDependencies) {
    this.#plan = plan;
    this.#work = work;
    this.#deps = deps;
    this.#fileSize = plan.newest.fileSize;
    this.#written = work.state!.fetched;
    this.#doneBytes = this.#written - plan.from;
  }

  /** The log is durable on return. @throws BucketError, BucketDamage, GantryError BUCKET, REMOVED, IO, DISK_FULL */
  async run(): Promise<void> {
    const { log, newest, from, end } = this.#plan;
    const pieces = log.pieces(this.#written, end);
    try {
      // Create a file even for an empty log, which would otherwise begin at 0.
      if (from === end && from > 0) this.#fileAt(from);
      await Promise.all(Array.from({ length: LANES }, () => this.#lane(pieces).catch(this.#fail)));
      await this.#saving;
      // Don't sync again after a disk failure: a second sync could report success for bytes that are lost.
      if (!isOfDisk(this.#failure?.error)) await this.#save();
    } finally {
      for (const file of this.#files.values()) file.close();
    }
    if (this.#failure !== undefined) throw this.#failure.error;
    if (sharedEnd(newest, log.manifest) < end) {
      throw new GantryError('BUCKET', `the log in ${log.bucket.url} was cut while it was being fetched`);
    }
    if (this.#damage !== undefined) throw new GantryError('BUCKET', this.#damageText(this.#damage));
    if (this.#written < end) throw new GantryError('BUCKET', `${log.bucket.url} has no piece at ${this.#written}`);
  }

  readonly #fail = (error: unknown): void => {
    if (this.#failure === undefined || isOfDisk(error)) this.#failure = { error };
  };

  async #lane(pieces: AsyncGenerator<Piece>): Promise<void> {
    const { log, from, end } = this.#plan;
    const first = this.#work.state!.fetched;
    // New buffers for each piece would cause a full garbage collection every few pieces.
    let buffer = new Uint8Array(0);
    for (let next = await pieces.next(); !next.done && this.#failure === undefined; next = await pieces.next()) {
      const piece = next.value;
      const [start, stop] = [Math.max(piece.start, first), Math.min(piece.end, end)];
      const length = Math.min(piece.start + piece.stored, end) - start;
      if (piece.stored > buffer.length) {
        buffer = Buffer.allocUnsafeSlow(Math.ceil(piece.stored / BUFFER_STEP_BYTES) * BUFFER_STEP_BYTES);
      }
      try {
        if (length > 0) await this.#write(start, await log.read(start, start + length, buffer));
        this.#wrote(start, stop);
      } catch (error) {
        if (!(error instanceof BucketDamage)) throw error;
        this.#noteDamage(piece, error);
      }
      this.#doneBytes += stop - start;
      this.#deps.progress(this.#doneBytes, end - from);
      if (this.#files.size > MAX_OPEN_FILES) await this.#saving;
    }
  }

  /** Pieces after a damaged one are not written. They are still fetched, so that one attempt reports all the damage. */
  async #write(start: number, bytes: Uint8Array): Promise<void> {
    if (this.#damage !== undefined && start > this.#damage.start) return;
    const file = this.#fileAt(start);
    await later((done) => file.write(bytes, 0, bytes.length, start % this.#fileSize, done));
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
    const unsaved = this.#written - this.#work.state!.fetched;
    if (unsaved < this.#deps.saveEveryBytes && this.#files.size < MAX_OPEN_FILES) return;
    if (this.#failure !== undefined) return;
    this.#saving ??= this.#save()
      .catch(this.#fail)
      .finally(() => {
        this.#saving = undefined;
      });
  }

  async #save(): Promise<void> {
    const fetched = this.#written;
    const files = [...this.#files].filter(([base]) => base <= fetched);
    for (const [, file] of files) await later((done) => file.sync(done));
    for (const folder of new Set(files.map(([, file]) => dirname(file.path)))) {
      await later((done) => this.#deps.fs.syncDirectoryLater(folder, done));
    }
    for (const [base, file] of files) {
      if (base + this.#fileSize > fetched) continue;
      this.#files.delete(base);
      file.close();
    }
    this.#work.note({ fetched });
  }

  #noteDamage({ start, end }: Piece, damage: BucketDamage): void {
    const known = this.#damage ?? { count: 0, start, end };
    this.#damage = { count: known.count + 1, start: Math.min(known.start, start), end: Math.max(known.end, end) };
    if (known.count < MAX_NAMED) this.#deps.logger.error(damage.message);
  }

  #damageText({ count, start, end }: { count: number; start: number; end: number }): string {
    const { log, from, end: logEnd } = this.#plan;
    const nextFile = Math.ceil(end / this.#fileSize) * this.#fileSize;
    const ways = [
      'put the objects back and run this again',
      start > from && `add --log-end ${start} for the log before the damage`,
      nextFile < logEnd && `add --log-start ${nextFile} for the log after the damage`,
    ];
    return `${log.bucket.url} lacks a sound copy of ${countOf(count, 'piece')}; ${ways.filter(Boolean).join(', or ')}`;
  }
}

function isOfDisk(error: unknown): boolean {
  return error instanceof GantryError && (error.code === 'IO' || error.code === 'DISK_FULL');
}
