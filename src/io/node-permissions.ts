// Modes and owners on the real disk.

import * as fs from 'node:fs';
import type { Permissions } from './file-system.ts';

const GROUP_BITS = 0o070;
/** The system refuses the change to this user, or the disk has no modes and owners. */
const REFUSALS = ['EPERM', 'EINVAL', 'ENOTSUP', 'ENOSYS'];
/** The endings of a file's next version while it is written, and of its backup copy. */
const SIBLING = /\.(tmp|next|new|bak)$/;

/** Returns undefined on Windows, where modes don't say who has access. */
export function permissionsOf({ mode, uid, gid }: fs.Stats): Permissions | undefined {
  return process.platform === 'win32' ? undefined : { mode: mode & 0o7777, uid, gid };
}

/** Implements `FileSystem.setPermissions`. */
export function setPermissions(path: string, { mode, uid, gid }: Permissions): void {
  const now = fs.statSync(path);
  // Only root can give a file away, but an owner can choose any of its own groups.
  const hasOwner = now.uid === uid && now.gid === gid;
  const hasGroup = hasOwner || isAllowed(fs.chownSync, path, uid, gid) || isAllowed(fs.chownSync, path, -1, gid);
  const wanted = hasGroup ? mode : mode & ~GROUP_BITS;
  if ((now.mode & 0o7777) !== wanted) isAllowed(fs.chmodSync, path, wanted);
}

/** Opens a file for writing, and creates it if it is absent. See `FileSystem.open`. */
export function openOrCreate(path: string, flags: number): number {
  const original = SIBLING.test(path) ? originalOf(path.replace(SIBLING, '')) : undefined;
  if (original === undefined) return fs.openSync(path, flags, 0o644);
  // What an interrupted save of a read-only file has left is read-only too, and could not be opened again.
  if ((original.mode & 0o200) === 0) fs.rmSync(path, { force: true });
  // The file starts private, because a descriptor that somebody opens now would outlast a later chmod.
  const fd = fs.openSync(path, flags, 0o600);
  try {
    setPermissions(path, original);
  } catch (error) {
    fs.closeSync(fd);
    throw error;
  }
  return fd;
}

/** After an interrupted save, only the backup copy may exist. */
function originalOf(path: string): Permissions | undefined {
  const options = { throwIfNoEntry: false } as const;
  const stat = fs.statSync(path, options) ?? fs.statSync(`${path}.bak`, options);
  return stat?.isFile() ? permissionsOf(stat) : undefined;
}

function isAllowed<A extends unknown[]>(change: (...args: A) => void, ...args: A): boolean {
  try {
    change(...args);
    return true;
  } catch (error) {
    if (REFUSALS.includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}
