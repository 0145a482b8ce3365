// Checks that an index file has the keys of some records of the log. Keys that it has lost are kept in memory, so that
// look-ups still find them.
//
// Units are stored in log order, so the units of neighbouring records can be read in one piece and compared. That
// finds damaged units, but not a damaged slot or link, which hides intact units from a look-up. So one sample key is
// also looked up through its slot. If the sample is not found, all keys are looked up.

import { firstReachedAsync, newList, peekI64, promised, viewOf } from '../../../common/index.ts';
import type { FileHandle } from '../../../io/index.ts';
import { type ChainDependencies, ChainWalk, type IndexFile, type IndexUnit } from './index-file.ts';
import { UNIT_BYTES } from './index-format.ts';
import { unitsOf } from './key-search.ts';

/** At most this many lost keys are kept, which takes about 10 MB. */
export const MAX_LOST_KEYS = 100_000;

/**
 * A key that millions of messages share has a chain of millions. So one look-up follows at most MAX_CHAIN_UNITS, and
 * all look-ups of one check together at most MAX_WALKED_UNITS. A key that is not reached within these limits is assumed
 * to be there.
 */
const MAX_CHAIN_UNITS = 1000;
const MAX_WALKED_UNITS = 10_000;

export interface ExpectedKey extends IndexUnit {
  readonly hash: number;
}

export class LostKeys {
  readonly #byHash = new Map<number, IndexUnit[]>();
  #count = 0;

  get isFull(): boolean {
    return this.#count >= MAX_LOST_KEYS;
  }

  of(hash: number): readonly IndexUnit[] {
    return this.#byHash.get(hash) ?? [];
  }

  has({ hash, physicalOffset }: ExpectedKey): boolean {
    return this.of(hash).some((unit) => unit.physicalOffset === physicalOffset);
  }

  /** Returns false if there is no room. */
  add(key: ExpectedKey): boolean {
    if (this.isFull) return false;
    this.#count++;
    this.#byHash.getOrInsertComputed(key.hash, newList).push(key);
    return true;
  }
}

/** `keys` are in the order of the log, and their units must have been written. @throws GantryError IO. */
export async function keysNotIn(
  deps: ChainDependencies,
  file: IndexFile,
  keys: readonly ExpectedKey[],
): Promise<ExpectedKey[]> {
  let left = MAX_WALKED_UNITS;
  const isFound = async ({ hash, physicalOffset }: ExpectedKey): Promise<boolean> => {
    if (left <= 0) return true;
    const walk = new ChainWalk(deps, file, { hash, begin: 0, end: Number.MAX_SAFE_INTEGER });
    walk.allowedUnits = Math.min(MAX_CHAIN_UNITS, left);
    left -= walk.allowedUnits;
    let isThere = false;
    for await (const unit of unitsOf(walk)) {
      isThere = unit.physicalOffset === physicalOffset;
      if (isThere) break;
    }
    left += walk.allowedUnits - 1;
    return isThere || walk.allowedUnits < 0;
  };
  const handle = deps.fs.open(file.path, 'read');
  const doubtful = await withoutUnit(handle, file, keys).finally(() => handle.close());
  const sample = keys[keys.length >> 1]!;
  const lost: ExpectedKey[] = [];
  for (const key of (await isFound(sample)) ? doubtful : keys) if (!(await isFound(key))) lost.push(key);
  return lost;
}

async function withoutUnit(handle: FileHandle, file: IndexFile, keys: readonly ExpectedKey[]): Promise<ExpectedKey[]> {
  const read = (unit: number, count: number): Promise<DataView> => {
    const bytes = new Uint8Array(count * UNIT_BYTES);
    const position = file.layout.unitPosition(unit);
    return promised((done) => handle.read(bytes, 0, bytes.length, position, (error) => done(error, viewOf(bytes))));
  };
  const end = file.header.indexCount;
  const first = await firstReachedAsync(1, end, async (unit) => {
    const view = await read(unit, 1);
    // The newest units may be in memory only, and are zeros in the file.
    const isWritten = view.getInt32(0) !== 0 || peekI64(view, 4) !== 0;
    return !isWritten || peekI64(view, 4) >= keys[0]!.physicalOffset;
  });
  // More units are read than there are keys, because units for tags are mixed in with them, even for records without
  // keys.
  const count = Math.min(end - first, 2 * keys.length + 16_384);
  const view = await read(first, count);
  const missing: ExpectedKey[] = [];
  let from = 0;
  for (const key of keys) {
    const { hash, physicalOffset } = key;
    const offsetAt = (unit: number): number => peekI64(view, unit * UNIT_BYTES + 4);
    // One unit with too high an offset is damaged. Two in a row belong to later records.
    const isBehind = (unit: number): boolean =>
      offsetAt(unit) > physicalOffset && (unit + 1 === count || offsetAt(unit + 1) > physicalOffset);
    let unit = from;
    for (; unit < count && !isBehind(unit); unit++) {
      if (offsetAt(unit) < physicalOffset) from = unit + 1;
      else if (offsetAt(unit) === physicalOffset && view.getInt32(unit * UNIT_BYTES) === hash) break;
    }
    if (unit === count || isBehind(unit)) missing.push(key);
  }
  return missing;
}
