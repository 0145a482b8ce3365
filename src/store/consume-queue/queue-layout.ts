// Derives from the settings where plain ConsumeQueues are stored: in files, in RocksDB or in both.

import { GantryError } from '../../common/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';

/** A side is where a copy of the queues is stored: in files or in RocksDB. RocketMQ calls this StoreType. */
export type QueueSide = 'default' | 'defaultRocksDB';
export const FILES = 'default';
export const ROCKSDB = 'defaultRocksDB';
export const QUEUE_SIDES: readonly QueueSide[] = [FILES, ROCKSDB];
export const SIDE_NAMES: Record<QueueSide, string> = { default: 'files', defaultRocksDB: 'RocksDB' };

export interface QueueLayout {
  /** The sides that are written. */
  sides: readonly QueueSide[];
  /** This side gives out the queue offsets. */
  leader: QueueSide;
  reader: QueueSide;
  /**
   * This side gives out the offsets of light queues. If it is not `leader`, light queues are stored on this side only.
   */
  lightLeader: QueueSide;
}

export function otherSide(side: QueueSide): QueueSide {
  return side === FILES ? ROCKSDB : FILES;
}

function sidesIn(text: string): QueueSide[] {
  const names = text.split(';').map((name) => name.trim().toLowerCase());
  return QUEUE_SIDES.filter((side) => names.includes(side.toLowerCase()));
}

/** @throws GantryError CONFIG_VALUE for settings that contradict each other. */
export function queueLayout(config: MessageStoreConfig): QueueLayout {
  const refuse = (key: keyof MessageStoreConfig, why: string): never => {
    throw new GantryError('CONFIG_VALUE', `${key}=${config[key]} ${why}`);
  };
  const oneSide = (key: keyof MessageStoreConfig, allowed = QUEUE_SIDES): QueueSide => {
    const [side, second] = sidesIn(String(config[key]));
    if (side === undefined || second !== undefined) return refuse(key, `must be ${FILES} or ${ROCKSDB}`);
    if (!allowed.includes(side)) refuse(key, `is not among combineCQLoadingCQTypes=${config.combineCQLoadingCQTypes}`);
    return side;
  };
  const only = oneSide('storeType');
  if (only === ROCKSDB || !config.rocksdbCQDoubleWriteEnable) {
    return { sides: [only], leader: only, reader: only, lightLeader: only };
  }
  const sides = sidesIn(config.combineCQLoadingCQTypes);
  const leader = oneSide('combineAssignOffsetCQType', sides);
  if (config.combineCQUseRocksdbForLmq && (sides.length < 2 || leader !== FILES)) {
    refuse('combineCQUseRocksdbForLmq', `needs combineAssignOffsetCQType=${FILES} and both combineCQLoadingCQTypes`);
  }
  const lightLeader = config.combineCQUseRocksdbForLmq ? ROCKSDB : leader;
  return { sides, leader, reader: oneSide('combineCQPreferCQType', sides), lightLeader };
}
