// The bytes of a kept file: its records as they were in the log, in the order of the log.
//
//   [ checksum, u32 ][ record ][ checksum, u32 ][ record ] …
//
// A checksum with its record is a frame. The checksum also depends on the frame's place in the file, so the search for
// the frame after corrupt bytes can't be misled by the body of a message.

import { crc32, crc32On, peekI64, promised, viewOf } from '../../common/index.ts';
import { type FileHandle, type FileSystem, withFileAsync, writeAt } from '../../io/index.ts';
import { MAGIC_V1, MAGIC_V2, MIN_RECORD_BYTES, PHYSICAL_OFFSET_AT } from '../../message/index.ts';
import type { KeptName } from './names.ts';

export const FRAME_HEAD_BYTES = 4;
/** A scan reads this much at a time, which also bounds the work between two turns of the event loop. */
const WINDOW_BYTES = 128 * 1024;
/** Both magics of a record begin with these bytes. */
const MAGIC_START = Buffer.from([0xda, 0xa3, 0x20]);
const MAGIC_AT = FRAME_HEAD_BYTES + 4;

/** One copy of a kept file. */
export interface KeptBytes extends KeptName {
  /** Returns exactly `length` bytes. Those that a truncated copy lacks are zeros. */
  read(at: number, length: number): Promise<Uint8Array>;
}

export interface Frame {
  /** Where the frame begins in its file. */
  readonly at: number;
  readonly record: Uint8Array;
}

export interface ScanOptions {
  /** Returns the intact frames that begin at a place, from another copy, or none. */
  repair?(at: number): Promise<readonly Frame[]>;
  /** Is told of the bytes [from, to), which hold no intact frame. */
  onCorrupt(from: number, to: number): void;
}

/** Reads a kept file on a disk. A missing file reads as zeros. */
export function keptBytesAt(fs: FileSystem, path: string, name: KeptName): KeptBytes {
  return { ...name, read: (at, length) => readPadded(fs, path, at, length) };
}

export async function readPadded(fs: FileSystem, path: string, at: number, length: number): Promise<Buffer> {
  if (fs.stat(path) === undefined) return Buffer.alloc(length);
  return await withFileAsync(fs, path, 'read', (file) => readOpen(file, at, length));
}

export async function readOpen(file: FileHandle, at: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  let got = file.readCached(bytes, 0, length, at);
  for (let count = 1; got < length && count > 0; got += count) {
    count = await promised<number>((done) => file.read(bytes, got, length - got, at + got, done));
  }
  return bytes.fill(0, got);
}

/** Tells whether `frame` is a whole frame, as it was written at this place. */
export function isIntactFrame(frame: Uint8Array, at: number): boolean {
  const view = viewOf(frame);
  const hasSize =
    frame.length > MIN_RECORD_BYTES && view.getInt32(FRAME_HEAD_BYTES) === frame.length - FRAME_HEAD_BYTES;
  return hasSize && view.getUint32(0) === checksumOf(frame.subarray(FRAME_HEAD_BYTES), at);
}

function checksumOf(record: Uint8Array, at: number): number {
  return (crc32(record) + at) >>> 0;
}

/** Returns the length that the frame at `bytes[from]` claims, or 0 if no frame of this file can begin like that. */
function claimedLength({ end, size, start }: KeptName, view: DataView, from: number, at: number): number {
  if (from + FRAME_HEAD_BYTES + MIN_RECORD_BYTES > view.byteLength) return 0;
  const magic = view.getInt32(from + MAGIC_AT);
  const length = FRAME_HEAD_BYTES + view.getInt32(from + FRAME_HEAD_BYTES);
  const position = peekI64(view, from + FRAME_HEAD_BYTES + PHYSICAL_OFFSET_AT);
  const fits = length > MIN_RECORD_BYTES && at + length <= size && position >= start && position < end;
  return fits && (magic === MAGIC_V1 || magic === MAGIC_V2) ? length : 0;
}

/** Returns some of the intact frames that follow one another from `at` on. There are none if that place is corrupt. */
export async function framesAt(file: KeptBytes, at: number): Promise<Frame[]> {
  let bytes = await file.read(at, Math.min(WINDOW_BYTES, file.size - at));
  const firstLength = claimedLength(file, viewOf(bytes), 0, at);
  if (firstLength > bytes.length) bytes = await file.read(at, firstLength);
  const view = viewOf(bytes);
  const frames: Frame[] = [];
  for (let from = 0, length = firstLength; length > 0; length = claimedLength(file, view, from, at + from)) {
    const frame = bytes.subarray(from, from + length);
    if (!isIntactFrame(frame, at + from)) break;
    frames.push({ at: at + from, record: frame.subarray(FRAME_HEAD_BYTES) });
    from += length;
  }
  return frames;
}

/** Yields all intact frames of a file, in batches. @throws what `file.read` throws. */
export async function* scanFrames(file: KeptBytes, options: ScanOptions): AsyncGenerator<readonly Frame[]> {
  for (let at = 0; at < file.size;) {
    let frames: readonly Frame[] = await framesAt(file, at);
    if (frames.length === 0) frames = (await options.repair?.(at)) ?? [];
    const last = frames.at(-1);
    const next = last === undefined ? await nextFrame(file, at + 1) : endOfFrame(last);
    if (last === undefined) options.onCorrupt(at, next);
    else yield frames;
    at = next;
  }
}

export function endOfFrame({ at, record }: Frame): number {
  return at + FRAME_HEAD_BYTES + record.length;
}

/** Returns where the first intact frame from `from` on begins, or the end of the file. */
async function nextFrame(file: KeptBytes, from: number): Promise<number> {
  for (let base = from + MAGIC_AT; base < file.size; base += WINDOW_BYTES) {
    const read = await file.read(base, Math.min(WINDOW_BYTES + MAGIC_START.length, file.size - base));
    const bytes = Buffer.from(read.buffer, read.byteOffset, read.length);
    for (let i = bytes.indexOf(MAGIC_START); i >= 0; i = bytes.indexOf(MAGIC_START, i + 1)) {
      if ((await framesAt(file, base + i - MAGIC_AT)).length > 0) return base + i - MAGIC_AT;
    }
  }
  return file.size;
}

/** Writes records as the frames that begin at `at`. Returns the bytes that it has written. */
export async function writeFrames(file: FileHandle, at: number, records: readonly Uint8Array[]): Promise<Uint8Array> {
  const bytes = Buffer.allocUnsafe(records.reduce((sum, { length }) => sum + FRAME_HEAD_BYTES + length, 0));
  let from = 0;
  for (const record of records) {
    from = bytes.writeUInt32BE(checksumOf(record, at + from), from);
    bytes.set(record, from);
    from += record.length;
  }
  await writeAt(file, bytes, at);
  return bytes;
}

/** Writes all records into an empty file. Returns its length, and its CRC. */
export async function writeAllFrames(
  file: FileHandle,
  batches: AsyncIterable<readonly Uint8Array[]>,
): Promise<{ size: number; crc: number }> {
  let [size, crc] = [0, 0];
  for await (const records of batches) {
    if (records.length === 0) continue;
    const bytes = await writeFrames(file, size, records);
    size += bytes.length;
    crc = crc32On(crc, bytes) >>> 0;
  }
  return { size, crc };
}
