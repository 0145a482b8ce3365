// Computes CRC-32 (IEEE), masked to 31 bits as RocketMQ stores it. Below about 512 bytes a native call costs more than
// the work, so plain JavaScript does it, 16 bytes at a time. Longer ranges go to zlib, or to the optional package
// @node-rs/crc32, which uses the processor's vector instructions and is up to three times as fast.

import { createRequire } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import { crc32 as zlibCrc32 } from 'node:zlib';
import { errorText } from './errors.ts';

type Crc32 = (bytes: Uint8Array, running?: number) => number;

const NATIVE_FROM = 512;
/** The package takes some milliseconds to load. So it is loaded only after zlib has processed this many bytes. */
const LOAD_AFTER_BYTES = 4 * 1024 * 1024;
const TABLES = buildTables();

function buildTables(): Int32Array {
  const tables = new Int32Array(16 * 256);
  for (let n = 0; n < 256; n++) {
    let c = n;
    for (let k = 0; k < 8; k++) c = c & 1 ? (c >>> 1) ^ 0xedb88320 : c >>> 1;
    tables[n] = c;
  }
  for (let n = 0; n < 256; n++) {
    let c = tables[n]!;
    for (let t = 1; t < 16; t++) {
      c = tables[c & 0xff]! ^ (c >>> 8);
      tables[t * 256 + n] = c;
    }
  }
  return tables;
}

/** Chooses between zlib and the optional package. Both give the same results. */
export class LongCrc32 {
  /** Why the package could not be loaded, once that has been tried. */
  loadFailure: string | undefined;
  readonly #load: () => Crc32;
  #loaded: Crc32 | undefined;
  #zlibBytes = 0;

  constructor(load: () => Crc32) {
    this.#load = load;
  }

  of(bytes: Uint8Array): number {
    if (this.#loaded !== undefined) return this.#loaded(bytes);
    this.#zlibBytes += bytes.length;
    if (this.#zlibBytes >= LOAD_AFTER_BYTES) this.#loaded = this.#loadChecked();
    return zlibCrc32(bytes);
  }

  /** Continues the CRC `running`. */
  on(running: number, bytes: Uint8Array): number {
    return (this.#loaded ?? zlibCrc32)(bytes, running);
  }

  #loadChecked(): Crc32 {
    try {
      const loaded = this.#load();
      // A bundler or a test runner may have put a stub in the package's place.
      const probe = new Uint8Array(TABLES.buffer, 1);
      if (loaded(probe, 0xffff0000) !== zlibCrc32(probe, 0xffff0000)) {
        throw new Error('it gives another result than zlib');
      }
      return loaded;
    } catch (error) {
      this.loadFailure = errorText(error).split('\n')[0];
      return zlibCrc32;
    }
  }
}

/** @throws if the optional package is not installed. */
export function loadVectorCrc32(): Crc32 {
  return (createRequire(import.meta.url)('@node-rs/crc32') as { crc32: Crc32 }).crc32;
}

/**
 * Worker threads always use zlib. They live too briefly to gain from the package, and Node unloads it when they end.
 */
export const longCrc32: LongCrc32 = new LongCrc32(isMainThread ? loadVectorCrc32 : () => zlibCrc32);

/** Continues a CRC. Pass 0 first, then the previous result. Mask the final result with 0x7fffffff. */
export function crc32On(running: number, bytes: Uint8Array): number {
  return longCrc32.on(running, bytes);
}

/** Returns the CRC-32 of `bytes[start, end)`, masked with 0x7fffffff. */
export function crc32(bytes: Uint8Array, start = 0, end: number = bytes.length): number {
  return longCrc32.of(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end)) & 0x7fffffff;
}

/** Works like `crc32`, and is faster for a short range. `view` must cover exactly `bytes`. */
export function crc32In(bytes: Uint8Array, view: DataView, start: number, end: number): number {
  if (end - start >= NATIVE_FROM) return crc32(bytes, start, end);
  let crc = -1;
  let i = start;
  for (const last = end - 16; i <= last; i += 16) {
    const rest = fold(view.getInt32(i + 4, true), 0x800) ^ fold(view.getInt32(i + 8, true), 0x400);
    crc = rest ^ fold(view.getInt32(i + 12, true), 0) ^ fold(crc ^ view.getInt32(i, true), 0xc00);
  }
  for (; i + 4 <= end; i += 4) crc = fold(crc ^ view.getInt32(i, true), 0);
  for (; i < end; i++) crc = TABLES[(crc ^ bytes[i]!) & 0xff]! ^ (crc >>> 8);
  return (crc ^ -1) & 0x7fffffff;
}

/**
 * Returns the share of four bytes in a CRC, from the four tables at `table`. Callers fold the word that depends on the
 * running CRC last, so that the processor can work on the others ahead.
 */
function fold(word: number, table: number): number {
  const low = TABLES[table + 0x300 + (word & 0xff)]! ^ TABLES[table + 0x200 + ((word >>> 8) & 0xff)]!;
  return low ^ (TABLES[table + 0x100 + ((word >>> 16) & 0xff)]! ^ TABLES[table + (word >>> 24)]!);
}

/** The longest range for `copyWithCrc32`. Above it, two native calls are faster. */
export const COPY_WITH_CRC_LIMIT: number = NATIVE_FROM - 1;

/** Copies `source[start, end)` to `target[at...]` and returns its `crc32`, in one pass. */
export function copyWithCrc32(source: DataView, start: number, end: number, target: DataView, at: number): number {
  let crc = -1;
  let i = start;
  let to = at;
  for (const last = end - 16; i <= last; i += 16, to += 16) {
    const a = source.getInt32(i, true);
    const b = source.getInt32(i + 4, true);
    const c = source.getInt32(i + 8, true);
    const d = source.getInt32(i + 12, true);
    target.setInt32(to, a, true);
    target.setInt32(to + 4, b, true);
    target.setInt32(to + 8, c, true);
    target.setInt32(to + 12, d, true);
    crc = fold(b, 0x800) ^ fold(c, 0x400) ^ fold(d, 0) ^ fold(crc ^ a, 0xc00);
  }
  for (; i < end; i++, to++) {
    const byte = source.getUint8(i);
    target.setUint8(to, byte);
    crc = TABLES[(crc ^ byte) & 0xff]! ^ (crc >>> 8);
  }
  return (crc ^ -1) & 0x7fffffff;
}
