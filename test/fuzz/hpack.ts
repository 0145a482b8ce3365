// Our HPACK decoder must read whatever a correct encoder writes, and refuse damaged blocks with its own error only.

import assert from 'node:assert/strict';
import { HeaderDecoder } from '../../src/proxy/transport/header-decoder.ts';
import { ConnectionFault } from '../../src/proxy/transport/http2-protocol.ts';
import { huffmanCodes } from '../../src/proxy/transport/huffman.ts';
import type { Dice } from './dice.ts';

export type Header = readonly [name: string, value: string];

const CODES = huffmanCodes();
const STATIC_ENTRIES = 61;
const READ_NAMES = [':path', 'authorization', 'grpc-timeout', 'x-mq-client-id'] as const;

/** An encoder that makes each of its choices at random. */
export class RandomEncoder {
  readonly #dice: Dice;
  /** The newest first. */
  readonly #table: Header[] = [];
  #limit = 4096;

  constructor(dice: Dice) {
    this.#dice = dice;
  }

  encode(headers: readonly Header[]): Buffer {
    const resize = this.#dice.oneIn(10) ? this.#resize(this.#dice.pick([0, 100, 1000, 4096])) : [];
    return Buffer.from([...resize, ...headers.flatMap((header) => this.#header(header))]);
  }

  #resize(limit: number): number[] {
    this.#limit = limit;
    this.#evict();
    return integer(0x20, 5, limit);
  }

  #header([name, value]: Header): number[] {
    const indexOf = (fits: (header: Header) => boolean): number => {
      const at = this.#dice.oneIn(5) ? -1 : this.#table.findLastIndex(fits);
      return at < 0 ? 0 : STATIC_ENTRIES + 1 + at;
    };
    const whole = indexOf((known) => known[0] === name && known[1] === value);
    if (whole > 0) return integer(0x80, 7, whole);
    const index = indexOf((known) => known[0] === name);
    const texts = [...(index === 0 ? this.#text(name) : []), ...this.#text(value)];
    if (this.#dice.oneIn(3)) return [...integer(this.#dice.pick([0, 0x10]), 4, index), ...texts];
    this.#table.unshift([name, value]);
    this.#evict();
    return [...integer(0x40, 6, index), ...texts];
  }

  #evict(): void {
    const size = (): number => this.#table.reduce((sum, [name, value]) => sum + name.length + value.length + 32, 0);
    while (size() > this.#limit) this.#table.pop();
  }

  #text(text: string): number[] {
    const bytes = [...Buffer.from(text, 'latin1')];
    if (this.#dice.oneIn(2)) return [...integer(0, 7, bytes.length), ...bytes];
    const groups =
      bytes
        .map((byte) => CODES[byte])
        .join('')
        .match(/.{1,8}/g) ?? [];
    return [...integer(0x80, 7, groups.length), ...groups.map((bits) => Number.parseInt(bits.padEnd(8, '1'), 2))];
  }
}

/** A number that begins in the last `bits` of a byte whose other bits are `prefix`. */
function integer(prefix: number, bits: number, value: number): number[] {
  const most = (1 << bits) - 1;
  if (value < most) return [prefix | value];
  const bytes = [prefix | most];
  let rest = value - most;
  for (; rest >= 0x80; rest >>= 7) bytes.push(0x80 | (rest & 0x7f));
  return [...bytes, rest];
}

/** Returns whether the damaged block was refused. */
export function fuzzHpack(dice: Dice): boolean {
  const encoder = new RandomEncoder(dice);
  const decoder = new HeaderDecoder();
  const values = ['', ...dice.times(8, () => dice.bytes(dice.int(dice.pick([10, 10, 300]))).toString('latin1'))];
  const headersOf = (): Header[] => dice.times(8, () => [dice.pick([...READ_NAMES, 'a', 'other']), dice.pick(values)]);
  // Other bytes lie on both sides of a block, as in a socket's chunk.
  const decode = (block: Buffer) =>
    decoder.decode(Buffer.concat([dice.bytes(3), block, dice.bytes(3)]), 3, 3 + block.length);
  for (const headers of dice.times(20, headersOf)) {
    const read = decode(encoder.encode(headers));
    for (const name of READ_NAMES) assert.equal(read[name], headers.findLast((header) => header[0] === name)?.[1]);
  }
  try {
    decode(dice.damaged(encoder.encode(headersOf())));
    return false;
  } catch (error) {
    if (!(error instanceof ConnectionFault)) throw error;
    return true;
  }
}
