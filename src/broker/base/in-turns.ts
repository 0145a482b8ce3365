// The usual forms of work in time slices (`TimeSlice`). For example, converting all topics or offsets to text in
// one go would block the event loop for a tenth of a second or more.

import { type Clock, sumBy, TimeSlice } from '../../common/index.ts';
import { toJson } from '../../remoting/index.ts';

/** Text is turned into bytes in parts of this many characters. */
const PART_CHARS = 256 * 1024;
/** One step of a sort handles this many names. */
const SORTED_AT_ONCE = 2048;

/**
 * Joins pieces of text as UTF-8. Other work can run only between two pieces, so each must be made quickly. A source
 * with nothing to add may yield an empty piece to let other work run.
 */
export async function bytesInTurns(clock: Clock, pieces: Iterable<string>): Promise<Buffer> {
  const parts: Buffer[] = [];
  const slice = new TimeSlice(clock, Number.POSITIVE_INFINITY);
  let text = '';
  for (const piece of pieces) {
    text += piece;
    if (text.length < PART_CHARS && !slice.step()) continue;
    parts.push(Buffer.from(text));
    text = '';
    await slice.next();
  }
  parts.push(Buffer.from(text));
  if (parts.length === 1) return parts[0]!;
  // Most of the time of a long copy goes into the first use of new pages.
  const bytes = Buffer.allocUnsafe(sumBy(parts, ({ length }) => length));
  let at = 0;
  for (const part of parts) {
    at += part.copy(bytes, at);
    if (at < bytes.length && slice.step()) await slice.next();
  }
  return bytes;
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

/** Yields the JSON of a list in pieces, one for each item. */
export function* listPieces(items: Iterable<unknown>): Generator<string> {
  let before = '[';
  for (const item of items) {
    yield before + JSON.stringify(item);
    before = ',';
  }
  yield before === '[' ? '[]' : ']';
}

/** Calls `look` for each item. The collection may change meanwhile. */
export async function forEachInTurns<T>(clock: Clock, items: Iterable<T>, look: (item: T) => void): Promise<void> {
  const slice = new TimeSlice(clock);
  for (const item of items) {
    look(item);
    if (slice.step()) await slice.next();
  }
}

/** Returns the names in the order of `Array.sort`. */
export async function sortedInTurns(clock: Clock, names: readonly string[]): Promise<string[]> {
  const slice = new TimeSlice(clock, Number.POSITIVE_INFINITY);
  const sorted = async (from: number, to: number): Promise<string[]> => {
    if (slice.step()) await slice.next();
    if (to - from <= SORTED_AT_ONCE) return names.slice(from, to).sort();
    const middle = (from + to) >> 1;
    const left = await sorted(from, middle);
    const right = await sorted(middle, to);
    const merged: string[] = [];
    let i = 0;
    let k = 0;
    while (i < left.length && k < right.length) {
      const count = merged.push(left[i]! <= right[k]! ? left[i++]! : right[k++]!);
      if (count % SORTED_AT_ONCE === 0 && slice.step()) await slice.next();
    }
    return merged.concat(left.slice(i), right.slice(k));
  };
  return sorted(0, names.length);
}
