// Checks a whole store. `verifyStore` compares the log with the derived files. This file adds the checks of config
// files, other databases, and the names and lengths of files.

import { sharingText } from '../store/index.ts';
import { readConfigFiles } from './config-files.ts';
import { limitedOffsets, offsetsPath } from './consumer-offsets.ts';
import { unfinishedJournal } from './journal.ts';
import { checkOtherDatabases } from './other-databases.ts';
import { knownSettings, settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { anyIndexSizes, type Fault, FileBytes, listIndexFiles, type StoreReport, verifyStore } from './verify/index.ts';

const CHECKPOINT_BYTES = 4096;

export async function checkStore(
  store: StoreDirectory,
  options: { progress?: Progress; thorough?: boolean } = {},
): Promise<StoreReport> {
  const { log } = store;
  const [index] = knownSettings(store).maxIndexNum === undefined ? listIndexFiles(store.fs, store.root) : [];
  const report = await verifyStore(store.writableFs, store.root, {
    ...settingsOf(store),
    ...(index && anyIndexSizes(index)),
    ...options,
    folders: log.folders,
    mappedFileSizeCommitLog: log.fileBytes,
    hasTopic: (topic) => store.hasTopic(topic),
    isBatchTopic: (topic) => store.isBatchTopic(topic),
  });
  const others = await checkOtherDatabases(store);
  const faults = distinct([...report.faults, ...others.faults, ...fileFaults(store, report.end)]);
  const notes = [
    ...report.notes,
    ...log.warnings,
    ...store.foreignFiles().map((path) => `${path} does not belong there`),
  ];
  if (!store.looksLikeStore) notes.push(`${store.root} has no files of a store`);
  const journal = unfinishedJournal(store);
  if (journal !== undefined) {
    notes.push(`a tool was interrupted (${journal}); gantry store undo takes its changes back`);
  }
  if (report.indexLag > 0) notes.push(`the keys of ${report.indexLag} messages are not in the index`);
  const { lacksLibrary } = store.tables;
  if (lacksLibrary !== undefined) notes.push(`topics, groups and offsets were not read: ${lacksLibrary}`);
  notes.push(...store.tables.notes, ...others.notes);
  if (report.lag === 0 && store.savedQueues.isReadable) {
    for (const { group, topic, queueId, offset } of limitedOffsets(store).beyond) {
      notes.push(`${offsetsPath(store)}: offset ${offset} of ${group} is beyond the end of ${topic} queue ${queueId}`);
    }
  }
  return { ...report, faults, notes };
}

/** Returns the faults that show in names, lengths and small files. */
export function fileFaults(store: StoreDirectory, logEnd: number): Fault[] {
  const { fs, root, log, marks } = store;
  const faults = [...log.faults, ...derivedFaults(store, logEnd), ...store.tables.faults];
  const fault = (path: string, reason: string): unknown => faults.push(store.fault(path, reason));
  for (const file of readConfigFiles(fs, root)) {
    // While a broker saves a file, there is a moment with only its .bak.
    const isBeingSaved = !marks.isClean && file.json !== undefined && fs.stat(file.path) === undefined;
    if (file.fault !== undefined && !isBeingSaved) fault(file.path, file.fault);
  }
  for (const path of log.foreign) if (/\/\d{20}$/.test(path)) fault(path, 'it is no file of this log');
  for (const { path, size } of log.kept.files) {
    const length = log.kept.lengthOf(path);
    if (length !== size) fault(path, length === 0 ? 'it is missing or empty' : `it has ${length} bytes, not ${size}`);
  }
  const size = fs.stat(marks.checkpoint.path)?.size || CHECKPOINT_BYTES;
  if (size < CHECKPOINT_BYTES) fault(marks.checkpoint.path, `it has ${size} bytes, not ${CHECKPOINT_BYTES}`);
  if (log.files.length === 0 && marks.checkpoint.physicMsgTimestamp > 0) {
    fault(log.folder, 'it has no files, but the store had messages');
  } else if (marks.knownEnd > logEnd) {
    fault(marks.checkpoint.path, `the log had reached ${marks.knownEnd}, and ends at ${logEnd} now`);
  }
  fs.stat(`${root}/lock`);
  return distinct([...store.unreadable, ...faults]);
}

function derivedFaults(store: StoreDirectory, logEnd: number): Fault[] {
  const { fs, root, marks } = store;
  const settings = knownSettings(store);
  const faults: Fault[] = [];
  const fault = (path: string, reason: string): unknown => faults.push(store.fault(path, reason));
  const checkSizes = ({ files, odd }: Pick<FileBytes, 'files' | 'odd'>, wanted: number | undefined): void => {
    for (const { path, size } of files) {
      if (size !== (wanted ?? size)) fault(path, `it has ${size} bytes, not ${wanted}`);
    }
    for (const { file, reason } of odd) fault(file, reason);
  };
  const queueBytes = settings.mappedFileSizeConsumeQueue && Math.ceil(settings.mappedFileSizeConsumeQueue / 20) * 20;
  for (const shared of store.sharedFolders) fault(`${root}/${shared.kind}/${shared.owner}`, sharingText(shared));
  for (const folder of store.extFolders) checkSizes(folder, settings.mappedFileSizeConsumeQueueExt);
  checkSizes(new FileBytes(fs, `${root}/timerlog`, 1, 0), settings.mappedFileSizeTimerLog);
  for (const { bytes, isBatch, physicalEnd } of store.queues) {
    checkSizes(bytes, isBatch ? settings.mapperFileSizeBatchConsumeQueue : queueBytes);
    if (marks.isClean && physicalEnd > logEnd) {
      fault(bytes.folder, `it reaches to ${physicalEnd}, and the log to ${logEnd}`);
    }
  }
  for (const { path, header } of listIndexFiles(fs, root)) {
    if (marks.isClean && header.unitCount > 0 && header.endPhyOffset >= logEnd) {
      fault(path, `it reaches to ${header.endPhyOffset}, and the log to ${logEnd}`);
    }
  }
  if (marks.timer.lastTimerLogFlushPos > 0) {
    if (!fs.list(`${root}/timerlog`).some((name) => /^\d{20}$/.test(name))) {
      fault(`${root}/timerlog`, 'its files are missing');
    }
    if (!fs.list(root).some((name) => /^timerwheel(\.\d+)?$/.test(name))) fault(`${root}/timerwheel`, 'it is missing');
  }
  return faults;
}

/** Keeps only the first fault at each place. */
function distinct(faults: readonly Fault[]): Fault[] {
  const seen = new Set<string>();
  return faults.filter(({ file, byte, row }) => seen.size < seen.add(`${row ?? byte} ${file}`).size);
}
