// Moves bytes between memory and a file without the page cache (O_DIRECT, which only Linux has). A backup is written
// once and seldom read. Through the cache, its bytes would cost a copy and a new page each, and would push out the log
// that consumers are reading.
//
// The address in memory, the position in the file and the length must all be multiples of the disk's block size, and
// not every file system allows it. So these functions do the part that they can, and the caller does the rest in the
// usual way.
//
// The upload holds at most two log objects of 16 MiB in memory. If the bucket is a directory on Linux, the upload
// bypasses the page cache. Each buffer for such writes reserves 10 GiB of address space but no memory, so the broker's
// virtual size looks large. Under `ulimit -v` or `node --jitless`, the upload uses the page cache instead.

import { readFileSync } from 'node:fs';
import { constants, type FileHandle, open } from 'node:fs/promises';
import type { TakeBytes } from './bucket.ts';

/** This is a multiple of the block size of common disks. */
const ALIGNMENT = 4096;
const WASM_PAGE_BYTES = 65_536;
const LIMITS = '/proc/self/limits';
const { O_DIRECT, O_RDONLY, O_WRONLY } = constants as typeof constants & { O_DIRECT?: number };

declare const WebAssembly: { Memory: new (pages: { initial: number }) => { buffer: ArrayBuffer } };

const alignedBuffers = new WeakSet<ArrayBufferLike>();
/** It is undefined until the first allocation. */
let canAlign: boolean | undefined;

/**
 * Allocates bytes that are fit for direct reads and writes, or ordinary ones where that is not possible.
 *
 * Node can neither ask for an aligned address nor tell a buffer's address, but the memory of WebAssembly is mapped in
 * whole pages. Each such memory reserves 10 GiB of addresses, however small it is. That costs nothing unless the
 * address space is limited (`ulimit -v`), so with a limit the bytes are ordinary ones.
 */
export function alignedBytes(length: number): Buffer {
  try {
    canAlign ??= O_DIRECT !== undefined && /^Max address space +unlimited/m.test(readFileSync(LIMITS, 'utf8'));
    if (canAlign && length >= WASM_PAGE_BYTES) {
      const { buffer } = new WebAssembly.Memory({ initial: Math.ceil(length / WASM_PAGE_BYTES) });
      alignedBuffers.add(buffer);
      return Buffer.from(buffer, 0, length);
    }
  } catch {
    // The limits can't be read, Node runs without WebAssembly, or the system has refused the memory. There is no second
    // try, because V8 stops the process for many full garbage collections before each refusal.
    canAlign = false;
  }
  return Buffer.allocUnsafeSlow(length);
}

/** Writes the beginning of `bytes` to the beginning of an existing file, and returns how many bytes it has written. */
export async function writeDirectly(path: string, bytes: Uint8Array): Promise<number> {
  const end = roundDown(bytes.length);
  let at = 0;
  await withDirectFile(path, O_WRONLY, bytes, async (file) => {
    while (at < end) at += (await file.write(bytes, at, end - at, at)).bytesWritten;
  });
  return at;
}

/** Reads [start, end) of a file through `buffer`, and returns the position up to which `take` has got the bytes. */
export async function scanDirectly(
  path: string,
  start: number,
  end: number,
  buffer: Uint8Array,
  take: TakeBytes,
): Promise<number> {
  let at = start;
  await withDirectFile(path, O_RDONLY, buffer, async (file) => {
    while (at < end) {
      const from = roundDown(at);
      const length = Math.min(roundDown(buffer.length), roundDown(end + ALIGNMENT - 1) - from);
      const to = Math.min(end, from + (await file.read(buffer, 0, length, from)).bytesRead);
      if (to <= at) return;
      take(buffer.subarray(at - from, to - from), at);
      at = to;
    }
  });
  return at;
}

/** Calls `use` if `bytes` are aligned. A refusal of direct access ends `use` early, and is not an error. */
async function withDirectFile(
  path: string,
  access: number,
  bytes: Uint8Array,
  use: (file: FileHandle) => Promise<void>,
): Promise<void> {
  if (!alignedBuffers.has(bytes.buffer) || bytes.byteOffset % ALIGNMENT !== 0) return;
  try {
    const file = await open(path, access | O_DIRECT!);
    await use(file).finally(() => file.close());
  } catch (error) {
    if (!['EINVAL', 'ENOTSUP'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}

function roundDown(position: number): number {
  return position - (position % ALIGNMENT);
}
