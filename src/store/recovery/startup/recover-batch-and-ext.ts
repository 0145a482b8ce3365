// Finds and checks the files of batch queues and of extended units at the start.

import { GantryError, type Logger } from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import {
  type AnyQueue,
  BATCH_UNIT_BYTES,
  BatchQueueStore,
  ConsumeQueueExt,
  ConsumeQueueStore,
  EXT_FILE_MIN_BYTES,
  type QueueStore,
  QueueStores,
} from '../../derived/consume-queue/index.ts';
import type { RangeReader } from '../../log/segment/index.ts';
import { lastFileOf, type QueueBounds, unitsChecksum } from '../../state-files/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { changedUnitsText } from './recover-queues.ts';

type QueueDependencies = DiskDependencies & { ranges: RangeReader };

/**
 * Finds the files of batch queues and extended units. Changes nothing on disk.
 * @throws GantryError STORE_FILE_SIZE, and CONFIG_VALUE for a file length that is no multiple of the unit's.
 */
export function openQueueStores(
  queues: QueueStore,
  config: MessageStoreConfig,
  common: QueueDependencies,
  isBatchTopic: (topic: string) => boolean | undefined = () => undefined,
  isBlocked: (topic: string) => boolean = () => false,
): QueueStores {
  const batchBytes = config.mapperFileSizeBatchConsumeQueue;
  if (batchBytes <= 0 || batchBytes % BATCH_UNIT_BYTES !== 0) {
    throw new GantryError(
      'CONFIG_VALUE',
      `mapperFileSizeBatchConsumeQueue=${batchBytes} is no multiple of ${BATCH_UNIT_BYTES}, the bytes of a unit`,
    );
  }
  const batch = new BatchQueueStore({
    ...common,
    root: `${config.storePathRootDir}/batchconsumequeue`,
    fileSize: batchBytes,
    setting: 'mapperFileSizeBatchConsumeQueue',
  });
  batch.load();
  const ext = queues instanceof ConsumeQueueStore ? openExt(config, common) : undefined;
  ext?.load(queues);
  return new QueueStores(queues, batch, ext, isBatchTopic, isBlocked);
}

function openExt(config: MessageStoreConfig, common: QueueDependencies): ConsumeQueueExt | undefined {
  if (!config.enableConsumeQueueExt) return undefined;
  const fileSize = config.mappedFileSizeConsumeQueueExt;
  if (fileSize < EXT_FILE_MIN_BYTES) {
    throw new GantryError('CONFIG_VALUE', `mappedFileSizeConsumeQueueExt=${fileSize} holds no unit`);
  }
  return new ConsumeQueueExt({
    ...common,
    root: `${config.storePathRootDir}/consumequeue_ext`,
    fileSize,
    setting: 'mappedFileSizeConsumeQueueExt',
  });
}

/** A queue that lacks units, and the position in the log from which they are built again. */
export interface LostUnits {
  queue: AnyQueue;
  position: number;
}

/**
 * Finds the real ends of batch queues and extended units. Returns the queues that had to be truncated, because extended
 * units were missing or the newest units were damaged since the last stop.
 */
export function recoverBatchAndExt(
  queueStores: QueueStores,
  logMinimum: number,
  clean: boolean,
  bounds: QueueBounds,
  logger: Logger,
): LostUnits[] {
  const lost: LostUnits[] = [];
  for (const queue of queueStores.batch.all()) {
    queueStores.batch.recoverEnd(queue, clean);
    const { checksum } = bounds.queues.get(queue.topic)?.get(queue.queueId) ?? {};
    // If the queue is shorter than the checksum's range, the check of its bound notices that.
    const isThere = checksum !== undefined && checksum.end <= queue.endUnit && checksum.from >= lastFileOf(queue);
    if (!clean || !isThere || unitsChecksum(queueStores.batch, queue, checksum.from, checksum.end).crc === checksum.crc)
      continue;
    logger.warn(changedUnitsText(queue, checksum.from));
    queueStores.batch.endAt(queue, checksum.from);
    lost.push({ queue, position: queue.maxPhysicalEnd });
  }
  const { ext, queues } = queueStores;
  if (ext === undefined) return lost;
  ext.removeOrphans();
  for (const queue of queues.all()) {
    if (ext.recover(queues, queue, logMinimum)) lost.push({ queue, position: queue.maxPhysicalEnd });
  }
  return lost;
}
