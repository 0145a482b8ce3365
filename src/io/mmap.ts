// Calls mmap through the optional package koffi, on 64-bit Linux. Everything that can wait for a disk runs in libuv's
// pool:
//
//   posix_fallocate ─► mmap into reserved addresses (MAP_FIXED) ─► madvise loads the pages ─► mlock
//
// When a mapping ends, anonymous memory is mapped over it, so that a stale reference reads zeros and never faults.
// Address ranges are reused together with their ArrayBuffer, because a buffer over such memory can't be detached.
// Callers must check the file's length regularly: touching a page of a truncated file kills the process (SIGBUS).
//
//   PROT_NONE 0  PROT_READ 1  PROT_WRITE 2
//   MAP_SHARED 1  MAP_PRIVATE 2  MAP_FIXED 0x10  MAP_ANONYMOUS 0x20  MAP_NORESERVE 0x4000
//   MADV_POPULATE_READ 22  MADV_POPULATE_WRITE 23 (Linux 5.14; before that, pages are fetched when they are touched)

import { attempt, GantryError, loadKoffi } from '../common/index.ts';
import type { DoneMapping, FileMapper, MapOptions, Mapping } from './file-mapper.ts';
import type { FileHandle } from './file-system.ts';

const READ_WRITE = 3;
const SHARED_FIXED = 0x11;
const ANONYMOUS = 0x4022;
const ANONYMOUS_FIXED = 0x4032;
const POPULATE_READ = 22;
const POPULATE_WRITE = 23;
const FAILED = 0xffff_ffff_ffff_ffffn;
const NO_SPACE = [28, 122];
const SIXTY_FOUR_BIT = ['x64', 'arm64', 'riscv64', 'loong64', 'ppc64'];

type Address = bigint;
interface Native<A extends unknown[], R> {
  (...args: A): R;
  async(...args: [...A, (error: unknown, result: R) => void]): void;
}
interface System {
  view: (address: Address, length: number) => ArrayBuffer;
  mmap: Native<[Address | null, number, number, number, number, number], Address>;
  madvise: Native<[Address, number, number], number>;
  mlock: Native<[Address, number], number>;
  fallocate: Native<[number, number, number], number>;
}

/** This address range stays reserved until the process ends. */
interface Slot {
  address: Address;
  buffer: ArrayBuffer;
}

/** Returns this system's mapper, or undefined where koffi is not installed or the system is not supported. */
export function loadFileMapper(): FileMapper | undefined {
  if (process.platform !== 'linux' || !SIXTY_FOUR_BIT.includes(process.arch)) return undefined;
  return attempt(() => {
    const koffi = loadKoffi();
    const library = koffi.load(null);
    const native = <A extends unknown[], R>(prototype: string): Native<A, R> => library.func(prototype) as Native<A, R>;
    const pageSize = native<[], number>('int getpagesize()');
    return new MmapMapper(pageSize(), {
      view: (address, length) => koffi.view(address, length),
      mmap: native('void *mmap(void *addr, size_t length, int prot, int flags, int fd, int64_t offset)'),
      madvise: native('int madvise(void *addr, size_t length, int advice)'),
      mlock: native('int mlock(void *addr, size_t length)'),
      fallocate: native('int posix_fallocate(int fd, int64_t offset, int64_t length)'),
    });
  });
}

class MmapMapper implements FileMapper {
  readonly pageBytes: number;
  readonly #system: System;
  readonly #free: Slot[] = [];

  constructor(pageBytes: number, system: System) {
    this.pageBytes = pageBytes;
    this.#system = system;
  }

  map(handle: FileHandle, position: number, length: number, options: MapOptions, done: DoneMapping): void {
    const { mmap, madvise, mlock, fallocate } = this.#system;
    const { fd, path } = handle;
    const failed = (what: string, detail: string): void =>
      done(new GantryError('IO', `cannot ${what} ${path}: ${detail}`), undefined);
    fallocate.async(fd, position, length, (error, code) => {
      if (error != null) return failed('reserve space in', String(error));
      if (NO_SPACE.includes(code)) {
        return done(new GantryError('DISK_FULL', `no space left while trying to reserve ${path}`), undefined);
      }
      if (code !== 0) return failed('reserve space in', `error ${code}`);
      const slot = this.#slot(length);
      if (slot === undefined) return failed('map', 'no addresses are left');
      mmap.async(slot.address, length, READ_WRITE, SHARED_FIXED, fd, position, (failure, address) => {
        if (failure != null || address === FAILED) {
          return failed('map', failure != null ? String(failure) : 'mmap failed');
        }
        const mapping = this.#mapping(slot, length);
        madvise.async(slot.address, length, options.writable ? POPULATE_WRITE : POPULATE_READ, () => {
          if (!options.lock) return done(undefined, mapping);
          mlock.async(slot.address, length, (_, locked) => {
            const lockRefusal = `mlock of ${length} bytes is refused: see ulimit -l`;
            done(undefined, locked === 0 ? mapping : { ...mapping, lockRefusal });
          });
        });
      });
    });
  }

  #mapping(slot: Slot, length: number): Mapping {
    return {
      bytes: new Uint8Array(slot.buffer, 0, length),
      end: () => {
        const { address, buffer } = slot;
        this.#system.mmap.async(address, buffer.byteLength, READ_WRITE, ANONYMOUS_FIXED, -1, 0, (error, result) => {
          // After a failure the file's pages are still mapped, so the range is not reused.
          if (error == null && result !== FAILED) this.#free.push(slot);
        });
      },
    };
  }

  #slot(length: number): Slot | undefined {
    const at = this.#free.findIndex(({ buffer }) => buffer.byteLength === roundUp(length, this.pageBytes));
    if (at >= 0) return this.#free.splice(at, 1)[0];
    const bytes = roundUp(length, this.pageBytes);
    const address = this.#system.mmap(null, bytes, 0, ANONYMOUS, -1, 0);
    if (address === FAILED) return undefined;
    return { address, buffer: this.#system.view(address, bytes) };
  }
}

function roundUp(value: number, unit: number): number {
  return Math.ceil(value / unit) * unit;
}
