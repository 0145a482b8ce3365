// Judges a store's directory for `gantry doctor` and `gantry migrate --check`. Both read only the ends of its files,
// and what a start would check.

import { bytesText, countOf, firstFindings, listText, percentText, shellWord } from '../../common/index.ts';
import {
  defaultSettings,
  type Inspection,
  inspectStore,
  type StoreDirectory,
  type StoreSettings,
} from '../../offline/index.ts';
import { allFolders, privacyFindings, RESTORE_STATE } from '../../store/index.ts';
import type { Remark } from '../findings.ts';
import { openStore, type StoreOptions } from './open.ts';
import { rehearseStart } from './start-rehearsal.ts';

const MAX_OF_A_KIND = 10;
const MANY_MESSAGES = 10_000;
/**
 * Queues that lag the log by less than this are not reported, because the files of a running broker always lag a
 * little.
 */
const FAR_BEHIND_BYTES = 256 * 1024 ** 2;
const DISK_MARGIN = 0.05;

export async function diagnoseStore(directory: string, options: StoreOptions): Promise<Remark[]> {
  const store = await openStore(directory, options);
  if (store.fs.stat(`${store.root}/${RESTORE_STATE}`) !== undefined) {
    const advice = 'Run the same "gantry restore" again, unless it is still running.';
    return [{ id: 'half-restored', severity: 'error', text: 'The store is only half restored.', advice }];
  }
  const inspection = inspectStore(store);
  const settings = { ...defaultSettings(store.root), ...store.given };
  return [
    ...(await refusalsOf(store, inspection, options.configFile !== undefined)),
    ...foldersOf(store),
    ...libraryOf(inspection, 'warning'),
    ...diskOf(inspection, settings),
    ...backlogsOf(inspection),
    ...keptOf(inspection),
    ...privacyFindings(store.fs, settings, allFolders(store.log.folders)),
    ...lastStopOf(inspection),
  ];
}

async function refusalsOf(store: StoreDirectory, inspection: Inspection, hasSettings: boolean): Promise<Remark[]> {
  if (inspection.problems.length === 0) return await rehearseStart(store, hasSettings);
  // If no file of the log has the configured size, the setting is more likely wrong than the files, and a start says so.
  const { fileBytes, files } = store.log;
  const isResized = files.length > 0 && files.every(({ size }) => size !== fileBytes);
  const refusals = isResized ? await rehearseStart(store, hasSettings) : [];
  return refusals.some(({ id }) => id === 'start-refused') ? refusals : damageOf(inspection);
}

export function damageOf({ problems }: Inspection): Remark[] {
  const remarks = problems.map(
    ({ file, reason }): Remark => ({
      id: 'damaged-file',
      severity: 'error',
      text: `${file}: ${reason}.`,
      advice: '"gantry store verify" checks everything, and "gantry store repair" shows what it can repair.',
    }),
  );
  return firstFindings(remarks, MAX_OF_A_KIND);
}

export function foldersOf({ log }: StoreDirectory): Remark[] {
  const advice =
    'At its next start, the broker creates the folder if it is configured to receive new ' +
    'files. The broker continues without any messages that the folder held.';
  return log.warnings.map((text) => ({ id: 'log-folder', severity: 'warning', text: `${text}.`, advice }));
}

export function* libraryOf({ lacksLibrary }: Inspection, severity: Remark['severity']): Iterable<Remark> {
  if (lacksLibrary !== undefined) {
    yield {
      id: 'rocksdb',
      severity,
      text: 'The parts of the store that are kept in RocksDB cannot be read on this machine.',
      advice: lacksLibrary,
    };
  }
}

export function* lastStopOf({ isClean }: Inspection): Iterable<Remark> {
  if (isClean) return;
  yield {
    id: 'not-stopped',
    severity: 'note',
    text: 'A broker has the store open, or did not shut down gracefully.',
    advice: 'After a crash, the next start checks the end of the CommitLog, which takes longer.',
  };
}

function* diskOf({ diskUsed = 0, folders = [], watermarks }: Inspection, settings: StoreSettings): Iterable<Remark> {
  for (const { path, isWritable, used = 0 } of folders) {
    if (!isWritable || used <= settings.diskSpaceCleanForciblyRatio / 100) continue;
    const text =
      `The disk of ${path} is ${percentText(used)} full. New CommitLog files go ` +
      'to the other folders, as long as one of them has room.';
    yield { id: 'log-folder', severity: 'warning', text, advice: 'Add space, or wait until its files expire.' };
  }
  if (diskUsed >= settings.diskSpaceCleanForciblyRatio / 100 - DISK_MARGIN) {
    yield {
      id: 'disk-nearly-full',
      severity: 'warning',
      text:
        `The disk is ${percentText(diskUsed)} full. As it fills up, a broker first deletes ` +
        'consumed messages before their retention time is over, and then refuses sends.',
      advice: 'Add space, or let the consumers catch up.',
    };
  }
  if (watermarks.expired > watermarks.minimum) {
    yield {
      id: 'files-not-deleted',
      severity: 'note',
      text: `${bytesText(watermarks.expired - watermarks.minimum)} of the CommitLog have expired, and are not deleted yet.`,
      advice:
        `A broker deletes them at deleteWhen=${settings.deleteWhen}. It spares unread messages, unless ` +
        'fileReservedTime is set. To keep these files, raise gantryKeepConsumedHours, and fileReservedTime too if it is set.',
    };
  }
}

function* keptOf({ kept, root }: Inspection): Iterable<Remark> {
  if (kept === undefined) return;
  const named = kept.topics.map(({ messages, topic }) => `${countOf(messages, 'message')} of ${topic}`);
  const among = named.length > 0 ? ` They hold ${listText(named, MAX_OF_A_KIND)}.` : '';
  yield {
    id: 'messages-kept',
    severity: 'note',
    text: `${bytesText(kept.bytes)} of waiting messages have left the CommitLog, and are in ${countOf(kept.files, 'kept file')}.${among}`,
    advice: `Java and Gantry 0.12.0 cannot read kept files. Before you return to either, run "gantry store append-kept ${shellWord(root)}".`,
  };
}

function* backlogsOf({ groups, isClean, log, queues, watermarks }: Inspection): Iterable<Remark> {
  const { wrote, dispatched = wrote } = watermarks;
  const hasNoQueues = isClean && queues.length === 0 && log.firstTime !== undefined && dispatched < wrote;
  if (hasNoQueues || wrote - dispatched >= FAR_BEHIND_BYTES) {
    yield {
      id: 'dispatch-behind',
      severity: 'warning',
      text:
        `Dispatch is ${bytesText(wrote - dispatched)} behind the CommitLog: ` +
        'these messages are not in any ConsumeQueue yet.',
      advice:
        'The broker dispatches them at its next start, which therefore takes ' +
        'longer. "gantry store rebuild" does that work in advance.',
    };
  }
  const behind = groups
    .filter((one) => one.lag >= MANY_MESSAGES)
    .map(
      ({ group, topic, lag }): Remark => ({
        id: 'consumers-behind',
        severity: 'warning',
        text: `${group} is ${countOf(lag, 'message')} behind in ${topic}.`,
        advice: 'Start more consumers, or skip messages with "gantry reset".',
      }),
    );
  yield* firstFindings(behind, MAX_OF_A_KIND);
}
