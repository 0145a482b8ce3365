// Turns failures of the real disk into a GantryError.

import { constants } from 'node:os';
import { GantryError } from '../common/index.ts';

/** What a thread passes on of a system error. An Error that is posted to another thread loses these fields. */
export type SystemFailure = { code?: string | undefined; errno?: number | undefined };

/** Tells whether a system error means that the disk is full, or that a quota is used up. */
export function isNoSpace(error: unknown): boolean {
  const { code, errno } = error as SystemFailure;
  // Node gives EDQUOT the code UNKNOWN, so only its number tells it.
  return code === 'ENOSPC' || errno === -constants.errno.EDQUOT;
}

/** The code is DISK_FULL when there is no space, and IO for all else. `action` and `path` name what failed. */
export function ioError(error: unknown, action: string, path: string): GantryError {
  const { code } = error as SystemFailure;
  if (isNoSpace(error)) {
    const lack = code === 'ENOSPC' ? 'no space left' : 'no space left in the disk quota';
    return new GantryError('DISK_FULL', `${lack} while trying to ${action} ${path}`, { cause: error });
  }
  return new GantryError('IO', `cannot ${action} ${path}: ${code ?? String(error)}`, { cause: error });
}
