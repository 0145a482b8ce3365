// Finds the candidates of one key in all index files, newest first. The caller compares the real key.
//
// The walk along a chain ends at previous = 0 or before the query's begin, and goes only to smaller unit numbers. So
// that it skips no message, Gantry asks for a wider range and compares the records' own times.

import { GantryError } from '../../../common/index.ts';
import { run, type Steps } from '../../log/segment/index.ts';
import { type ChainDependencies, type ChainQuery, ChainWalk, type IndexFile, type IndexUnit } from './index-file.ts';

export interface KeySearchDependencies extends ChainDependencies {
  onDamage(file: IndexFile, what: string): void;
  /** The search goes on with the next file, unless this throws. */
  onUnreadable(file: IndexFile, error: GantryError): void;
}

/** It must be closed. */
export class KeySearch {
  readonly #deps: KeySearchDependencies;
  readonly #query: ChainQuery;
  /** The files that are left, and the keys that the files have lost. Both have the oldest first. */
  readonly #files: IndexFile[];
  readonly #lost: IndexUnit[];
  readonly #seen = new Set<number>();
  #walk: ChainWalk | undefined;

  constructor(deps: KeySearchDependencies, files: readonly IndexFile[], lost: readonly IndexUnit[], query: ChainQuery) {
    const { begin, end } = query;
    const oldest = files.findLastIndex((file) => !file.damaged && file.header.beginTimestamp < begin);
    this.#deps = deps;
    this.#query = query;
    this.#files = files.filter((file, i) => i >= oldest && (file.damaged || file.matches(begin, end)));
    this.#lost = lost.filter(({ storeTimestamp }) => storeTimestamp >= begin && storeTimestamp <= end);
  }

  /** Returns undefined at the end. */
  *next(): Steps<IndexUnit | undefined> {
    while (this.#lost.length > 0 || this.#walk !== undefined || this.#files.length > 0) {
      const unit = this.#lost.pop() ?? (yield* this.#nextInFile());
      if (unit === undefined) {
        this.close();
      } else if (!this.#seen.has(unit.physicalOffset)) {
        this.#seen.add(unit.physicalOffset);
        return unit;
      }
    }
    return undefined;
  }

  /** Returns the physical offsets of up to `limit` units, and closes the search. */
  *offsets(limit: number): Steps<number[]> {
    const offsets: number[] = [];
    try {
      while (offsets.length < limit) {
        const unit = yield* this.next();
        if (unit === undefined) break;
        offsets.push(unit.physicalOffset);
      }
    } finally {
      this.close();
    }
    return offsets;
  }

  close(): void {
    this.#walk?.close();
    this.#walk = undefined;
  }

  *#nextInFile(): Steps<IndexUnit | undefined> {
    const file = this.#walk?.file ?? this.#files.pop()!;
    // The times of a damaged file may be guessed, and then are up to 999 ms too late.
    const query = file.damaged ? { ...this.#query, end: this.#query.end + 999 } : this.#query;
    this.#walk ??= new ChainWalk(this.#deps, file, query);
    try {
      const unit = yield* this.#walk.next();
      if (this.#walk.damage !== undefined) this.#deps.onDamage(file, this.#walk.damage);
      return unit;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#deps.onUnreadable(file, error);
      return undefined;
    }
  }
}

/** Yields all units of a search, and closes it. */
export async function* unitsOf(search: KeySearch | ChainWalk): AsyncGenerator<IndexUnit, void, void> {
  try {
    for (let unit = await run(search.next()); unit !== undefined; unit = await run(search.next())) yield unit;
  } finally {
    search.close();
  }
}
