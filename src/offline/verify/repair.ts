// Moves damaged derived files aside, if the next start can rebuild them from the log.

import { basename } from 'node:path';
import { type FileSystem, makeDirectoryDurably } from '../../io/index.ts';
import { queueDatabasePath } from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { indexPaths } from './index-files.ts';

export interface Repair {
  moved: Array<{ from: string; to: string }>;
  /** The faults that remain: in the log, or in files that can't be rebuilt from the log alone. */
  left: Fault[];
}

/**
 * Moves what is damaged into `gantry/derived-damaged`. Nobody may have the store open.
 * @throws GantryError IO.
 *
 *   a queue             its folder, with its ext units; a batch queue leaves an empty one, which says what kind it is
 *   the index           the files from the first damaged one on
 *   the timer's files   the wheel; the timer log only with the wheel. The checkpoint says what was delivered, and stays
 *   compaction logs     queue files whose log file is whole. A damaged record is repaired when it is met, if the
 *                       CommitLog still has it
 */
export function repairStore(
  fs: FileSystem,
  root: string,
  { faults }: { faults: readonly Fault[] },
  rename: (from: string, to: string) => void = (from, to) => fs.rename(from, to),
): Repair {
  const repair: Repair = { moved: [], left: faults.filter((fault) => !isRebuilt(root, fault, faults)) };
  const aside = `${root}/gantry/derived-damaged`;
  const move = (from: string, name: string): void => {
    if (fs.stat(from) === undefined) return;
    makeDirectoryDurably(fs, aside);
    // Not every disk holds every character of a topic's name.
    const first = `${aside}/${name.replace(/[^\w%$+.-]/g, '_')}`;
    let to = first;
    for (let n = 2; fs.stat(to) !== undefined; n++) to = `${first}.${n}`;
    rename(from, to);
    fs.syncDirectory(aside);
    fs.syncDirectory(from.slice(0, from.lastIndexOf('/')));
    repair.moved.push({ from, to });
  };
  const filesOf = (of: Fault['of']): string[] => faults.filter((fault) => fault.of === of).map(({ file }) => file);
  moveQueues(fs, root, filesOf('queue'), move);
  moveIndex(fs, root, filesOf('index').sort()[0], move);
  moveTimer(fs, root, filesOf('timer'), move);
  const queueFiles = new Set(
    faults.filter((fault) => fault.of === 'compaction' && isRebuilt(root, fault, faults)).map(({ file }) => file),
  );
  for (const file of queueFiles) move(file, file.slice(root.length + 1).replaceAll('/', '-'));
  return repair;
}

/** Returns whether the next start rebuilds the faulty file. */
function isRebuilt(root: string, { of, file }: Fault, faults: readonly Fault[]): boolean {
  // A RocksDB is not moved aside: for a queue whose messages have all expired, only the database knows the next offset.
  if (of === 'queue') return !isQueueDatabase(root, file);
  if (of === 'index') return true;
  if (of === 'timer') return !file.startsWith(`${root}/config/`);
  const queueFiles = `${root}/compaction/compactionCq/`;
  if (of === 'log' || !file.startsWith(queueFiles)) return false;
  const folder = (path: string): string => path.slice(0, path.lastIndexOf('/'));
  const logFolder = `${root}/compaction/compactionLog/${folder(file).slice(queueFiles.length)}`;
  return faults.every((other) => folder(other.file) !== logFolder);
}

function isQueueDatabase(root: string, path: string): boolean {
  const isInOwnFolder = path === queueDatabasePath(root, true);
  const isInQueueFolder = path === queueDatabasePath(root, false);
  return isInOwnFolder || isInQueueFolder;
}

type Move = (from: string, name: string) => void;

function moveQueues(fs: FileSystem, root: string, files: readonly string[], move: Move): void {
  const namesOf = (file: string): string[] => file.slice(root.length + 1).split('/', 3);
  for (const folder of new Set(files.map((file) => namesOf(file).join('/')))) {
    const [kind, topic, queueId] = folder.split('/') as [string, string?, string?];
    if (queueId === undefined) continue;
    if (kind === 'batchconsumequeue') {
      move(`${root}/${folder}`, `${topic}-${queueId}`);
      makeDirectoryDurably(fs, `${root}/${folder}`);
      continue;
    }
    move(`${root}/consumequeue/${topic}/${queueId}`, `${topic}-${queueId}`);
    move(`${root}/consumequeue_ext/${topic}/${queueId}`, `${topic}-${queueId}-ext`);
  }
}

function moveIndex(fs: FileSystem, root: string, first: string | undefined, move: Move): void {
  if (first === undefined) return;
  // The newest file goes first, because a file that remained after a gap would be mistaken for the next one in
  // sequence.
  for (const path of indexPaths(fs, `${root}/index`).reverse()) {
    if (path >= first) move(path, `index-${basename(path)}`);
  }
}

function moveTimer(fs: FileSystem, root: string, files: readonly string[], move: Move): void {
  const isLog = files.some((file) => file.startsWith(`${root}/timerlog/`));
  if (!isLog && !files.some((file) => file.startsWith(`${root}/timerwheel`))) return;
  for (const name of fs.list(root)) if (/^timerwheel(\.\d+)?$/.test(name)) move(`${root}/${name}`, name);
  if (isLog) move(`${root}/timerlog`, 'timerlog');
}
