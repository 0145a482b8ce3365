// Collects which entries have changed, for one reader: a connection of the change feed, or a request that will be
// written to the journal. An entry is read only when it is sent, so one that changes often is sent once.

import { sumBy, toJson } from '../../../../common/index.ts';
import type { StateKind } from './kind.ts';

/** A reader that doesn't ask for its changes is given up at this many keys of one kind. */
const MAX_KEYS = 1_000_000;

interface Unsent {
  /** The keys that existed when a reader of everything began. */
  first: Iterator<string> | undefined;
  readonly changed: Set<string>;
}

export class Changes {
  /** Whether changes were dropped. The reader must then begin again. */
  hasOverflowed = false;
  readonly #unsent = new Map<StateKind, Unsent>();
  readonly #wantsRoutine: boolean;

  constructor(kinds: Iterable<StateKind>, what: 'everything' | 'changes') {
    this.#wantsRoutine = what === 'everything';
    for (const kind of kinds) {
      const first = what === 'everything' ? kind.entries?.keys()[Symbol.iterator]() : undefined;
      this.#unsent.set(kind, { first, changed: new Set() });
    }
  }

  get kinds(): StateKind[] {
    return [...this.#unsent.keys()];
  }

  /** The number of changed entries that are not taken yet. */
  get size(): number {
    return sumBy(this.#unsent.values(), ({ changed }) => changed.size);
  }

  note(kind: StateKind, key: string, isRoutine: boolean): void {
    // In the journal, an offset that pops have advanced could arrive without the earlier of their rows.
    if (isRoutine && !this.#wantsRoutine) return;
    const changed = this.#unsent.get(kind)?.changed;
    if (changed === undefined) return;
    if (changed.size < MAX_KEYS) changed.add(key);
    else this.hasOverflowed = true;
  }

  /** Adds the changed keys of another reader, also of kinds that this one did not watch. */
  add(other: Changes): this {
    for (const [kind, { changed }] of other.#unsent) {
      const own = this.#unsent.get(kind);
      if (own === undefined) this.#unsent.set(kind, { first: undefined, changed: new Set(changed) });
      else for (const key of changed) own.changed.add(key);
    }
    return this;
  }

  keysOf(kind: StateKind): string[] {
    return [...this.#unsent.get(kind)!.changed];
  }

  has(kind: StateKind): boolean {
    const { first, changed } = this.#unsent.get(kind)!;
    return first !== undefined || changed.size > 0;
  }

  /**
   * Yields the oldest unsent entries of a kind as a JSON object of about `maxChars` characters, in which a removed
   * entry is null. Returns true if some did not fit.
   */
  *take(kind: StateKind, maxChars: number): Generator<string, boolean> {
    const unsent = this.#unsent.get(kind)!;
    let chars = 0;
    const piece = (key: string, value: unknown): string => {
      const text = `${chars === 0 ? '' : ','}${JSON.stringify(key)}:${toJson(value ?? null)}`;
      chars += text.length;
      return text;
    };
    yield '{';
    while (unsent.first !== undefined && chars < maxChars) {
      const { done, value: key } = unsent.first.next();
      if (done === true) unsent.first = undefined;
      else {
        const value = kind.entries!.entry(key);
        yield value === undefined ? '' : piece(key, value);
      }
    }
    // A key that changes again meanwhile goes to the end of the set, and waits for the next call.
    let left = unsent.changed.size;
    for (const key of unsent.changed) {
      if (left === 0 || chars >= maxChars) break;
      left--;
      unsent.changed.delete(key);
      yield piece(key, kind.entries!.entry(key));
    }
    yield '}';
    return left > 0 || unsent.first !== undefined;
  }
}
