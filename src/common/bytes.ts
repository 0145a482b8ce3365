// Reads and writes 64-bit fields as numbers. That takes two 32-bit accesses through a DataView, and is several times
// faster than bigint (docs/design/store.md). All fields of the store and the protocol are big-endian and signed.

import { GantryError } from './errors.ts';

const TWO_32 = 0x1_0000_0000;
const ZERO = 0x30;

/**
 * Reads a signed big-endian 64-bit field as a number.
 * @throws GantryError `NUMBER_RANGE` when the value is outside +-(2^53 - 1): such bytes come from a damaged file or
 * peer.
 */
export function readI64(view: DataView, position: number): number {
  const value = view.getInt32(position) * TWO_32 + view.getUint32(position + 4);
  if (!Number.isSafeInteger(value)) {
    throw new GantryError('NUMBER_RANGE', `64-bit value at byte ${position} is beyond 2^53 - 1`);
  }
  return value;
}

/** Works like `readI64`, but rounds a value outside the safe range. It is for scans that check the value themselves. */
export function peekI64(view: DataView, position: number): number {
  return view.getInt32(position) * TWO_32 + view.getUint32(position + 4);
}

/** Writes a number (a safe integer) as a signed big-endian 64-bit field. */
export function writeI64(view: DataView, position: number, value: number): void {
  const high = Math.floor(value / TWO_32);
  view.setInt32(position, high);
  view.setInt32(position + 4, (value - high * TWO_32) | 0);
}

/** Writes the low 32 bits of a number, the highest first. */
export function writeI32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Returns a Buffer over the same bytes. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Returns a DataView over exactly the bytes of an array. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns a copy of `bytes[start, end)`. (A Buffer's own `slice` shares its memory, whatever the type says.) */
export function copyBytes(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes, start, end);
}

const { set } = Uint8Array.prototype;

/** Does `target.set(source, at)` for hot paths. On a Buffer, V8 looks that method up again at each call. */
export function setBytes(target: Uint8Array, source: Uint8Array, at: number): void {
  set.call(target, source, at);
}

/** Writes a non-negative safe integer as decimal digits. Returns the position after them. */
export function writeDigits(value: number, target: Uint8Array, at: number): number {
  let count = 1;
  for (let limit = 10; value >= limit; limit *= 10) count++;
  const end = at + count;
  let rest = value;
  for (let i = end - 1; i >= at; i--) {
    // Division of 32-bit integers is several times faster.
    const next = rest <= 0x7fff_ffff ? ((rest | 0) / 10) | 0 : Math.floor(rest / 10);
    target[i] = ZERO + (rest - next * 10);
    rest = next;
  }
  return end;
}

/** Works like `String` for a number such as a time in ms. V8 formats one above 2^31 as a double, which is slow. */
export function longText(value: number): string {
  if (value < 1e9 || !Number.isSafeInteger(value)) return `${value}`;
  const low = (value % 1e9) | 0;
  return `${((value - low) / 1e9) | 0}${`${low}`.padStart(9, '0')}`;
}

/**
 * Returns whether two ranges hold the same bytes. It is meant for names and keys: below about 100 bytes, a loop is
 * faster than a native call.
 */
export function sameBytes(a: Uint8Array, aStart: number, b: Uint8Array, bStart: number, length: number): boolean {
  for (let i = 0; i < length; i++) {
    if (a[aStart + i] !== b[bStart + i]) return false;
  }
  return true;
}

/**
 * Returns the position of the first `byte` in [start, end), or `end`. For short ranges it is faster than the native
 * call.
 */
export function indexOfByte(bytes: Uint8Array, byte: number, start: number, end: number): number {
  let i = start;
  // Each round takes four bytes, because the loop's overhead costs as much as comparing several bytes.
  for (const last = end - 4; i <= last; i += 4) {
    if (bytes[i] === byte) return i;
    if (bytes[i + 1] === byte) return i + 1;
    if (bytes[i + 2] === byte) return i + 2;
    if (bytes[i + 3] === byte) return i + 3;
  }
  while (i < end && bytes[i] !== byte) i++;
  return i;
}

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).toUpperCase().padStart(2, '0'));

/** Returns upper-case hex text, as RocketMQ writes ids. */
export function toHex(bytes: Uint8Array): string {
  let text = '';
  for (let i = 0; i < bytes.length; i++) text += HEX[bytes[i]!]!;
  return text;
}

const ZEROS = Buffer.alloc(4096);

/** Returns the length of `bytes[0, length)` without the zeros at its end. */
export function endOfData(bytes: Uint8Array, length: number = bytes.length): number {
  let end = length;
  while (end >= ZEROS.length && ZEROS.compare(bytes, end - ZEROS.length, end) === 0) end -= ZEROS.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}
