// Java's FileChannel.lock is a record lock: fcntl on Linux and macOS, LockFileEx on Windows. Node offers neither.
// Through FFI (koffi, optional) we take the same lock. Without FFI we can only see who holds such a lock, and only on
// Linux.
//
// An fcntl lock belongs to process and file. Closing any descriptor of the file releases it, and a second lock by the
// same process succeeds. So nothing else in this process may open the file while it is locked.
//
//   struct flock, Linux 64 bit         struct flock, macOS
//   0  l_type    i16                   0  l_start   i64
//   2  l_whence  i16                   8  l_len     i64
//   8  l_start   i64                   16 l_pid     i32
//   16 l_len     i64                   20 l_type    i16
//   24 l_pid     i32                   22 l_whence  i16

import * as fs from 'node:fs';
import { resolve, toNamespacedPath } from 'node:path';
import { attempt, loadKoffi } from '../../common/index.ts';

/** Locks byte 0 of files for this process. */
export interface RecordLocks {
  /**
   * Takes a write lock on byte 0 of a file, which is made if it is missing, and writes `lock` there as RocketMQ does.
   * @throws Error if the system refuses for any reason other than an existing lock.
   */
  take(path: string): LockOutcome;
}

/** The outcome is the lock, or else the id of the process that holds it, if the system reports that. */
export type LockOutcome = { release: () => void } | { holder: number | undefined };

const CONTENT = Buffer.from('lock');

interface Layout {
  getLock: number;
  setLock: number;
  writeLock: number;
  unlocked: number;
  size: number;
  type: number;
  length: number;
  pid: number;
}

const LAYOUTS: Readonly<Record<string, Layout>> = {
  linux: { getLock: 5, setLock: 6, writeLock: 1, unlocked: 2, size: 32, type: 0, length: 16, pid: 24 },
  darwin: { getLock: 7, setLock: 8, writeLock: 3, unlocked: 2, size: 24, type: 20, length: 8, pid: 16 },
};

const SIXTY_FOUR_BIT = ['x64', 'arm64', 'riscv64', 'loong64', 'ppc64'];

interface Koffi {
  load(path: string | null): { func(prototype: string): (...args: unknown[]) => number };
  errno(): number;
  os: { errno: Readonly<Record<string, number>> };
}

/** Returns the record locks of this system, or undefined if koffi is not installed or the system is unknown. */
export function loadRecordLocks(): RecordLocks | undefined {
  const layout = SIXTY_FOUR_BIT.includes(process.arch) ? LAYOUTS[process.platform] : undefined;
  return attempt(() => {
    if (process.platform === 'win32') return windowsLocks(loadKoffi() as unknown as Koffi);
    return layout === undefined ? undefined : fcntlLocks(loadKoffi() as unknown as Koffi, layout);
  });
}

function fcntlLocks(koffi: Koffi, layout: Layout): RecordLocks {
  const fcntl = koffi.load(null).func('int fcntl(int fd, int cmd, ...)');
  const request = (): Buffer => {
    const flock = Buffer.alloc(layout.size);
    flock.writeInt16LE(layout.writeLock, layout.type);
    flock.writeBigInt64LE(1n, layout.length);
    return flock;
  };
  const holderOf = (fd: number): number | undefined => {
    const flock = request();
    if (fcntl(fd, layout.getLock, 'void *', flock) !== 0) return undefined;
    return flock.readInt16LE(layout.type) === layout.unlocked ? undefined : flock.readInt32LE(layout.pid);
  };
  return {
    take(path) {
      const fd = fs.openSync(path, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o644);
      let isTaken = false;
      try {
        if (fcntl(fd, layout.setLock, 'void *', request()) !== 0) {
          const errno = koffi.errno();
          if (errno === koffi.os.errno['EACCES'] || errno === koffi.os.errno['EAGAIN']) return { holder: holderOf(fd) };
          throw new Error(`fcntl failed with error ${errno}`);
        }
        fs.writeSync(fd, CONTENT, 0, CONTENT.length, 0);
        isTaken = true;
        return { release: () => fs.closeSync(fd) };
      } finally {
        if (!isTaken) fs.closeSync(fd);
      }
    },
  };
}

/** The constants of Windows that are used here. */
const Win = {
  /** This is GENERIC_READ | GENERIC_WRITE. */
  READ_AND_WRITE: 0xc000_0000,
  /** Others may read, write and delete the file, so that the lock alone keeps them out. */
  SHARE_ALL: 7,
  OPEN_ALWAYS: 4,
  /** This is LOCKFILE_EXCLUSIVE_LOCK | LOCKFILE_FAIL_IMMEDIATELY. */
  EXCLUSIVE_AT_ONCE: 3,
  OVERLAPPED_BYTES: 32,
  INVALID_HANDLE: -1,
  ERROR_LOCK_VIOLATION: 33,
  ERROR_DISK_FULL: 112,
} as const;

/**
 * On Windows a lock belongs to one handle, and only that handle can write to the locked byte. So the file is opened and
 * written through FFI too, and not with Node's functions.
 */
function windowsLocks(koffi: Koffi): RecordLocks {
  const kernel = koffi.load('kernel32.dll');
  const lastError = kernel.func('uint32 __stdcall GetLastError()');
  const open = kernel.func('intptr __stdcall CreateFileW(str16, uint32, uint32, void *, uint32, uint32, void *)');
  const lock = kernel.func('int __stdcall LockFileEx(intptr, uint32, uint32, uint32, uint32, void *)');
  const unlock = kernel.func('int __stdcall UnlockFile(intptr, uint32, uint32, uint32, uint32)');
  const write = kernel.func('int __stdcall WriteFile(intptr, void *, uint32, void *, void *)');
  const close = kernel.func('int __stdcall CloseHandle(intptr)');
  const failure = (call: string, number: number): Error =>
    Object.assign(new Error(`${call} failed with error ${number}`), {
      code: number === Win.ERROR_DISK_FULL ? 'ENOSPC' : 'EIO',
    });
  return {
    take(path) {
      const name = toNamespacedPath(resolve(path));
      const handle = open(name, Win.READ_AND_WRITE, Win.SHARE_ALL, null, Win.OPEN_ALWAYS, 0, null);
      if (handle === Win.INVALID_HANDLE) throw failure('CreateFileW', lastError());
      // The structure holds the position of the first locked byte, which is 0.
      const isLocked = lock(handle, Win.EXCLUSIVE_AT_ONCE, 0, 1, 0, Buffer.alloc(Win.OVERLAPPED_BYTES)) !== 0;
      const release = (): void => {
        // Without this, Windows may keep the lock for a while after the file is closed.
        if (isLocked) unlock(handle, 0, 0, 1, 0);
        close(handle);
      };
      if (isLocked && write(handle, CONTENT, CONTENT.length, Buffer.alloc(4), null) !== 0) return { release };
      const number = lastError();
      release();
      if (!isLocked && number === Win.ERROR_LOCK_VIOLATION) return { holder: undefined };
      throw failure(isLocked ? 'WriteFile' : 'LockFileEx', number);
    },
  };
}

/**
 * Finds the process that holds a lock on byte 0 of a file, without opening that file. It reads Linux's /proc/locks,
 * which doesn't show processes in other containers.
 */
export function lockHolderInProc(path: string, locks: string = readProcLocks()): number | undefined {
  const stat = fs.statSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return undefined;
  // A line looks like this: "1: POSIX  ADVISORY  WRITE 1234 fe:00:9986204 0 0".
  for (const line of locks.split('\n')) {
    const match = /^\d+: (?:POSIX|OFDLCK)\s+\S+\s+WRITE\s+(-?\d+)\s+([0-9a-f]+):([0-9a-f]+):(\d+)\s+0\s/.exec(line);
    if (match === null || Number(match[4]) !== stat.ino) continue;
    const pid = Number(match[1]);
    const device =
      Number.parseInt(match[2]!, 16) === major(stat.dev) && Number.parseInt(match[3]!, 16) === minor(stat.dev);
    // On a layered file system, /proc/locks and stat report different devices. In that case, check whether the process
    // has the file open.
    if (device || hasOpen(pid, path)) return pid;
  }
  return undefined;
}

function readProcLocks(): string {
  return attempt(() => fs.readFileSync('/proc/locks', 'utf8')) ?? '';
}

function major(device: number): number {
  return (device >>> 8) & 0xfff;
}

function minor(device: number): number {
  return (device & 0xff) | ((device >>> 12) & 0xfff00);
}

function hasOpen(pid: number, path: string): boolean {
  try {
    const real = fs.realpathSync(path);
    return fs.readdirSync(`/proc/${pid}/fd`).some((fd) => fs.readlinkSync(`/proc/${pid}/fd/${fd}`) === real);
  } catch {
    return false;
  }
}
