// Only one process may open a store. With FFI we take Java's fcntl lock on byte 0 of `lock`. We also write
// `gantry/pid`, which works without FFI and within one process. Without FFI we can't keep a later Java broker out, but
// on Linux we see one that is running.

import * as fs from 'node:fs';
import { errorText, GantryError } from '../common/index.ts';
import { loadRecordLocks, lockHolderInProc, type RecordLocks } from './record-lock.ts';

/** Held for the life of the process, or until `release`. */
export interface StoreLock {
  /** `fcntl` keeps Java out too, `pid` keeps only Gantry out. */
  readonly kind: 'fcntl' | 'pid';
  /** Releases the lock; safe to repeat. `undo` also removes the files that locking created. */
  release(undo?: boolean): void;
}

export interface StoreLockOptions {
  /** How record locks are taken; null means not at all. The default is what this system has. */
  readonly recordLocks?: RecordLocks | null;
  /** What /proc/locks says. */
  readonly procLocks?: string;
}

/**
 * Takes the store at `root`, which must exist.
 * @throws GantryError STORE_LOCKED if another process, or this one, has it; then nothing in the directory has changed.
 */
export function lockStore(root: string, options: StoreLockOptions = {}): StoreLock {
  const lockPath = `${root}/lock`;
  const pidPath = `${root}/gantry/pid`;
  // Check this first: closing a second descriptor of `lock` would release this process's lock.
  refuseIfHeld(root, pidPath);
  const recordLocks = options.recordLocks === undefined ? loadRecordLocks() : (options.recordLocks ?? undefined);
  const before = { folder: fs.existsSync(`${root}/gantry`), lock: fs.existsSync(lockPath) };
  let fd: number | undefined;
  const giveUp = (undo: boolean): void => {
    if (undo && !before.lock) fs.rmSync(lockPath, { force: true });
    if (undo && !before.folder && isEmptyFolder(`${root}/gantry`)) fs.rmdirSync(`${root}/gantry`);
    if (fd !== undefined) fs.closeSync(fd);
  };
  try {
    if (recordLocks === undefined) refuseIfLocked(root, lockPath, options.procLocks);
    else fd = takeLock(root, lockPath, recordLocks);
    writePidFile(root, pidPath);
    if (fd !== undefined) fs.writeSync(fd, 'lock', 0);
  } catch (error) {
    if (error instanceof GantryError) {
      if (fd !== undefined) fs.closeSync(fd);
      throw error;
    }
    giveUp(true);
    if ((error as NodeJS.ErrnoException).code === 'ENOSPC') {
      throw new GantryError('DISK_FULL', `the disk of the store ${root} is full; make space, then start again`);
    }
    throw new GantryError('STORE_UNWRITABLE', `the store ${root} cannot be locked: ${errorText(error)}`, {
      cause: error,
    });
  }
  let held = true;
  return {
    kind: fd === undefined ? 'pid' : 'fcntl',
    release: (undo = false) => {
      if (!held) return;
      held = false;
      fs.rmSync(pidPath, { force: true });
      giveUp(undo);
    },
  };
}

function isEmptyFolder(path: string): boolean {
  return fs.existsSync(path) && fs.readdirSync(path).length === 0;
}

function takeLock(root: string, lockPath: string, recordLocks: RecordLocks): number {
  const fd = fs.openSync(lockPath, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o644);
  let taken = false;
  try {
    taken = recordLocks.take(fd);
    if (!taken) throw locked(root, recordLocks.holder(fd));
    return fd;
  } finally {
    if (!taken) fs.closeSync(fd);
  }
}

function refuseIfLocked(root: string, lockPath: string, procLocks: string | undefined): void {
  const holder = lockHolderInProc(lockPath, procLocks);
  if (holder !== undefined) throw locked(root, holder);
}

function locked(root: string, pid: number | undefined): GantryError {
  const who =
    pid === undefined || pid <= 0 ? 'another process' : pid === process.pid ? 'this process' : `process ${pid}`;
  return new GantryError(
    'STORE_LOCKED',
    `the store ${root} is in use by ${who}; stop that broker, or choose another directory with --store`,
  );
}

/** Process id, and a mark of its start, since ids are used again. */
interface Owner {
  pid: number;
  started: string;
}

function readPidFile(path: string): Owner | undefined {
  let text: string;
  try {
    text = fs.readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
  const [pid, started] = text.trim().split('\n');
  return pid !== undefined && /^\d+$/.test(pid) ? { pid: Number(pid), started: started ?? '' } : undefined;
}

function refuseIfHeld(root: string, pidPath: string): void {
  const owner = readPidFile(pidPath);
  if (owner !== undefined && isRunning(owner)) throw locked(root, owner.pid);
}

function isRunning(owner: Owner): boolean {
  if (owner.pid !== process.pid) {
    try {
      process.kill(owner.pid, 0);
    } catch (error) {
      // EPERM: it is there, and belongs to someone else.
      if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false;
    }
  }
  const mark = startMark(owner.pid);
  return mark === undefined || mark === owner.started;
}

/**
 * Distinguishes a process from a later one with the same id. On Linux it is the start time in ticks since boot.
 * Elsewhere only this process's start is known, to ten seconds.
 */
function startMark(pid: number): string | undefined {
  try {
    const stat = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is a name in parentheses that may hold blanks; the start is the 22nd.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19];
  } catch {
    return pid === process.pid ? String(Math.round((Date.now() - performance.now()) / 10_000)) : undefined;
  }
}

function writePidFile(root: string, path: string): void {
  fs.mkdirSync(`${root}/gantry`, { recursive: true });
  // Check again: two processes may have found the same stale file, and only one of them creates the new one.
  refuseIfHeld(root, path);
  fs.rmSync(path, { force: true });
  try {
    fs.writeFileSync(path, `${process.pid}\n${startMark(process.pid)}\n`, { flag: 'wx' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') throw locked(root, readPidFile(path)?.pid);
    // On a full disk it is there, and empty.
    fs.rmSync(path, { force: true });
    throw error;
  }
}
