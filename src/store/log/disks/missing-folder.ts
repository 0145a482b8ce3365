// Notices that one of the log's folders is missing, for the start and for the tools. If a folder in the middle is
// missing, the log has a gap. But without the folder of the newest files, the log only seems shorter, and new records
// would get offsets that are already in use. Without the folder of the oldest files, consumers would skip those
// messages as expired.
//
// A folder is suspect if it has no file of the log. That alone proves nothing, since it may be new, or retention may
// have emptied it. Gantry's note (folder-note.ts) decides. If RocketMQ ran last, the note may be outdated, and the
// remaining files are searched for signs of a missing one.
//
// A broker refuses to start if a folder that held part of the log is empty. There is one exception: if RocketMQ ran
// last and the empty folder held only the oldest files, those files may simply have expired, so the broker only warns.

import { systemClock, viewOf } from '../../../common/index.ts';
import { type FileSystem, withFile } from '../../../io/index.ts';
import { BLANK_BYTES, writeFiller } from '../../../message/index.ts';
import { DurableMark, StoreCheckpoint } from '../checkpoint/index.ts';
import { segmentName, segmentNames } from '../segment/index.ts';
import { allFolders, type FolderList, hasSeveralFolders } from './folder-list.ts';
import { type FolderNote, folderNotePath, readFolderNote } from './folder-note.ts';

/**
 * A filler is shorter than the message that did not fit, so it is enough to search this many bytes at a file's end for
 * it.
 */
const MAX_FILLER_BYTES = 16 * 1024 * 1024;

export interface FolderFindings {
  /**
   * Set if the log must not be used. `reason` continues a sentence that begins with the folder's path, and says what to
   * do.
   */
  readonly missing?: { readonly folder: string; readonly reason: string };
  /** Warnings about folders that have no files, where nothing proves that a file is missing. */
  readonly warnings: readonly string[];
}

/** Changes nothing. `fileSize` is the length of a file of the log. @throws GantryError IO. */
export function surveyFolders(fs: FileSystem, root: string, list: FolderList, fileSize: number): FolderFindings {
  const warnings: string[] = [];
  const note = readFolderNote(fs, root, (problem) => warnings.push(`${problem}, so a missing disk may go unnoticed`));
  if (note === undefined && !hasSeveralFolders(list)) return { warnings };
  const all = allFolders(list);
  const alias = sameFolderTwice(fs, all);
  if (alias !== undefined) return { missing: alias, warnings: [] };
  const paths = new Map<number, string>();
  const empty: string[] = [];
  for (const folder of all) {
    const names = segmentNames(fs, folder);
    for (const name of names) paths.set(Number(name), `${folder}/${name}`);
    // Most DLedger logs never had a plain log below them.
    if (names.length === 0 && (list.older.length > 1 || !list.older.includes(folder))) empty.push(folder);
  }
  const stateOf = (folder: string): string => (fs.stat(folder) === undefined ? 'does not exist' : 'has no log files');
  const checkpoint = StoreCheckpoint.load(fs, `${root}/checkpoint`);
  const isNoted = note !== undefined && isCurrent(fs, root, note, checkpoint);
  for (const [folder, base] of Object.entries(isNoted ? note.files : {})) {
    // The file may have been moved to another folder. If its folder still has others, that disk is there.
    if (paths.has(base) || (all.includes(folder) && segmentNames(fs, folder).length > 0)) continue;
    const [state, remedy] = all.includes(folder)
      ? [stateOf(folder), 'If its disk is not mounted, mount it']
      : ['is not among the folders of the log', 'Name it in storePathCommitLog or readOnlyCommitLogStorePaths'];
    const reason =
      `${state}, but held ${segmentName(base)}, which no other folder has. ${remedy}. ` +
      `To give its files up, take it out of the settings and delete ${folderNotePath(root)}`;
    return { missing: { folder, reason }, warnings: [] };
  }
  if (paths.size === 0 || empty.length === 0) return { warnings };
  const bases = [...paths.keys()].sort((a, b) => a - b);
  const refusal = ([folder, ...others]: string[], evidence: string): FolderFindings => {
    const likewise = others.length > 0 ? ` (and ${others.join(', ')} has none)` : '';
    const remedy = 'If its disk is not mounted, mount it. If it has no part of the log, take it out of the settings';
    return {
      missing: { folder: folder!, reason: `${stateOf(folder!)}${likewise}, and ${evidence}. ${remedy}` },
      warnings: [],
    };
  };
  // Files of another length mean a wrong setting, which loadSegments reports.
  if (!isNoted && fs.stat(paths.get(bases[0]!)!)?.size === fileSize) {
    const end = bases.find((base) => !paths.has(base + fileSize))! + fileSize;
    const goesOn =
      end <= bases.at(-1)! ||
      Math.max(checkpoint.confirmPhyOffset, checkpoint.logicsPhysicalOffset) > end ||
      endsWithFiller(fs, paths.get(end - fileSize)!, fileSize);
    if (goesOn) return refusal(empty, `the log continues in ${segmentName(end)}, which no folder has`);
    // A read-only folder is in the settings only because it has files, and these are usually the oldest.
    const readOnly = empty.filter((folder) => list.readOnly.includes(folder));
    if (readOnly.length > 0 && bases[0]! > 0) {
      return refusal(readOnly, `no folder has the log below offset ${bases[0]}`);
    }
  }
  const doubted = empty.filter((folder) => fs.stat(folder) === undefined || (!isNoted && bases[0]! > 0));
  const warning = (folder: string): string =>
    `${folder}, a folder of the log, ${stateOf(folder)}. No file is known to be missing; check that its disk is mounted`;
  return { warnings: [...warnings, ...doubted.map(warning)] };
}

/**
 * Finds a folder that the list reaches by two paths, as through a link. Each of its files would seem to exist twice.
 */
function sameFolderTwice(fs: FileSystem, folders: readonly string[]): FolderFindings['missing'] {
  const seen = new Map<string, string>();
  for (const folder of new Set(folders)) {
    const stat = fs.stat(folder);
    // Some systems have no ids, and those of Windows may be too large for a number.
    if (stat?.device === undefined || stat.id <= 0 || !Number.isSafeInteger(stat.id)) continue;
    const key = `${stat.device} ${stat.id}`;
    const other = seen.get(key);
    if (other !== undefined) return { folder, reason: `is the same folder as ${other}. Name only one in the settings` };
    seen.set(key, folder);
  }
  return undefined;
}

/**
 * Tells whether the note can still be trusted. It can't if another broker has run since, because that broker may have
 * removed any file.
 */
function isCurrent(fs: FileSystem, root: string, note: FolderNote, checkpoint: StoreCheckpoint): boolean {
  if (checkpoint.physicMsgTimestamp <= note.savedMs) return true;
  return DurableMark.load(fs, systemClock, root, checkpoint.values).found !== undefined;
}

/** Tells whether a file is closed by a filler. A broker writes that only when it goes on in the next file. */
function endsWithFiller(fs: FileSystem, path: string, fileSize: number): boolean {
  const tail = Buffer.alloc(Math.min(fileSize, MAX_FILLER_BYTES));
  withFile(fs, path, 'read', (file) => file.readSync(tail, 0, tail.length, fileSize - tail.length));
  // Only zeros follow the eight-byte head of a filler, so the last byte that is not zero must be in that head.
  const last = tail.findLastIndex((byte) => byte !== 0);
  const filler = Buffer.alloc(BLANK_BYTES);
  for (let at = Math.max(0, last - BLANK_BYTES + 1); at <= last; at++) {
    for (const hasEntries of [false, true]) {
      writeFiller(viewOf(filler), 0, tail.length - at, hasEntries);
      if (filler.equals(tail.subarray(at, at + BLANK_BYTES))) return true;
    }
  }
  return false;
}
