import { type FailStop, type Findings, isSlaveRole, type RecordEvent } from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import type { QueueStores } from '../../derived/consume-queue/index.ts';
import { type Durable, DurableMark, StoreCheckpoint } from '../../log/checkpoint/index.ts';
import type { LogFolders } from '../../log/disks/index.ts';
import type { ScanPool } from '../../log/scan/index.ts';
import type { RangeReader, SegmentFile } from '../../log/segment/index.ts';
import {
  DeletedTopics,
  eachBound,
  loadQueueBounds,
  type QueueBound,
  type QueueBounds,
} from '../../state-files/index.ts';
import { isConfirmedByOthers, type MessageStoreConfig } from '../../store-config.ts';
import { ChecksumTable, checksumsFolder, type FindSources, Repairer, trustedEnd } from '../repair/index.ts';
import { checkpointPosition } from './checkpoint-position.ts';
import { checkLogIsNotMissing } from './missing-log.ts';
import { type BackendFindings, type LoadedQueues, QueueLoader } from './queue-loader.ts';
import { openQueueStores } from './recover-batch-and-ext.ts';

/** What every step of a start is given. */
export interface StartDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  readonly config: MessageStoreConfig;
  readonly root: string;
  readonly folders: LogFolders;
  /** The threads that parse the log; undefined if the settings don't ask for them. */
  readonly parser: ScanPool | undefined;
  /** The milliseconds after which a long step saves its progress. */
  readonly saveEveryMs: number;
  /** Notes how to close something that was opened, in case the start fails. */
  readonly onFailure: (close: () => Promise<void> | void) => void;
  readonly onDamagedDatabase: () => void;
  /** See `LoadDependencies.repair`. */
  readonly repair: { readonly sources?: FindSources | undefined } | undefined;
}

/** The log's files, and what earlier runs have saved about the store. */
export interface SavedStore extends StartDependencies {
  /** Whether the last run ended with a graceful shutdown, which removes the file `abort`. */
  readonly clean: boolean;
  readonly files: SegmentFile[];
  readonly checkpoint: StoreCheckpoint;
  readonly deleted: DeletedTopics;
  /** How far Gantry had synced the log; undefined if another broker wrote the checkpoint last. */
  readonly durable: Durable | undefined;
  /** Whether RocketMQ ran on this store last. */
  readonly isFromJava: boolean;
  readonly bounds: QueueBounds;
  /** Undefined if self-repair is off. */
  readonly repairer: Repairer | undefined;
}

/** A saved store whose queues are loaded. The ends of its plain queues are known. */
export interface FoundStore extends SavedStore {
  readonly loader: QueueLoader;
  readonly plain: LoadedQueues;
  readonly queueStores: QueueStores;
}

/** No store time is later than this. */
const MAX_TIME_MS = Date.UTC(2200, 0);

/** @throws GantryError STORE_DAMAGED if the log is missing; IO. */
export function readNotes(deps: StartDependencies, files: SegmentFile[], clean: boolean): SavedStore {
  const { fs, clock, logger, root } = deps;
  const checkpoint = StoreCheckpoint.load(fs, `${root}/checkpoint`, (values) =>
    DurableMark.load(fs, clock, root, values),
  );
  deps.onFailure(() => checkpoint.close());
  // Without a durable mark, a start trusts this time. A damaged one would make it take a torn end of the log for
  // damage.
  if (checkpoint.physicMsgTimestamp > MAX_TIME_MS) {
    logger.warn(`${checkpoint.path} is corrupt: its time of the last sync is impossible, and is ignored`);
    checkpoint.physicMsgTimestamp = 0;
  }
  const deleted = DeletedTopics.load(fs, root, logger);
  const durable = checkpoint.mark?.found;
  const bounds = loadQueueBounds({ fs, root, checkpoint, isOurs: durable !== undefined, deleted, logger });
  // A Java broker may have added records without a change of the offset in the checkpoint.
  if (durable === undefined) bounds.times = undefined;
  // Gantry saves a mark before each checkpoint. The time in a checkpoint is 0 until a message has been synced.
  const isFromJava =
    checkpoint.physicMsgTimestamp > 0
      ? durable === undefined
      : !checkpoint.isAbsent && checkpoint.mark?.isAbsent === true;
  const saved = {
    ...deps,
    clean,
    files,
    checkpoint,
    deleted,
    durable,
    isFromJava,
    bounds,
    repairer: repairerOf(deps, files, durable !== undefined && checkpoint.mark?.keepsSums === true),
  };
  if (files.length === 0) checkLogIsNotMissing({ ...saved, logFolder: deps.folders.name });
  return saved;
}

/**
 * If the log has checksums, they are kept up to date, even if the program that opens the store has not asked for
 * self-repair.
 */
function repairerOf(deps: StartDependencies, files: SegmentFile[], wereKept: boolean): Repairer | undefined {
  const { fs, root, config, repair } = deps;
  if (!config.gantrySelfRepair || (repair === undefined && fs.stat(checksumsFolder(root)) === undefined))
    return undefined;
  const checksums = new ChecksumTable(fs, root, config.mappedFileSizeCommitLog);
  const repairer = new Repairer({ ...deps, files, checksums, sources: repair?.sources });
  if (!wereKept) repairer.trustedEnd = trustedEnd(checksums, files);
  return repairer;
}

/** @throws GantryError CONFIG_VALUE, CONFIG_UNSUPPORTED, STORE_FILE_SIZE, STORE_DAMAGED, IO. */
export async function findQueues(
  saved: SavedStore,
  ranges: RangeReader,
  isBatchTopic: ((topic: string) => boolean | undefined) | undefined,
): Promise<FoundStore> {
  const { fs, clock, logger, config, files, deleted } = saved;
  const isOurs = saved.durable !== undefined;
  const loader = new QueueLoader({ ...saved, ranges, isOurs, logMinimum: files[0]?.base ?? 0 });
  saved.onFailure(() => loader.close());
  const plain = await loader.load();
  const queueStores = openQueueStores(
    plain.queues,
    config,
    { fs, clock, logger, ranges },
    isBatchTopic,
    loader.isBlocked,
  );
  saved.onFailure(() => queueStores.close());
  // A replica may have built queues of the wrong kind before it had their topic's config. They can be removed only if
  // Gantry ran last, because the saved bounds are what makes the start build them again.
  const mayRebuild = isOurs && (isSlaveRole(config.brokerRole) || isConfirmedByOthers(config));
  queueStores.checkKinds((topic) => deleted.endOf(topic) > 0, mayRebuild);
  return { ...saved, loader, plain, queueStores };
}

export interface QueueName {
  readonly topic: string;
  readonly queueId: number;
}

/** All that the plan of a start depends on. Positions are physical offsets. */
export interface Survey extends BackendFindings {
  clean: boolean;
  settings: Pick<MessageStoreConfig, 'brokerRole' | 'enableAcceleratedRecovery' | 'gantryDamagedRecord'>;
  files: ReadonlyArray<{ readonly base: number; readonly end: number }>;
  /** The name of a file that only a member of a replicated group has. */
  replicaFile?: string | undefined;
  /** Below `position`, every record has its durable units. `basis` names the field of the checkpoint that says so. */
  checkpoint: { position: number; basis: 'offset' | 'time' | 'nothing' };
  bounds: Pick<QueueBounds, 'known' | 'lost' | 'recovered' | 'logMinimum'>;
  /** The end of the newest record that has a unit in any queue. */
  queuesEnd: number;
  /** The queues that end below their saved bound. */
  shortQueues: Array<QueueName & { maxOffset: number; maxPhysicalEnd: number; bound: number }>;
  /** The plain queues that don't begin at 0. `firstRecord` is where the first unit of their files points, or -1. */
  lateQueues: Array<
    QueueName & { firstKept: number; firstRecord: number; maxPhysicalEnd: number; saved: QueueBound | undefined }
  >;
  /** The queues that this start has truncated, each with the position from which it lacks units. */
  truncatedQueues: ReadonlyArray<{ queue: QueueName; position: number }>;
  /** How far the index is durable; undefined if it is turned off or not open yet. */
  indexEnd?: number | undefined;
  /** A position at which an earlier plan wanted to begin, and at which no record starts. */
  noRecordAt?: number;
}

/** Without `truncatedQueues`, the ends of batch queues have not been found yet, so none of them counts as short. */
export function surveyOf(store: FoundStore, truncatedQueues?: Survey['truncatedQueues'], indexEnd?: number): Survey {
  const { fs, root, config, clean, files, checkpoint, bounds, queueStores, plain } = store;
  const basis = checkpoint.logicsPhysicalOffset > 0 ? 'offset' : checkpoint.logicsMsgTimestamp > 0 ? 'time' : 'nothing';
  const survey: Survey = {
    ...plain.findings,
    clean,
    settings: config,
    files,
    replicaFile: fs.list(root).find((name) => name === 'epochFileCheckpoint' || name.startsWith('dledger-')),
    checkpoint: { position: files.length === 0 ? 0 : checkpointPosition(files, checkpoint), basis },
    bounds,
    queuesEnd: 0,
    shortQueues: [],
    lateQueues: [],
    truncatedQueues: truncatedQueues ?? [],
    indexEnd,
  };
  for (const queue of queueStores.all()) {
    const { topic, queueId, maxPhysicalEnd } = queue;
    survey.queuesEnd = Math.max(survey.queuesEnd, maxPhysicalEnd);
    if (queue.isBatch || queue.firstKept === 0) continue;
    const firstRecord = queue.files.length > 0 ? queue.minPhysicalOffset : -1;
    const saved = bounds.queues.get(topic)?.get(queueId);
    survey.lateQueues.push({ topic, queueId, firstKept: queue.firstKept, firstRecord, maxPhysicalEnd, saved });
  }
  // If all plain queues are built again anyway, short ones are not listed.
  for (const [topic, queueId, { bound }] of survey.rebuildReason === undefined ? eachBound(bounds.queues) : []) {
    const { isBatch = false, maxOffset = 0, maxPhysicalEnd = -1 } = queueStores.find(topic, queueId) ?? {};
    if (maxOffset >= bound || (isBatch && truncatedQueues === undefined)) continue;
    survey.shortQueues.push({ topic, queueId, maxOffset, maxPhysicalEnd, bound });
  }
  return survey;
}
