// Reads from a file only what the system has in memory, so that the reader never waits for a disk. That is Linux's
// preadv2 with RWF_NOWAIT, called by FFI (koffi, optional).

import { constants } from 'node:os';
import { assert, attempt, lazy, loadKoffi } from '../common/index.ts';

export const RWF_NOWAIT = 8;
/** On these architectures, a `struct iovec` is an address and a length of 64 bits each, with the low word first. */
const ARCHITECTURES = ['x64', 'arm64'];
const TWO_32 = 2 ** 32;
/** These say that the kernel or the file system lacks the flag. EAGAIN only says that this read would have to wait. */
const REFUSALS = ['EOPNOTSUPP', 'ENOSYS', 'EINVAL'] as const;
const FIRST_BYTE = new Uint8Array(new ArrayBuffer(1));

type Preadv2 = (fd: number, vector: number, count: number, position: number, flags: number) => number;

export class CachedReader {
  readonly #koffi = loadKoffi();
  readonly #preadv2 = this.#koffi
    .load(null)
    .func('intptr_t preadv2(int fd, uintptr_t vector, int count, int64_t position, int flags)') as Preadv2;
  readonly #vector = new Uint32Array(new ArrayBuffer(16));
  /** An array's memory no longer moves once its address has been taken, so the address can be cached. */
  readonly #addresses = new WeakMap<ArrayBufferView, number>();
  readonly #vectorAddress = this.#startOf(this.#vector);

  /** Returns the address of `target[at]`, for a read of `length` bytes. It is valid in every thread. */
  addressOf(target: Uint8Array, at: number, length: number): number {
    // The bounds must be checked here, since the system would write outside of the array unnoticed.
    assert(at >= 0 && length >= 0 && at + length <= target.length, 'a read runs over its target');
    return (this.#addresses.get(target) ?? this.#startOf(target)) + at;
  }

  /** Returns -1 after a miss or a failure. */
  read(fd: number, address: number, length: number, position: number): number {
    if (address > Number.MAX_SAFE_INTEGER) return -1;
    this.#vector[0] = address;
    this.#vector[1] = address / TWO_32;
    this.#vector[2] = length;
    return this.#preadv2(fd, this.#vectorAddress, 1, position, RWF_NOWAIT);
  }

  /** Reads the first byte of the file, and returns whether the system has refused RWF_NOWAIT. */
  isRefused(fd: number): boolean {
    if (this.read(fd, this.addressOf(FIRST_BYTE, 0, 1), 1, 0) >= 0) return false;
    const errno = this.#koffi.errno();
    return REFUSALS.some((name) => constants.errno[name] === errno);
  }

  #startOf(array: ArrayBufferView): number {
    const address = Number(this.#koffi.address(array));
    this.#addresses.set(array, address);
    return address;
  }
}

/** Returns this thread's reader, or undefined if the system has no such reads. */
export const cachedReader: () => CachedReader | undefined = lazy(() => {
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) return undefined;
  return attempt(() => new CachedReader());
});

/** Implements `FileHandle.readCached`. */
export function readCached(fd: number, target: Uint8Array, at: number, length: number, position: number): number {
  const reader = cachedReader();
  return Math.max(0, reader?.read(fd, reader.addressOf(target, at, length), length, position) ?? 0);
}

/** Implements `FileHandle.refusesCachedReads`. */
export function refusesCachedReads(fd: number): boolean {
  return cachedReader()?.isRefused(fd) ?? true;
}
