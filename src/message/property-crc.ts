// The property CRC is the last 20 bytes of a record when `enabledAppendPropCRC` is on. They are the name, 0x01, ten
// digits and 0x02. The digits are the CRC without its top bit, in decimal with the least significant digit first,
// padded on the right with '0'. RocketMQ calls this MessageDecoder#createCrc32.
//
//   5f 5f 43 52 43 33 32 23 | 01 | d0 d1 ... d9 | 02

import { CRC_PROPERTY_BYTES, CRC_PROPERTY_NAME } from './layout.ts';

const NAME = Buffer.from(CRC_PROPERTY_NAME, 'latin1');
const DIGITS_AT = NAME.length + 1;

/** Writes the 20 bytes at `target[at...]`. */
export function writeCrcProperty(target: Uint8Array, at: number, crc: number): void {
  target.set(NAME, at);
  target[at + NAME.length] = 0x01;
  let rest = crc;
  for (let i = 0; i < 10; i++) {
    target[at + DIGITS_AT + i] = 0x30 + (rest % 10);
    rest = Math.floor(rest / 10);
  }
  target[at + DIGITS_AT + 10] = 0x02;
}

/** A quick test of the 20 bytes at `bytes[at...]`, which the block also passes with one corrupt byte. */
export function mayBeCrcProperty(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === NAME[0] || bytes[at + NAME.length] === 0x01;
}

export function hasCrcName(bytes: Uint8Array, at: number): boolean {
  for (let i = 0; i < NAME.length; i++) if (bytes[at + i] !== NAME[i]) return false;
  return bytes[at + NAME.length] === 0x01;
}

/** Whether the 20 bytes at `bytes[at...]` are the block for `crc`. */
export function crcPropertyMatches(bytes: Uint8Array, at: number, crc: number): boolean {
  if (!hasCrcName(bytes, at) || bytes[at + DIGITS_AT + 10] !== 0x02) return false;
  let rest = crc;
  for (let i = 0; i < 10; i++) {
    if (bytes[at + DIGITS_AT + i] !== 0x30 + (rest % 10)) return false;
    rest = (rest / 10) | 0;
  }
  return true;
}

/**
 * Whether the 20 bytes at `bytes[at...]` have the name or the digits of the block for `crc`. Damage to one of the two
 * leaves the other, so a record with neither was written without the block.
 */
export function resemblesCrcProperty(bytes: Uint8Array, at: number, crc: number): boolean {
  const block = Buffer.alloc(CRC_PROPERTY_BYTES);
  writeCrcProperty(block, 0, crc);
  const isSame = (start: number, end: number): boolean => block.compare(bytes, at + start, at + end, start, end) === 0;
  return isSame(0, NAME.length) || isSame(DIGITS_AT, DIGITS_AT + 10);
}
