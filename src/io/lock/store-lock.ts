// Only one process may open a store. With FFI we take Java's record lock on byte 0 of `lock`. We also write
// `gantry/pid`, which works without FFI and within one process. Without FFI we can't keep a later Java broker out, but
// on Linux we see one that is running.

import * as fs from 'node:fs';
import { attempt, errorText, GantryError, systemClock } from '../../common/index.ts';
import { isNoSpace } from '../io-error.ts';
import { makeDirectorySync } from '../node-directory.ts';
import { isAlive, startMark } from '../process-identity.ts';
import { secondsRunning } from '../processes.ts';
import { loadRecordLocks, lockHolderInProc, type RecordLocks } from './record-lock.ts';

/**
 * If a process started this long after the pid file was written, it has only reused the id in that file. The margin is
 * needed because a process's start time is known only to a second or two.
 */
const START_SLACK_MS = 5000;

/** The lock is held until `release` is called or the process ends. */
export interface StoreLock {
  /** `record` keeps Java out too, `pid` keeps only Gantry out. */
  readonly kind: 'record' | 'pid';
  /** Releases the lock; safe to repeat. `undo` also removes the files that locking created. */
  release(undo?: boolean): void;
}

export interface StoreLockOptions {
  /** How record locks are taken; null means not at all. The default is what this system has. */
  readonly recordLocks?: RecordLocks | null;
  /** Replaces the text of /proc/locks. */
  readonly procLocks?: string;
}

/**
 * Takes the store at `root`, which must exist.
 * @throws GantryError STORE_LOCKED if another process, or this one, has it; then nothing in the directory has changed.
 */
export function lockStore(root: string, options: StoreLockOptions = {}): StoreLock {
  const lockPath = `${root}/lock`;
  const pidPath = `${root}/gantry/pid`;
  const recordLocks = options.recordLocks === undefined ? loadRecordLocks() : (options.recordLocks ?? undefined);
  const kind = recordLocks === undefined ? 'pid' : 'record';
  // Check this first: closing a second descriptor of `lock` would release this process's lock.
  refuseIfHeld(root, pidPath, kind);
  const before = { folder: fs.existsSync(`${root}/gantry`), lock: fs.existsSync(lockPath) };
  let unlock = (): void => {};
  const giveUp = (undo: boolean): void => {
    if (undo && !before.lock) fs.rmSync(lockPath, { force: true });
    if (undo && !before.folder && isEmptyFolder(`${root}/gantry`)) fs.rmdirSync(`${root}/gantry`);
    unlock();
  };
  let pidFile: number;
  try {
    if (recordLocks === undefined) refuseIfLocked(root, lockPath, options.procLocks);
    else unlock = takeLock(root, lockPath, pidPath, recordLocks);
    pidFile = writePidFile(root, pidPath, kind);
  } catch (error) {
    if (error instanceof GantryError) {
      unlock();
      throw error;
    }
    giveUp(true);
    if (isNoSpace(error)) {
      throw new GantryError(
        'DISK_FULL',
        `the disk of the store ${root} is full, or its quota is used up; make space, then start again`,
      );
    }
    throw new GantryError('STORE_UNWRITABLE', `the store ${root} cannot be locked: ${errorText(error)}`, {
      cause: error,
    });
  }
  let held = true;
  return {
    kind,
    release: (undo = false) => {
      if (!held) return;
      held = false;
      fs.closeSync(pidFile);
      fs.rmSync(pidPath, { force: true });
      giveUp(undo);
    },
  };
}

function isEmptyFolder(path: string): boolean {
  return fs.existsSync(path) && fs.readdirSync(path).length === 0;
}

function takeLock(root: string, lockPath: string, pidPath: string, recordLocks: RecordLocks): () => void {
  const outcome = recordLocks.take(lockPath);
  if ('release' in outcome) return outcome.release;
  // Windows does not report who holds a lock. If the holder is Gantry, the pid file names it.
  const named = readPidFile(pidPath)?.pid;
  const isOther = named !== undefined && named !== process.pid && isAlive(named);
  throw locked(root, outcome.holder ?? (isOther ? named : undefined));
}

function refuseIfLocked(root: string, lockPath: string, procLocks: string | undefined): void {
  const holder = lockHolderInProc(lockPath, procLocks);
  if (holder !== undefined) throw locked(root, holder);
}

function locked(root: string, pid: number | undefined, doubt = ''): GantryError {
  const who =
    pid === undefined || pid <= 0 ? 'another process' : pid === process.pid ? 'this process' : `process ${pid}`;
  return new GantryError(
    'STORE_LOCKED',
    `the store ${root} is in use by ${who}; stop that broker, or choose another directory${doubt}`,
  );
}

/** The lines of the pid file. Earlier versions wrote only the first two. */
interface Owner {
  pid: number;
  /** When the process started, as `startMark` returns it. */
  started: string | undefined;
  kind: string | undefined;
  /** The descriptor with which the owner keeps the pid file open. */
  fd: string | undefined;
  /** When the file was written. */
  writtenMs: number;
}

function readPidFile(path: string): Owner | undefined {
  return attempt(() => {
    const [pid = '', started, kind, fd] = fs.readFileSync(path, 'utf8').trim().split('\n');
    if (!/^[1-9]\d*$/.test(pid)) return undefined;
    return { pid: Number(pid), started, kind, fd, writtenMs: fs.statSync(path).mtimeMs };
  });
}

/**
 * Throws if the process that wrote the pid file still runs. A live id does not prove that: the file stays after a kill
 * or a reboot, and its id may belong to another program by now. `kind` is the kind of lock that we take.
 */
function refuseIfHeld(root: string, pidPath: string, kind: StoreLock['kind']): void {
  const owner = readPidFile(pidPath);
  if (owner === undefined || !isAlive(owner.pid)) return;
  const { pid } = owner;
  if (pid === process.pid && owner.fd !== undefined) {
    if (isOpenAs(pidPath, Number(owner.fd))) throw locked(root, pid);
    return;
  }
  // The copy of a running store has a copy of this file, which its owner does not have open.
  const isCopy = attempt(() => fs.statSync(`/proc/${pid}/fd/${owner.fd}`).ino !== fs.statSync(pidPath).ino);
  if (isCopy === true && kind === 'record' && owner.kind === 'record') return;
  const mark = startMark(pid);
  if (mark !== undefined) {
    if (mark === owner.started) throw locked(root, pid);
    return;
  }
  // The system releases a record lock when its process ends, so the attempt to take it shows whether the owner runs.
  if (kind === 'record' && owner.kind === 'record') return;
  const seconds = pid === process.pid ? process.uptime() : secondsRunning(pid);
  if (seconds !== undefined && systemClock.now() - 1000 * seconds > owner.writtenMs + START_SLACK_MS) return;
  throw locked(root, pid, `. If that process is no broker, remove ${pidPath}`);
}

/**
 * Whether the descriptor `fd` of this process refers to the file. All threads share the descriptors, so this also finds
 * a lock that another thread holds.
 */
function isOpenAs(path: string, fd: number): boolean {
  try {
    const open = fs.fstatSync(fd, { bigint: true });
    const named = fs.statSync(path, { bigint: true });
    return open.isFile() && open.ino === named.ino;
  } catch {
    return false;
  }
}

/** Returns the file's descriptor. */
function writePidFile(root: string, path: string, kind: StoreLock['kind']): number {
  makeDirectorySync(`${root}/gantry`);
  // Check again: two processes may have found the same stale file, and only one of them creates the new one.
  refuseIfHeld(root, path, kind);
  fs.rmSync(path, { force: true });
  let fd: number | undefined;
  try {
    fd = fs.openSync(path, 'wx');
    fs.writeFileSync(fd, `${process.pid}\n${startMark(process.pid) ?? '-'}\n${kind}\n${fd}\n`);
    return fd;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') throw locked(root, readPidFile(path)?.pid);
    // On a full disk the file was created, but stays empty.
    if (fd !== undefined) fs.closeSync(fd);
    fs.rmSync(path, { force: true });
    throw error;
  }
}
