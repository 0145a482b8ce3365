// Computes the HMAC-SHA1 of short requests with the OpenSSL that is part of Node, called by FFI (koffi, optional).
//
// An HMAC consists of two hashes, and each begins with a block that depends only on the password. With node:crypto,
// setting up a hash costs several times as much as the hashing, and those two blocks are hashed again for every
// request. OpenSSL's SHA1_Update can instead continue from a saved state.
//
// We pad the text ourselves (RFC 3174, section 4) and always pass whole blocks, so OpenSSL buffers nothing. The five
// words at the start of its SHA_CTX are therefore the whole state, and after the last block they are the digest.
//
//   memory   [ SHA_CTX ][ one block: a padded key, or the inner digest ][ text ... room for its padding ]

import { getFips } from 'node:crypto';
import { assert, loadKoffi, viewOf } from '../common/index.ts';

/** The sizes of a SHA-1 block and of its digest, in bytes. */
export const BLOCK = 64;
export const DIGEST = 20;
/** Longer texts go to node:crypto, whose set-up cost is negligible for them. */
export const MAX_TEXT_BYTES = 8192;

const STATE_WORDS = 5;
const INITIAL_STATE = Int32Array.of(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0);
/** A SHA_CTX has 96 bytes. */
const BLOCK_AT = 128;
const TEXT_AT = BLOCK_AT + BLOCK;
const END_MARK = 0x80;
/** The padding ends with the number of hashed bits, in this many bytes. */
const LENGTH_BYTES = 8;

type Update = (context: number, data: number, length: number) => number;

export class NativeSha1 {
  readonly #memory = new ArrayBuffer(TEXT_AT + MAX_TEXT_BYTES + 2 * BLOCK);
  readonly #state = new Int32Array(this.#memory, 0, STATE_WORDS);
  readonly #block = new Uint8Array(this.#memory, BLOCK_AT, BLOCK);
  readonly #blockView = viewOf(this.#block);
  /** Callers put the text here. */
  readonly text: Uint8Array = new Uint8Array(this.#memory, TEXT_AT);
  readonly #textView = viewOf(this.text);
  readonly #address: number;
  readonly #update: Update;

  /** @throws if koffi is not installed, or if this runtime does not export OpenSSL's function. */
  constructor() {
    if (getFips() === 1) throw new Error('in FIPS mode, all hashes must go through node:crypto');
    const koffi = loadKoffi();
    // Addresses are passed as numbers, which costs koffi much less than finding the memory of an array.
    this.#update = koffi.load(null).func('int SHA1_Update(uintptr_t context, uintptr_t data, size_t length)') as Update;
    this.#address = Number(koffi.address(this.#memory));
    if (!Number.isSafeInteger(this.#address)) throw new Error('the addresses of this system are too long');
  }

  /** Returns the state of a hash that has seen the first block of `paddedKey`. */
  stateAfter(paddedKey: Uint8Array): Int32Array {
    this.#block.set(paddedKey.subarray(0, BLOCK));
    this.#hash(INITIAL_STATE, BLOCK_AT, BLOCK);
    return this.#state.slice();
  }

  /**
   * Signs the first `length` bytes of `text`, given the states after the inner and the outer key. The digest is at the
   * start of the returned array, until the next call.
   */
  hmac(inner: Int32Array, outer: Int32Array, length: number): Uint8Array {
    assert(length >= 0 && length <= MAX_TEXT_BYTES, 'a text is too long for the memory of native SHA-1');
    this.#hash(inner, TEXT_AT, pad(this.#textView, length));
    this.#writeDigest();
    this.#hash(outer, BLOCK_AT, pad(this.#blockView, DIGEST));
    this.#writeDigest();
    return this.#block;
  }

  #hash(from: Int32Array, at: number, length: number): void {
    for (let i = 0; i < STATE_WORDS; i++) this.#state[i] = from[i]!;
    this.#update(this.#address, this.#address + at, length);
  }

  #writeDigest(): void {
    for (let i = 0; i < STATE_WORDS; i++) this.#blockView.setInt32(4 * i, this.#state[i]!);
  }
}

/** Pads a text of `length` bytes that follows the block of a key. Returns the padded length. */
function pad(text: DataView, length: number): number {
  const end = (length + LENGTH_BYTES + BLOCK) & -BLOCK;
  text.setUint8(length, END_MARK);
  for (let at = length + 1; at < end - 4; at += 4) text.setInt32(at, 0);
  text.setInt32(end - 4, 8 * (BLOCK + length));
  return end;
}
