// Groups the errors of jobs and dead letters into kinds, so that the number of a request does not make each error unique.

import type { JobErrorCount } from './jobs.ts';

/** At most this many kinds are counted. */
const MAX_KINDS = 10_000;
/** This many characters hold the longest word that marks a status code, with what may follow it. */
const STATUS_CHARS = 9;

/** Errors that differ only in ids and numbers are of one kind. A status code tells kinds apart, so it stays. */
export function errorKindOf(error: string): string {
  const isStatus = (at: number): boolean =>
    /\b(http|smtp|status|code)\W{1,2}$/i.test(error.slice(Math.max(0, at - STATUS_CHARS), at));
  return error.replace(/[\w-]+/g, (word, at) => (!/\d/.test(word) || isStatus(at) ? word : '#'));
}

/** Counts errors by their kind. A kind keeps the text of its errors for as long as they are all equal. */
export class ErrorCounts {
  readonly #byKind = new Map<string | undefined, JobErrorCount>();
  /** The kind of the last error. Most jobs of an outage have the same one. */
  #last: { error: string | undefined; kind: string | undefined } = { error: undefined, kind: undefined };
  readonly #kindOf: (error: string) => string;

  constructor(kindOf: (error: string) => string = errorKindOf) {
    this.#kindOf = kindOf;
  }

  add(error: string | undefined, count: number): void {
    if (error !== this.#last.error) this.#last = { error, kind: error && this.#kindOf(error) };
    const { kind } = this.#last;
    const known = this.#byKind.get(kind);
    if (known === undefined) {
      if (this.#byKind.size < MAX_KINDS) this.#byKind.set(kind, { ...(error !== undefined && { error }), count });
      return;
    }
    known.count += count;
    if (known.error !== error) known.error = kind;
  }

  /** The most frequent kind comes first. */
  list(): JobErrorCount[] {
    return [...this.#byKind.values()].sort((a, b) => b.count - a.count);
  }
}
