// A message's properties are stored as text: name 0x01 value 0x02 ... (docs/formats/commit-log.md). RocketMQ has this
// in MessageDecoder#string2messageProperties and messageProperties2String.
//
// Java stores them in the order of its HashMap. PropertyTable reproduces that order to write the same bytes:
//
//     slot = (h ^ h >>> 16) & (capacity - 1)      h = Java hash of the name
//     slots upward; inside a slot by insertion
//     capacity 128 for maps that a broker re-reads, doubled when more than 3/4 full
//
// The hot path uses PropertyTable, and other code the functions on a Map. A test checks that they agree.

import { bufferOf, indexOfByte, javaHashUtf8, javaStringHash, sameBytes } from '../common/index.ts';
import { copy } from './record-writer.ts';

const NAME_END = 0x01;
const PAIR_END = 0x02;
/** A Java broker reads properties into a HashMap of this capacity. */
const BROKER_CAPACITY = 128;
/** With this many properties or more, a hash table and a full sort replace the linear search and the insertion sort. */
const MANY = 48;
const INDEX_SLOTS = 256;

/** Spreads a Java hash as HashMap does. */
function spread(hash: number): number {
  return hash ^ (hash >>> 16);
}

/**
 * Computes FNV-1a, the hash of `#index`. The Java hash is not used there, because a sender can easily generate
 * thousands of names with the same Java hash, which would make every lookup slow.
 */
function indexHash(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
  return hash ^ (hash >>> 15);
}

export interface NameBytes {
  readonly bytes: Uint8Array;
  /** The Java hash of the name. */
  readonly hash: number;
}

export function nameBytes(name: string): NameBytes {
  return { bytes: Buffer.from(name, 'utf8'), hash: javaStringHash(name) };
}

/**
 * The properties of one message as ranges over bytes, in insertion order, without an object per property. `read` fills
 * it, `put` adds or replaces, `write` gives the stored text in Java's order. Callers keep one table and reuse it for
 * all messages.
 */
export class PropertyTable {
  count = 0;
  #source: Uint8Array[] = [];
  #hash = new Int32Array(32);
  /** Each entry has four numbers: nameStart, nameEnd, valueStart and valueEnd. */
  #range = new Int32Array(32 * 4);
  /** The indexes of the entries in the order in which they are written. `#sort` computes it. */
  #order = new Int32Array(32);
  #slot = new Int32Array(32);
  /** The hashes that `#order` was made for. */
  #sortedHash = new Int32Array(32);
  #sortedCount = -1;
  /**
   * A 32-bit Bloom filter of the entries' hashes. Most lookups ask for an absent name, and it rules these out quickly.
   */
  #bits = 0;
  /**
   * From MANY entries on, this hash table holds each entry's number + 1, by `indexHash`, and 0 in free slots. It uses
   * open addressing and is at most half full.
   */
  #index = new Int32Array(0);

  /**
   * Replaces the content by the pairs in `bytes[start, end)`. As in RocketMQ, a pair with an empty name or value is
   * dropped.
   */
  read(bytes: Uint8Array, start: number, end: number): void {
    this.count = 0;
    this.#bits = 0;
    let at = start;
    while (at < end) {
      const nameStart = at;
      let hash = 0;
      let highBits = 0;
      let byte = bytes[at]!;
      while (byte !== NAME_END && byte !== PAIR_END) {
        hash = (Math.imul(hash, 31) + byte) | 0;
        highBits |= byte;
        if (++at === end) return;
        byte = bytes[at]!;
      }
      const nameEnd = at++;
      if (byte === PAIR_END) continue;
      const valueStart = at;
      at = indexOfByte(bytes, PAIR_END, at, end);
      if (nameEnd > nameStart && at > valueStart) {
        if (highBits >= 0x80) hash = javaHashUtf8(bytes, nameStart, nameEnd);
        this.#add(bytes, hash, nameStart, nameEnd, valueStart, at);
      }
      at++;
    }
  }

  /**
   * Sets a property from bytes that stay unchanged until `write`. A replaced property keeps its place, as in a HashMap.
   */
  put(name: NameBytes, value: Uint8Array): void {
    this.putPair(name, this.#pair(name.bytes, value));
  }

  /**
   * Does the same as `put` without a copy, for a name and a value that are stored side by side in `pair[0, end)` (name
   * 0x01 value).
   */
  putPair(name: NameBytes, pair: Uint8Array, end: number = pair.length): void {
    const index = this.find(name);
    const nameLength = name.bytes.length;
    if (index >= 0) this.#set(index, pair, name.hash, 0, nameLength, nameLength + 1, end);
    else this.#append(pair, name.hash, 0, nameLength, nameLength + 1, end);
  }

  /** Removes a property if it is there. */
  removeNamed(name: NameBytes): void {
    const index = this.find(name);
    if (index >= 0) this.remove(index);
  }

  /** Removes entry `index`; the entries after it move up. */
  remove(index: number): void {
    const range = this.#range;
    for (let i = index + 1; i < this.count; i++) {
      this.#source[i - 1] = this.#source[i]!;
      this.#hash[i - 1] = this.#hash[i]!;
      range.copyWithin((i - 1) * 4, i * 4, i * 4 + 4);
    }
    this.count--;
    if (this.count >= MANY) this.#addToIndex(MANY - 1);
  }

  /** Returns the index of a property, -1 if absent. */
  find(name: NameBytes): number {
    return this.#find(name.hash, name.bytes, 0, name.bytes.length);
  }

  #find(hash: number, bytes: Uint8Array, nameStart: number, length: number): number {
    if (((this.#bits >>> (hash & 31)) & 1) === 0) return -1;
    if (this.count >= MANY) return this.#findIndexed(hash, bytes, nameStart, length);
    for (let i = 0; i < this.count; i++) {
      if (this.#hash[i] === hash && this.#hasName(i, bytes, nameStart, length)) return i;
    }
    return -1;
  }

  #findIndexed(hash: number, bytes: Uint8Array, nameStart: number, length: number): number {
    const index = this.#index;
    const mask = index.length - 1;
    let slot = indexHash(bytes, nameStart, nameStart + length) & mask;
    for (; index[slot] !== 0; slot = (slot + 1) & mask) {
      const i = index[slot]! - 1;
      if (this.#hash[i] === hash && this.#hasName(i, bytes, nameStart, length)) return i;
    }
    return -1;
  }

  #hasName(i: number, bytes: Uint8Array, nameStart: number, length: number): boolean {
    const start = this.#range[i * 4]!;
    return this.#range[i * 4 + 1]! - start === length && sameBytes(this.#source[i]!, start, bytes, nameStart, length);
  }

  /** Puts the entries from `first` on into the index. */
  #addToIndex(first: number): void {
    let from = first;
    if (this.count * 2 > this.#index.length || first + 1 === MANY) {
      let size = INDEX_SLOTS;
      while (size < 4 * this.count) size *= 2;
      this.#index = new Int32Array(size);
      from = 0;
    }
    const index = this.#index;
    const mask = index.length - 1;
    for (let i = from; i < this.count; i++) {
      let slot = indexHash(this.#source[i]!, this.#range[i * 4]!, this.#range[i * 4 + 1]!) & mask;
      while (index[slot] !== 0) slot = (slot + 1) & mask;
      index[slot] = i + 1;
    }
  }

  /** Returns the text of a value, or undefined if absent. */
  get(name: NameBytes): string | undefined {
    const index = this.find(name);
    return index < 0 ? undefined : this.valueText(index);
  }

  valueText(index: number): string {
    const source = this.#source[index]!;
    const start = this.#range[index * 4 + 2]!;
    return Buffer.from(source.buffer, source.byteOffset + start, this.#range[index * 4 + 3]! - start).toString('utf8');
  }

  nameAt(index: number): string {
    const bytes = this.#source[index]!.subarray(this.#range[index * 4], this.#range[index * 4 + 1]);
    return Buffer.from(bytes).toString('utf8');
  }

  /** Returns the bytes that hold entry `index`; its value is `[valueStart(index), valueEnd(index))` of them. */
  sourceOf(index: number): Uint8Array {
    return this.#source[index]!;
  }
  valueStart(index: number): number {
    return this.#range[index * 4 + 2]!;
  }
  valueEnd(index: number): number {
    return this.#range[index * 4 + 3]!;
  }

  /** Returns the Java hash of entry `index`'s name. */
  hashAt(index: number): number {
    return this.#hash[index]!;
  }

  /** Returns how many bytes `write` will take. */
  bytes(): number {
    let total = 0;
    for (let i = 0; i < this.count; i++) {
      total += this.#range[i * 4 + 1]! - this.#range[i * 4]! + this.#range[i * 4 + 3]! - this.#range[i * 4 + 2]! + 2;
    }
    return total;
  }

  /**
   * Writes the stored text at `target[at...]` in Java's order, and returns its end. The target needs room for
   * `bytes()`.
   */
  write(target: Uint8Array, at: number): number {
    const count = this.count;
    this.#sort();
    const order = this.#order;
    const range = this.#range;
    let p = at;
    for (let i = 0; i < count; i++) {
      const index = order[i]!;
      const r = index * 4;
      // In every source, name, 0x01 and value are adjacent, so one copy takes all three.
      p = copy(this.#source[index]!, range[r]!, range[r + 3]!, target, p);
      target[p++] = PAIR_END;
    }
    return p;
  }

  /** Returns where the value of entry `index` starts in the text that `write` has just written. */
  placeOf(index: number): number {
    const range = this.#range;
    let at = 0;
    let i = 0;
    for (; this.#order[i] !== index; i++) at += range[4 * this.#order[i]! + 3]! - range[4 * this.#order[i]!]! + 1;
    return at + range[4 * index + 2]! - range[4 * index]!;
  }

  /**
   * Sets `#order`. The previous order is reused if the names and their order are the same, as with one producer's
   * messages.
   */
  #sort(): void {
    const count = this.count;
    const hash = this.#hash;
    const sorted = this.#sortedHash;
    let same = count === this.#sortedCount;
    for (let i = 0; same && i < count; i++) same = hash[i] === sorted[i];
    if (same) return;
    let capacity = BROKER_CAPACITY;
    while (count > capacity * 0.75) capacity *= 2;
    const order = this.#order;
    const slot = this.#slot;
    if (count >= MANY) {
      for (let i = 0; i < count; i++) {
        order[i] = i;
        slot[i] = spread(hash[i]!) & (capacity - 1);
        sorted[i] = hash[i]!;
      }
      order.subarray(0, count).sort((a, b) => slot[a]! - slot[b]! || a - b);
      this.#sortedCount = count;
      return;
    }
    // This is a stable insertion sort by slot.
    for (let i = 0; i < count; i++) {
      const s = spread(hash[i]!) & (capacity - 1);
      let j = i - 1;
      while (j >= 0 && slot[j]! > s) {
        slot[j + 1] = slot[j]!;
        order[j + 1] = order[j]!;
        j--;
      }
      slot[j + 1] = s;
      order[j + 1] = i;
      sorted[i] = hash[i]!;
    }
    this.#sortedCount = count;
  }

  #add(
    bytes: Uint8Array,
    hash: number,
    nameStart: number,
    nameEnd: number,
    valueStart: number,
    valueEnd: number,
  ): void {
    // If a name occurs twice, the last value wins, and keeps the position of the first.
    const known = this.#find(hash, bytes, nameStart, nameEnd - nameStart);
    if (known >= 0) this.#set(known, bytes, hash, nameStart, nameEnd, valueStart, valueEnd);
    else this.#append(bytes, hash, nameStart, nameEnd, valueStart, valueEnd);
  }

  #append(
    bytes: Uint8Array,
    hash: number,
    nameStart: number,
    nameEnd: number,
    valueStart: number,
    valueEnd: number,
  ): void {
    if (this.count === this.#hash.length) this.#grow();
    this.#set(this.count++, bytes, hash, nameStart, nameEnd, valueStart, valueEnd);
    if (this.count >= MANY) this.#addToIndex(this.count - 1);
  }

  #set(
    index: number,
    bytes: Uint8Array,
    hash: number,
    nameStart: number,
    nameEnd: number,
    valueStart: number,
    valueEnd: number,
  ): void {
    this.#source[index] = bytes;
    this.#hash[index] = hash;
    this.#bits |= 1 << (hash & 31);
    const r = index * 4;
    this.#range[r] = nameStart;
    this.#range[r + 1] = nameEnd;
    this.#range[r + 2] = valueStart;
    this.#range[r + 3] = valueEnd;
  }

  #grow(): void {
    const size = this.#hash.length * 2;
    const grow = (old: Int32Array, length: number): Int32Array<ArrayBuffer> => {
      const fresh = new Int32Array(length);
      fresh.set(old);
      return fresh;
    };
    this.#hash = grow(this.#hash, size);
    this.#range = grow(this.#range, size * 4);
    this.#order = grow(this.#order, size);
    this.#slot = grow(this.#slot, size);
    this.#sortedHash = grow(this.#sortedHash, size);
  }

  #pair(name: Uint8Array, value: Uint8Array): Uint8Array {
    const pair = new Uint8Array(name.length + 1 + value.length);
    pair.set(name, 0);
    pair[name.length] = NAME_END;
    pair.set(value, name.length + 1);
    return pair;
  }
}

/**
 * Parses stored or sent property text by RocketMQ's rules: a pair needs a name and a value, and the last of several
 * pairs with the same name wins.
 */
export function parseProperties(text: string): Map<string, string> {
  const map = new Map<string, string>();
  forEachProperty(text, (name, value) => map.set(name, value));
  return map;
}

/** Calls `visit` for each pair that `parseProperties` accepts. */
export function forEachProperty(text: string, visit: (name: string, value: string) => unknown): void {
  for (let start = 0, at = -1; start < text.length;) {
    if (at < start) at = text.indexOf('\u0001', start);
    if (at < 0) break;
    const next = text.indexOf('\u0002', start);
    const end = next < 0 ? text.length : next;
    if (at > start && at < end - 1) visit(text.slice(start, at), text.slice(at + 1, end));
    start = end + 1;
  }
}

/** Does the same as `parseProperties`, from UTF-8 bytes. */
export function parsePropertyBytes(bytes: Uint8Array, start: number, end: number): Map<string, string> {
  return parseProperties(bufferOf(bytes).toString('utf8', start, end));
}

/** Returns the property text in the map's own order. */
export function propertiesText(properties: ReadonlyMap<string, string>): string {
  let text = '';
  for (const [name, value] of properties) text += `${name}\u0001${value}\u0002`;
  return text;
}

/**
 * Returns the property text in the order of a Java HashMap.
 * @param capacity 128 for maps that a broker re-read from text, 16 for maps that a client built.
 */
export function propertiesTextInJavaOrder(
  properties: ReadonlyMap<string, string>,
  capacity: number = BROKER_CAPACITY,
): string {
  let size = capacity;
  while (properties.size > size * 0.75) size *= 2;
  const entries = [...properties].map(([name, value], index) => {
    return { slot: spread(javaStringHash(name)) & (size - 1), index, text: `${name}\u0001${value}\u0002` };
  });
  entries.sort((a, b) => a.slot - b.slot || a.index - b.index);
  return entries.map((entry) => entry.text).join('');
}
