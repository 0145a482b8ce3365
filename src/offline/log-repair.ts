// Plans the steps of a repair that change the log itself.

import { countOf } from '../common/index.ts';
import { isCounted } from '../message/index.ts';
import { checksumsFolder, folderNotePath, readFolderNote, segmentName } from '../store/index.ts';
import { changeFile, copyRange } from './file-changes.ts';
import type { Journal } from './journal.ts';
import { requireSettings } from './settings.ts';
import type { StoreDirectory } from './store-directory.ts';
import {
  type Damage,
  IS_FOLDER,
  type LogFiles,
  planReplacements,
  type StoreReport,
  UNREADABLE,
} from './verify/index.ts';

const NAMED_MESSAGES = 10;

export interface Step {
  readonly text: string;
  run(journal: Journal): unknown;
}

/** Returns why the log can't be repaired, or undefined if it is repairable or intact. */
export function logObstacle(
  store: StoreDirectory,
  { faults, damage }: StoreReport,
  skipDamaged: boolean,
): string | undefined {
  const { log } = store;
  const unreadable = faults.find(({ of, reason }) => of === 'log' && reason.startsWith(UNREADABLE));
  if (unreadable !== undefined) return `make ${unreadable.file} readable first`;
  const [ofFolder] = log.folderFaults;
  if (ofFolder !== undefined) return `${ofFolder.file}: ${ofFolder.reason}`;
  if (log.files.length === 0 && faults.some(({ of }) => of !== 'config')) {
    return `${log.folder} has no log files: mount its disk, or name it with --storePathCommitLog`;
  }
  if (log.headBytes > 0 && faults.some(({ of }) => of === 'log')) {
    return 'this is a DLedger log: copy it from another member';
  }
  if (damage.every(({ isTail }) => isTail)) return undefined;
  if (store.isReplicated) return 'other brokers have the same log: copy the corrupt file from one of them';
  if (hitsBatchQueue(store, damage)) {
    return 'records of a batch queue cannot be replaced: restore the file from a copy, or export the intact messages';
  }
  if (skipDamaged) return undefined;
  return 'intact records follow the corruption: restore the file from a copy, or discard the corrupt messages with --skip-damaged';
}

/**
 * Returns whether a damaged record belongs to a batch queue. A replacement is a single message, so in place of a batch
 * it would leave a gap in the queue's offsets, at which Java's readers can get stuck.
 */
function hitsBatchQueue(store: StoreDirectory, damage: readonly Damage[]): boolean {
  if (![...store.topics.keys()].some((topic) => store.isBatchTopic(topic))) return false;
  const { records } = planReplacements(
    store.log,
    store.queues,
    damage.filter(({ isTail }) => !isTail),
  );
  return records.some(({ topic }) => topic !== undefined && store.isBatchTopic(topic));
}

export function logSteps(store: StoreDirectory, { damage, end }: StoreReport): Step[] {
  const { log, writableFs: fs } = store;
  const inside = damage.filter(({ isTail }) => !isTail);
  const tail = damage.find(({ isTail }) => isTail);
  const replacing = inside.length === 0 ? [] : [replaceStep(store, inside)];
  const steps = [...fileSteps(store, end), ...replacing];
  if (tail === undefined) return steps;
  if (tail.end >= log.limit - 8) requireSettings(store, ['mappedFileSizeCommitLog']);
  const length = Math.min(tail.end, log.baseOf(end) + log.fileBytes) - end;
  const cut = (journal: Journal): void => {
    journal.keep(log.pathOf(end), end % log.fileBytes, length);
    copyRange(fs, undefined, { path: log.pathOf(end), byte: end % log.fileBytes }, length);
  };
  return [
    ...steps,
    { text: `truncate the log by ${countOf(length, 'byte')} at offset ${end}; no intact record follows`, run: cut },
  ];
}

export function setAsideStep(path: string): Step {
  return { text: `move ${path} into the journal`, run: (journal) => journal.setAside(path) };
}

/** Plans the steps that leave no file missing up to the log's end, and give each file the right name and length. */
function fileSteps(store: StoreDirectory, end: number): Step[] {
  const { log, writableFs: fs } = store;
  const { fileBytes } = log;
  const folders = store.unreadable
    .filter(({ of, reason }) => of === 'log' && reason === IS_FOLDER)
    .map(({ file }) => file);
  const foreign = store.foreignFiles().filter((path) => log.foreign.includes(path));
  const behind = log.files
    .filter((file) => file.base > end && (file.isUsed || log.faults.length > 0))
    .map(({ path }) => path);
  const steps = [...noteSteps(store, behind), ...[...folders, ...foreign, ...behind].map(setAsideStep)];
  const files = new Map(log.files.filter(({ base }) => base <= end).map((file) => [file.base, file]));
  const renamed = [...files.values()].filter(({ path, base }) => path !== log.pathOf(base));
  if (renamed.length > 0) steps.push(renameStep(log, renamed));
  for (let base = log.start; base < end || files.has(base); base += fileBytes) {
    const path = log.pathOf(base);
    const size = files.get(base)?.size;
    if (size === undefined) {
      steps.push({ text: `create the missing file ${path}`, run: (journal) => journal.create(path, fileBytes) });
    } else if (size !== fileBytes) {
      const resize = (journal: Journal): void => {
        journal.keep(path, fileBytes, Math.max(0, size - fileBytes));
        changeFile(fs, path, (file) => file.truncateSync(fileBytes));
      };
      steps.push({ text: `set the length of ${path} to ${fileBytes} bytes`, run: resize });
    }
  }
  return steps;
}

/**
 * Removes the `removed` files from the saved note that lists the log's folders. Otherwise a folder that loses its last
 * file would seem missing.
 */
function noteSteps({ fs, root }: StoreDirectory, removed: readonly string[]): Step[] {
  const note = readFolderNote(fs, root);
  const noted = Object.entries(note?.files ?? {});
  const kept = noted.filter(([folder, base]) => !removed.includes(`${folder}/${segmentName(base)}`));
  if (kept.length === noted.length) return [];
  const path = folderNotePath(root);
  const content = JSON.stringify({ ...note, files: Object.fromEntries(kept) });
  return [
    { text: `take the files after the log's end out of ${path}`, run: (journal) => journal.replace(path, content) },
  ];
}

function renameStep(log: LogFiles, files: LogFiles['files']): Step {
  return {
    text: `rename ${files.map(({ path, base }) => `${path} to ${log.pathOf(base)}`).join(', ')}`,
    run(journal) {
      // Rename in two steps, because two files may have each other's names.
      for (const { path } of files) journal.move(path, `${path}.moving`);
      for (const { path, base } of files) journal.move(`${path}.moving`, log.pathOf(base));
    },
  };
}

function replaceStep({ root, log, queues, writableFs: fs }: StoreDirectory, damage: readonly Damage[]): Step {
  const { records, runs, bytesOf } = planReplacements(log, queues, damage);
  const lost = records.filter(({ topic, sysFlag }) => topic !== undefined && isCounted(sysFlag));
  const names = lost
    .slice(0, NAMED_MESSAGES)
    .map((one) => `; ${one.topic} queue ${one.queueId} offset ${one.queueOffset}`);
  const more = lost.length > NAMED_MESSAGES ? '; and more' : '';
  return {
    text: `put marked records in ${countOf(damage.length, 'corrupt place')}, discarding ${countOf(lost.length, 'message')}${names.join('')}${more}`,
    run(journal) {
      let next = 0;
      for (const { start, end } of runs) {
        // The checksums describe the bytes that are given up here. The broker makes new ones.
        journal.setAside(`${checksumsFolder(root)}/${segmentName(log.baseOf(start))}`);
        journal.keep(log.pathOf(start), start % log.fileBytes, end - start);
        changeFile(fs, log.pathOf(start), (file) => {
          for (; next < records.length && records[next]!.start < end; next++) {
            const bytes = bytesOf(records[next]!);
            file.writeSync(bytes, 0, bytes.length, records[next]!.start % log.fileBytes);
          }
        });
      }
    },
  };
}
