// The names of a queue's open keys, in one buffer.

import { sameBytes } from '../../../../common/index.ts';
import { grown, NO_U16, NO_U32 } from './columns.ts';
import { KeyIndex } from './key-index.ts';
import type { KeyName, OpenKey } from './open-key.ts';

const NO_BYTES = Buffer.alloc(0);

export class KeyNames {
  readonly #seed: number;
  readonly #index = new KeyIndex();
  #bytes = NO_BYTES;
  #usedBytes = 0;
  #start = NO_U32;
  #length = NO_U16;
  /** A row keeps its room for the next key. New room is at least twice as large, so at most half is abandoned. */
  #room = NO_U16;

  /** The seed keeps a sender from choosing keys that fall into one bucket. No result depends on it. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  find(name: KeyName): OpenKey | undefined {
    const length = name.end - name.start;
    for (let key = this.#index.first(this.#hashOf(name)); key !== 0; key = this.#index.next(key)) {
      if (this.#length[key] !== length) continue;
      if (sameBytes(this.#bytes, this.#start[key]!, name.bytes, name.start, length)) return key;
    }
    return undefined;
  }

  /** Expects the new names to be a little longer than those so far, as counted ones are. */
  grow(rows: number): void {
    if (this.#usedBytes > 0) this.#growBytes((1.125 * rows) / this.#start.length);
    this.#start = grown(this.#start, rows);
    this.#length = grown(this.#length, rows);
    this.#room = grown(this.#room, rows);
    this.#index.grow(rows);
  }

  add(key: OpenKey, name: KeyName): void {
    const { bytes, end, start } = name;
    if (end - start > this.#room[key]!) this.#reserve(key, Math.max(end - start, 2 * this.#room[key]!));
    const target = this.#bytes;
    for (let from = start, to = this.#start[key]!; from < end; from++) target[to++] = bytes[from]!;
    this.#length[key] = end - start;
    this.#index.add(key, this.#hashOf(name));
  }

  remove(key: OpenKey): void {
    this.#index.remove(key);
  }

  textOf(key: OpenKey): string {
    return this.#bytes.toString('utf8', this.#start[key], this.#start[key]! + this.#length[key]!);
  }

  lengthOf(key: OpenKey): number {
    return this.#length[key]!;
  }

  /** Returns the end of the copy. */
  copy(key: OpenKey, target: Uint8Array, at: number): number {
    const start = this.#start[key]!;
    const length = this.#length[key]!;
    for (let i = 0; i < length; i++) target[at + i] = this.#bytes[start + i]!;
    return at + length;
  }

  #reserve(key: OpenKey, room: number): void {
    this.#start[key] = this.#usedBytes;
    this.#room[key] = room;
    this.#usedBytes += room;
    if (this.#usedBytes > this.#bytes.length) this.#growBytes(2);
  }

  #growBytes(factor: number): void {
    const larger = Buffer.alloc(Math.max(this.#bytes.length, Math.ceil(factor * this.#usedBytes)));
    larger.set(this.#bytes);
    this.#bytes = larger;
  }

  #hashOf({ bytes, end, start }: KeyName): number {
    let hash = this.#seed | 0;
    for (let at = start; at < end; at++) {
      hash = Math.imul(hash ^ bytes[at]!, 0x5bd1e995);
      hash ^= hash >>> 15;
    }
    return hash & 0xffff;
  }
}
