// Derives from the settings where plain ConsumeQueues are stored: in files, in RocksDB or in both.

import { GantryError } from '../../../common/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';

/** A backend is where a copy of the queues is stored: in files or in RocksDB. RocketMQ calls this StoreType. */
export type QueueBackend = 'default' | 'defaultRocksDB';
export const FILES = 'default';
export const ROCKSDB = 'defaultRocksDB';
export const QUEUE_BACKENDS: readonly QueueBackend[] = [FILES, ROCKSDB];
export const BACKEND_NAMES: Record<QueueBackend, string> = { default: 'files', defaultRocksDB: 'RocksDB' };

export interface QueueLayout {
  /** The backends that are written. A broker sends the layout under these names, in its `DoubleWriteReport`. */
  sides: readonly QueueBackend[];
  /** This backend gives out the queue offsets. */
  leader: QueueBackend;
  reader: QueueBackend;
  /**
   * This backend gives out the offsets of light queues. If it is not `leader`, light queues are stored in this backend
   * only.
   */
  lightLeader: QueueBackend;
}

export function otherBackend(backend: QueueBackend): QueueBackend {
  return backend === FILES ? ROCKSDB : FILES;
}

function backendsIn(text: string): QueueBackend[] {
  const names = text.split(';').map((name) => name.trim().toLowerCase());
  return QUEUE_BACKENDS.filter((backend) => names.includes(backend.toLowerCase()));
}

/** @throws GantryError CONFIG_VALUE for settings that contradict each other. */
export function queueLayout(config: MessageStoreConfig): QueueLayout {
  const refuse = (key: keyof MessageStoreConfig, why: string): never => {
    throw new GantryError('CONFIG_VALUE', `${key}=${config[key]} ${why}`);
  };
  const oneBackend = (key: keyof MessageStoreConfig, allowed = QUEUE_BACKENDS): QueueBackend => {
    const [backend, second] = backendsIn(String(config[key]));
    if (backend === undefined || second !== undefined) return refuse(key, `must be ${FILES} or ${ROCKSDB}`);
    if (!allowed.includes(backend))
      refuse(key, `is not among combineCQLoadingCQTypes=${config.combineCQLoadingCQTypes}`);
    return backend;
  };
  const only = oneBackend('storeType');
  if (only === ROCKSDB || !config.rocksdbCQDoubleWriteEnable) {
    return { sides: [only], leader: only, reader: only, lightLeader: only };
  }
  const sides = backendsIn(config.combineCQLoadingCQTypes);
  const leader = oneBackend('combineAssignOffsetCQType', sides);
  if (config.combineCQUseRocksdbForLmq && (sides.length < 2 || leader !== FILES)) {
    refuse('combineCQUseRocksdbForLmq', `needs combineAssignOffsetCQType=${FILES} and both combineCQLoadingCQTypes`);
  }
  const lightLeader = config.combineCQUseRocksdbForLmq ? ROCKSDB : leader;
  return { sides, leader, reader: oneBackend('combineCQPreferCQType', sides), lightLeader };
}
