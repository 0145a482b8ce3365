// Writes replacement records over damaged ones. If the process is killed at any moment, the next start completes the
// work:
//
//   1 copy the damaged bytes to `gantry/cut`      2 save what will be written (`gantry/skip.json`)
//   3 change `abort` and the checkpoint, so that everything from the damage on is derived again
//   4 write the records and sync them             5 cut the index, and remove `skip.json` (`endSkip`)
//
// After a kill during 4, the next start finds damaged bytes again. It reads from `skip.json` which messages they held,
// because the fields that identified them may be overwritten by then. It checks every record that `skip.json` lists,
// and rewrites any that differs. A half-written one can look intact, because the body's CRC does not cover the property
// `gantryLost` that marks it as a replacement. After a kill later than step 4, the next start finds `skip.json` and
// only truncates the index. RocketMQ never replaces a record.

import { sameBytes } from '../../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, StateFile, withFile, writeWhole } from '../../../io/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import { bytesAt, type DamagedRun } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import { type Placeholder, placeholderBytes } from './placeholders.ts';
import type { SavedStore } from './survey.ts';

/** The index of indexMsgTimestamp among the checkpoint's values. */
const INDEX_TIME = 2;

interface Saved {
  version: 1;
  /**
   * The checkpoint's values before and after step 3. If the store's checkpoint matches neither, another broker has run
   * since, and the saved records are ignored. The index time is not compared.
   */
  checkpoints: [number[], number[]];
  records: Placeholder[];
}

/**
 * Writes `placeholders` over `runs`, durably. `before` has the start and store time of the last intact record before
 * the first run. @throws GantryError IO, DISK_FULL; the next start completes the work.
 */
export function skipRuns(
  input: SavedStore,
  runs: readonly DamagedRun[],
  placeholders: readonly Placeholder[],
  propertyCrc: boolean,
  before: { lastBefore: number; lastTime: number },
): void {
  const { fs, root, checkpoint } = input;
  const folder = `${root}/gantry`;
  makeDirectoryDurably(fs, `${folder}/cut`);
  const earlier = plannedSkip(fs, root, checkpoint);
  const records = [...earlier];
  for (const run of runs) {
    const isIn = ({ start }: Placeholder): boolean => start >= run.start && start < run.end;
    const then = earlier.filter(isIn);
    if (then[0]?.start === run.start && tiles(then, run.end)) continue;
    keepRunAside(input, run);
    records.push(...placeholders.filter(isIn));
  }
  fs.syncDirectory(`${folder}/cut`);
  records.sort((a, b) => a.start - b.start);
  const now = checkpoint.values;
  if (checkpoint.logicsPhysicalOffset >= runs[0]!.start) {
    checkpoint.logicsPhysicalOffset = Math.max(0, before.lastBefore);
    checkpoint.logicsMsgTimestamp = before.lastTime;
  } else if (checkpoint.logicsPhysicalOffset === 0) {
    checkpoint.logicsMsgTimestamp = Math.min(checkpoint.logicsMsgTimestamp, Math.max(0, before.lastTime - 1));
  }
  planFile(fs, root).save(
    JSON.stringify({ version: 1, checkpoints: [now, checkpoint.values], records } satisfies Saved),
  );

  if (fs.stat(`${root}/abort`) === undefined) writeWhole(fs, `${root}/abort`, '0', true);
  fs.syncDirectory(root);
  checkpoint.flush(true);
  writePlanned(input.files, records, propertyCrc);
}

/** Writes those records that are not there yet, durably. @throws GantryError IO, DISK_FULL. */
export function writePlanned(
  files: readonly SegmentFile[],
  records: readonly Placeholder[],
  propertyCrc: boolean,
): void {
  const written = new Set<SegmentFile>();
  for (const one of records) {
    const file = segmentAt(files, one.start);
    if (file === undefined) continue;
    const bytes = placeholderBytes(one, propertyCrc);
    const there = bytesAt(file, one.start, one.size);
    if (there === undefined) continue;
    if (!sameBytes(there, 0, bytes, 0, bytes.length)) {
      file.handle().writeSync(bytes, 0, bytes.length, one.start - file.base);
    }
    written.add(file);
  }
  for (const file of written) file.handle().syncSync();
}

/** Call this when everything derived has been truncated, too. @throws GantryError IO. */
export function endSkip(fs: FileSystem, root: string): void {
  planFile(fs, root).remove();
}

/** Whether the records follow one another without a gap up to `end`. */
function tiles(records: readonly Placeholder[], end: number): boolean {
  return records.every((one, i) => one.start + one.size === (records[i + 1]?.start ?? end));
}

function planFile(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/skip.json`, 'if missing or corrupt');
}

/** Returns the records that an unfinished skip was about to write, in log order. */
export function plannedSkip(fs: FileSystem, root: string, checkpoint: StoreCheckpoint): Placeholder[] {
  const parse = (text: string): Placeholder[] => {
    const { checkpoints, records, version } = JSON.parse(text) as Saved;
    const now = checkpoint.values;
    // indexMsgTimestamp may differ, because this start may have changed the index.
    const fits = checkpoints.some((then) => then.every((value, i) => i === INDEX_TIME || value === now[i]));
    if (version !== 1 || !fits) throw new Error('it belongs to another checkpoint');
    return records;
  };
  // If the file was torn while it was written, no record was overwritten yet.
  return planFile(fs, root).load(parse, () => {}) ?? [];
}

/** Copies the damaged bytes to `<root>/gantry/cut/skipped-<offset>-<time>`. The caller must sync the folder. */
function keepRunAside({ fs, clock, root, logger }: SavedStore, run: DamagedRun): void {
  const path = `${root}/gantry/cut/skipped-${String(run.start).padStart(20, '0')}-${clock.now()}`;
  withFile(fs, path, 'create', (out) => {
    const step = 1024 * 1024;
    for (let at = run.start; at < run.end; at += step) {
      const bytes = bytesAt(run.file, at, Math.min(step, run.end - at))!;
      out.writeSync(bytes, 0, bytes.length, at - run.start);
    }
    out.syncSync();
  });
  logger.warn(`${run.end - run.start} corrupt bytes of the log from offset ${run.start} on are kept aside in ${path}`);
}
