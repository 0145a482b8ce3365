// Saves of a table that let other work run in between: one for a JSON file, and one for rows in RocksDB.

import { type Clock, errorText, GantryError, nextTurn } from '../common/index.ts';
import type { FileHandle, FileSystem } from '../io/index.ts';
import type { TableRows } from '../tables/index.ts';

interface Dependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly folder: string;
}

/** A sliced save lets other work run after this many ms, or after this many characters. */
const SLICE_MS = 2;
const SLICE_CHARS = 64 * 1024;
/** This many entries are compared between two readings of the clock. */
const LOOK_ENTRIES = 64;

export function asIoError(error: unknown): GantryError {
  return error instanceof GantryError ? error : new GantryError('IO', errorText(error), { cause: error });
}

export type SliceDone = (error: GantryError | undefined, overtaken: boolean) => void;

/**
 * Spreads one save over several event-loop turns. It has its own temporary file, so that `persist` may overtake it.
 * `done` is called exactly once.
 */
export class SlicedSave {
  readonly #deps: Dependencies;
  readonly #path: string;
  readonly #pieces: Iterator<string>;
  readonly #done: SliceDone;
  #file: FileHandle | undefined;
  #position = 0;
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

  get #fresh(): string {
    return `${this.#path}.next`;
  }

  #next(): void {
    const { clock } = this.#deps;
    const until = clock.monotonic() + SLICE_MS;
    let text = '';
    let ended = false;
    try {
      while (!ended && text.length < SLICE_CHARS) {
        const piece = this.#pieces.next();
        if (piece.done === true) ended = true;
        else text += piece.value;
        if (clock.monotonic() > until) break;
      }
    } catch (error) {
      this.#written(asIoError(error));
      return;
    }
    const file = this.#file!;
    const bytes = Buffer.from(text, 'utf8');
    file.write(bytes, 0, bytes.length, this.#position, (error) => {
      this.#position += bytes.length;
      if (error !== undefined || this.#cancelled) this.#written(error);
      else if (ended) file.sync((syncError) => this.#written(syncError));
      else clock.soon(() => this.#next());
    });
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

/**
 * Does the same as SlicedSave for a table in RocksDB. If it is cancelled, the save that overtakes it writes the changes
 * that this one has found.
 */
export class SlicedRowSave {
  readonly #clock: Clock;
  readonly #rows: TableRows;
  readonly #comparison: Iterator<void>;
  readonly #done: SliceDone;
  #cancelled = false;

  constructor(clock: Clock, rows: TableRows, comparison: Iterator<void>, done: SliceDone) {
    this.#clock = clock;
    this.#rows = rows;
    this.#comparison = comparison;
    this.#done = done;
  }

  start(): void {
    this.#run().then(
      () => this.#done(undefined, this.#cancelled),
      (error: unknown) => this.#done(this.#cancelled ? undefined : asIoError(error), this.#cancelled),
    );
  }

  cancel(): void {
    this.#cancelled = true;
  }

  async #run(): Promise<void> {
    const clock = this.#clock;
    let until = clock.monotonic() + SLICE_MS;
    for (let count = 1; this.#comparison.next().done !== true; count++) {
      if (count % LOOK_ENTRIES !== 0 || clock.monotonic() <= until) continue;
      await nextTurn(clock);
      if (this.#cancelled) return;
      until = clock.monotonic() + SLICE_MS;
    }
    await this.#rows.write();
  }
}
