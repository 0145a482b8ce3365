// Runs long work in small steps, with other work in between. For example, converting all topics or offsets to text in
// one go would block the event loop for a tenth of a second or more.

import { type Clock, nextTurn } from '../common/index.ts';
import { toJson } from '../remoting/index.ts';

/** Other work runs after this many ms, or after this many characters. */
const TURN_MS = 2;
const TURN_CHARS = 256 * 1024;
/** Other work runs after this many items. Each may take at most about a microsecond. */
const TURN_ITEMS = 2000;

/**
 * Joins pieces of text as UTF-8. Other work can run only between two pieces, so each must be made quickly. A source
 * with nothing to add may yield an empty piece to let other work run.
 */
export async function bytesInTurns(clock: Clock, pieces: Iterable<string>): Promise<Buffer> {
  const parts: Buffer[] = [];
  let until = clock.monotonic() + TURN_MS;
  let text = '';
  for (const piece of pieces) {
    text += piece;
    if (text.length < TURN_CHARS && clock.monotonic() < until) continue;
    parts.push(Buffer.from(text));
    text = '';
    await nextTurn(clock);
    until = clock.monotonic() + TURN_MS;
  }
  parts.push(Buffer.from(text));
  return Buffer.concat(parts);
}

/**
 * Yields the JSON of a map in pieces, one for each entry. An entry that is undefined gives an empty piece, at which
 * `bytesInTurns` can pause.
 */
export function* mapPieces(entries: Iterable<readonly [string, unknown] | undefined>): Generator<string> {
  let before = '{';
  for (const entry of entries) {
    if (entry === undefined) {
      yield '';
      continue;
    }
    yield `${before}${JSON.stringify(entry[0])}:${toJson(entry[1])}`;
    before = ',';
  }
  yield before === '{' ? '{}' : '}';
}

/** Calls `look` for each item. The collection may change meanwhile. */
export async function forEachInTurns<T>(clock: Clock, items: Iterable<T>, look: (item: T) => void): Promise<void> {
  let left = TURN_ITEMS;
  for (const item of items) {
    look(item);
    if (--left > 0) continue;
    left = TURN_ITEMS;
    await nextTurn(clock);
  }
}

/**
 * Runs several pieces of work one after the other, step by step. Short work is finished immediately. During long work,
 * other code runs in between, so tables may change from one step to the next.
 */
export class InTurns {
  readonly #clock: Clock;
  #works: Array<Iterator<unknown, void>> = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether there is unfinished work. */
  get isBusy(): boolean {
    return this.#works.length > 0;
  }

  /** Adds work to the end of the queue. Each step must be fast. */
  run(work: Iterator<unknown, void>): void {
    if (this.#works.push(work) === 1) this.#go();
  }

  /** Drops unfinished work. */
  stop(): void {
    this.#works = [];
  }

  #go(): void {
    const works = this.#works;
    for (let left = TURN_ITEMS; works.length > 0; ) {
      if (works[0]!.next().done === true) works.shift();
      else if (--left === 0) {
        this.#clock.soon(() => {
          if (works === this.#works) this.#go();
        });
        return;
      }
    }
  }
}
