// Replaces old files by new ones, so that a crash at any point leaves all old files or all new ones.
//
//   new files synced in compacting/ ─► plan file saved ─► old renamed to .delete ─► new moved here ─► old deleted
//                                          └ from here on, a start completes the replacement
//
// A Java broker refuses to start while .delete files exist, so it never reads a mixture of old and new files.
// RocketMQ's CompactionLog#replaceFiles has no plan file, so it can't start after a crash in its own replacement
// either.

import { promised } from '../../common/index.ts';
import { type FileSystem, StateFile, syncFolder } from '../../io/index.ts';
import { segmentName } from '../log/segment/index.ts';
import { COMPACTING_FOLDER, DELETE_SUFFIX } from './compaction-format.ts';

/** One replacement. Files are identified by their first position in the log. */
export interface ReplacementPlan {
  readonly topic: string;
  readonly queueId: number;
  readonly remove: readonly number[];
  readonly put: readonly number[];
  /** The queue offset up to which the queue is compacted afterwards, or -1 for unknown. */
  readonly position: number;
}

const NAME = 'compaction-replacement.json';

function planPath(root: string): string {
  return `${root}/gantry/${NAME}`;
}

/** Saves a plan durably. From then on it will be completed, even after a crash. @throws GantryError IO, DISK_FULL. */
export function savePlan(fs: FileSystem, root: string, plan: ReplacementPlan): Promise<void> {
  return new StateFile(fs, planPath(root), 'never').saveLater(JSON.stringify(plan));
}

/** Returns the plan found at a start, or undefined if there is none or it was not completely written. */
export function loadPlan(fs: FileSystem, root: string): ReplacementPlan | undefined {
  return new StateFile(fs, planPath(root), 'never').load(JSON.parse, () => {}) ?? undefined;
}

/** Deletes the plan file after the replacement. @throws GantryError IO. */
export async function dropPlan(fs: FileSystem, root: string): Promise<void> {
  if (fs.stat(planPath(root)) === undefined) return;
  fs.remove(planPath(root));
  await syncFolder(fs, `${root}/gantry`);
}

/**
 * Renames the old files to `.delete` and moves the new files to their places, durably. May be repeated.
 * @throws GantryError IO.
 */
export async function moveUp(fs: FileSystem, folder: string, plan: ReplacementPlan): Promise<void> {
  const from = `${folder}/${COMPACTING_FOLDER}`;
  const waiting = plan.put.filter((base) => fs.stat(`${from}/${segmentName(base)}`) !== undefined);
  if (waiting.length === plan.put.length) {
    // If no new file was moved yet, every file with a normal name is an old one.
    for (const base of plan.remove) {
      const path = `${folder}/${segmentName(base)}`;
      if (fs.stat(path) !== undefined) fs.rename(path, `${path}${DELETE_SUFFIX}`);
    }
    await syncFolder(fs, folder);
  }
  for (const base of waiting) fs.rename(`${from}/${segmentName(base)}`, `${folder}/${segmentName(base)}`);
  if (fs.stat(from) !== undefined) await syncFolder(fs, from);
  await syncFolder(fs, folder);
}

/** Returns whether a folder contains an unfinished replacement. */
export function isBeingReplaced(fs: FileSystem, folder: string): boolean {
  return fs.list(folder).some((name) => name === COMPACTING_FOLDER || name.endsWith(DELETE_SUFFIX));
}

/** Deletes the `.delete` files and the `compacting` folder. @throws GantryError IO. */
export async function removeOld(fs: FileSystem, folder: string): Promise<void> {
  for (const name of fs.list(folder)) {
    if (name.endsWith(DELETE_SUFFIX)) await promised((end) => fs.removeLater(`${folder}/${name}`, end));
  }
  fs.removeTree(`${folder}/${COMPACTING_FOLDER}`);
  await syncFolder(fs, folder);
}
