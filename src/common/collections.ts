// Maps of collections, and values that are created at their first use.
//
// This folder cannot call `getOrInsertComputed` itself, because it is also type-checked with the dashboard's page, against
// what browsers have.

/** Returns a function that calls `create` at its first use, and then keeps returning that value, even if undefined. */
export function lazy<T>(create: () => T): () => T {
  let made: { value: T } | undefined;
  return () => {
    made ??= { value: create() };
    return made.value;
  };
}

// The following are for `getOrInsertComputed`. They spare the hot path a closure, and a collection for a known key.

export function newMap<K, V>(): Map<K, V> {
  return new Map();
}

export function newList<V>(): V[] {
  return [];
}

export function newSet<V>(): Set<V> {
  return new Set();
}

export function sumBy<T>(items: Iterable<T>, value: (item: T) => number): number {
  let sum = 0;
  for (const item of items) sum += value(item);
  return sum;
}

/** Removes a member of an inner map or set, and that collection once it is empty. Returns whether it was there. */
export function removeInner<K, L>(map: Map<K, Map<L, unknown> | Set<L>>, key: K, member: L): boolean {
  const inner = map.get(key);
  const wasThere = inner?.delete(member) === true;
  if (inner?.size === 0) map.delete(key);
  return wasThere;
}

/** Stores an entry as the newest, and drops the oldest if there are more than `maxSize` then. */
export function setNewest<K, V>(map: Map<K, V>, key: K, value: V, maxSize: number): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > maxSize) map.delete(map.keys().next().value!);
}

export function sameEntries<K, V>(a: ReadonlyMap<K, V>, b: ReadonlyMap<K, V>): boolean {
  if (a.size !== b.size) return false;
  for (const [key, value] of a) if (b.get(key) !== value) return false;
  return true;
}

const MAX_MEMOIZED = 4096;
const MAX_MEMOIZED_LENGTH = 512;

/**
 * Memoizes a function of two names. It is meant for keys of maps: V8 must flatten and hash a string that was just
 * joined, which costs much more than two look-ups with known strings.
 */
export function memoizeByNames<T>(make: (first: string, second: string) => T): (first: string, second: string) => T {
  const known = new Map<string, Map<string, T>>();
  let count = 0;
  return (first, second) => {
    const found = known.get(first)?.get(second);
    if (found !== undefined) return found;
    const made = make(first, second);
    if (first.length + second.length > MAX_MEMOIZED_LENGTH) return made;
    if (++count % MAX_MEMOIZED === 0) known.clear();
    known.set(first, (known.get(first) ?? new Map<string, T>()).set(second, made));
    return made;
  };
}

/** Shortens a short list. Setting its length would call into V8's runtime, and give up its memory. */
export function shorten(list: unknown[], length: number): void {
  while (list.length > length) list.pop();
}
