// Keeps a broker from starting on a store that a restore or a store command was changing when it was killed.

import { GantryError } from '../common/index.ts';
import { type FileSystem, readWhole } from '../io/index.ts';

/** This file is in a store for as long as `gantry restore` has not finished it. */
export const RESTORE_STATE = 'gantry/restore.json';

/**
 * A store command that was killed may have left files in its journal (docs/formats/store-files.md). A broker would
 * start without them, and after its first message the change could not be undone. A restore that was killed has left
 * only a part of the log.
 * @throws GantryError STORE_DAMAGED
 */
export function refuseHalfChangedStore(fs: FileSystem, root: string): void {
  if (fs.stat(`${root}/${RESTORE_STATE}`) !== undefined) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${root} is only half restored, as its file ${RESTORE_STATE} shows; run the same gantry restore again`,
    );
  }
  const number = lastJournalNumber(fs, root);
  if (number === 0) return;
  const folder = `${root}/gantry/journal/${number}`;
  const text = Buffer.from(readWhole(fs, `${folder}/journal.jsonl`) ?? []).toString();
  const hasSteps = text.includes('"path":');
  if (!hasSteps || text.includes('"op":"end"')) return;
  if (text.includes('"command":"migrate"')) {
    const advice = `run the same gantry store migrate again, or gantry store undo ${root} --yes`;
    throw new GantryError('STORE_DAMAGED', `the store is half moved between files and RocksDB; ${advice}`);
  }
  const advice = `run gantry store undo ${root} --yes, or move ${folder} away to keep the store as it is`;
  throw new GantryError('STORE_DAMAGED', `a command was interrupted while it changed the store; ${advice}`);
}

/** Returns the number of the store's newest journal, or 0 if it has none. Nine digits are kept/names.ts's mark. */
export function lastJournalNumber(fs: FileSystem, root: string): number {
  const names = fs.list(`${root}/gantry/journal`).filter((name) => /^[1-9]\d{0,7}$/.test(name));
  return Math.max(0, ...names.map(Number));
}
