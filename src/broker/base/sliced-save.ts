// Saves the JSON file of a table, and lets other work run in between.

import { type Clock, crc32On, errorText, GantryError, TimeSlice } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
import type { MessageStore } from '../../store/index.ts';

/** The log whose retries and dead letters a table of progress must not overtake (I5). */
export type ProgressLog = Pick<MessageStore, 'flushLog' | 'hasUnsyncedCopies'>;

interface Dependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly folder: string;
  readonly log?: ProgressLog | undefined;
}

/** Call this between reading progress and making it durable. It waits for as long as the disk takes. */
export async function syncCopies(log: ProgressLog | undefined): Promise<void> {
  if (log?.hasUnsyncedCopies) await log.flushLog();
}

/** One write takes at most about this many characters. */
const SLICE_CHARS = 64 * 1024;

export function asIoError(error: unknown): GantryError {
  return error instanceof GantryError ? error : new GantryError('IO', errorText(error), { cause: error });
}

export type SliceDone = (error: GantryError | undefined, overtaken: boolean) => void;

/** One save in the background. It calls its `SliceDone` exactly once. */
export interface Save {
  start(): void;
  /** Is called when a save on the event loop overtakes this one. */
  cancel(): void;
}

/**
 * Spreads one save over several event-loop turns. It has its own temporary file, so that `persist` may overtake it.
 * `done` is called exactly once.
 */
export class SlicedSave implements Save {
  readonly #deps: Dependencies;
  readonly #path: string;
  readonly #pieces: Iterator<string>;
  readonly #done: SliceDone;
  #file: FileHandle | undefined;
  #position = 0;
  #crc = 0;
  #cancelled = false;

  constructor(deps: Dependencies, path: string, pieces: Iterator<string>, done: SliceDone) {
    this.#deps = deps;
    this.#path = path;
    this.#pieces = pieces;
    this.#done = done;
  }

  start(): void {
    try {
      this.#file = this.#deps.fs.open(this.#fresh, 'create');
      this.#file.truncateSync(0);
    } catch (error) {
      this.#written(asIoError(error));
      return;
    }
    this.#next();
  }

  /** The temporary file stays and will be overwritten. */
  cancel(): void {
    this.#cancelled = true;
  }

  /** The length and CRC of what is written. */
  get mark(): { bytes: number; crc: number } {
    return { bytes: this.#position, crc: this.#crc & 0x7fffffff };
  }

  get #fresh(): string {
    return `${this.#path}.next`;
  }

  #next(): void {
    const { clock } = this.#deps;
    const slice = new TimeSlice(clock, Number.POSITIVE_INFINITY);
    let text = '';
    let ended = false;
    try {
      while (!ended && text.length < SLICE_CHARS) {
        const piece = this.#pieces.next();
        if (piece.done === true) ended = true;
        else text += piece.value;
        if (slice.step()) break;
      }
    } catch (error) {
      this.#written(asIoError(error));
      return;
    }
    const file = this.#file!;
    const bytes = Buffer.from(text, 'utf8');
    if (bytes.length > 0) this.#crc = crc32On(this.#crc, bytes);
    file.write(bytes, 0, bytes.length, this.#position, (error) => {
      this.#position += bytes.length;
      if (error !== undefined || this.#cancelled) this.#written(error);
      else if (ended) file.sync((syncError) => this.#synced(syncError));
      else clock.soon(() => this.#next());
    });
  }

  #synced(error: GantryError | undefined): void {
    const { log } = this.#deps;
    if (error !== undefined || !log?.hasUnsyncedCopies) return this.#written(error);
    log.flushLog().then(
      () => this.#written(undefined),
      (failure: unknown) => this.#written(asIoError(failure)),
    );
  }

  /** Puts the complete new file in place, unless the save has failed or was overtaken. */
  #written(error: GantryError | undefined): void {
    this.#file?.close();
    this.#file = undefined;
    if (error !== undefined || this.#cancelled) {
      this.#done(this.#cancelled ? undefined : error, this.#cancelled);
      return;
    }
    const { fs, folder } = this.#deps;
    try {
      if (fs.stat(this.#path) !== undefined) fs.rename(this.#path, `${this.#path}.bak`);
      fs.rename(this.#fresh, this.#path);
    } catch (thrown) {
      this.#done(asIoError(thrown), false);
      return;
    }
    // If `persist` overtakes the save during this sync, its own sync covers these renames too.
    fs.syncDirectoryLater(folder, (failure) => this.#done(failure, this.#cancelled));
  }
}
