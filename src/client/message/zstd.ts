// Reads ZSTD frames (RFC 8878) on versions of Node whose zlib can't. The library fzstd decodes; this file sets its
// limits.

import { Decompress } from 'fzstd';
import { bufferOf } from '../../common/index.ts';

const FRAME_MAGIC = 0xfd2fb528;
/** Frames that hold no data have a magic number from this one to 15 above it. */
const SKIPPABLE_MAGIC = 0x184d2a50;
const RLE_BLOCK = 1;
/**
 * The library copies a frame's whole window after each block, and the frame itself says how large that window is. So a
 * few crafted bytes could keep it busy for minutes. This limits the window size times the number of blocks. A body of
 * 256 MiB with a window of 2 MiB stays within the limit.
 */
const MAX_MOVED_BYTES = 2 ** 33;

/** @throws Error for damaged bytes, and if the result would be longer than `maxBytes` */
export function decodeZstd(body: Uint8Array, maxBytes: number): Uint8Array {
  if (movedBytes(bufferOf(body)) > MAX_MOVED_BYTES) throw new Error('its ZSTD window is too large');
  const pieces: Uint8Array[] = [];
  let length = 0;
  const decoder = new Decompress((piece) => {
    length += piece.length;
    if (length > maxBytes) throw new Error(`it has more than ${maxBytes} bytes`);
    pieces.push(piece);
  });
  decoder.push(body, true);
  return Buffer.concat(pieces, length);
}

/**
 * Returns how many bytes the library would copy, judging by the headers of all frames and blocks.
 * @throws Error if the last frame doesn't end exactly at the end of `bytes`
 */
function movedBytes(bytes: Buffer): number {
  let moved = 0;
  let at = 0;
  const read = (length: number): number => {
    if (at + length > bytes.length) throw new Error('its ZSTD frame is truncated');
    let value = 0;
    for (let i = length - 1; i >= 0; i--) value = 256 * value + bytes[at + i]!;
    at += length;
    return value;
  };
  while (at < bytes.length) {
    const magic = read(4);
    if (magic >>> 4 === SKIPPABLE_MAGIC >>> 4) {
      const length = read(4);
      at += length;
      continue;
    }
    if (magic !== FRAME_MAGIC) throw new Error('it is no ZSTD frame');
    const flags = read(1);
    const isSingleSegment = (flags & 0x20) !== 0;
    const descriptor = isSingleSegment ? 0 : read(1);
    if (read([0, 1, 2, 4][flags & 3]!) !== 0) throw new Error('it needs a ZSTD dictionary');
    const contentSize = read([Number(isSingleSegment), 2, 4, 8][flags >> 6]!);
    const window = isSingleSegment ? contentSize : 2 ** (10 + (descriptor >> 3)) * (1 + (descriptor & 7) / 8);
    for (let isLast = false; !isLast; moved += window) {
      const header = read(3);
      isLast = (header & 1) !== 0;
      at += ((header >> 1) & 3) === RLE_BLOCK ? 1 : header >> 3;
    }
    const hasChecksum = (flags & 4) !== 0;
    if (hasChecksum) at += 4;
  }
  if (at > bytes.length) throw new Error('its ZSTD frame is truncated');
  return moved;
}
