// Settings of a simulated store. Most may change between runs, as an operator might change them. A few are fixed for
// the whole history, because changing them means accepting a loss.

import type { Random } from '../../src/common/index.ts';
import type { MessageStoreConfig } from '../../src/store/index.ts';
import { QUEUE_FILE_BYTES, ROOT } from './engine.ts';
import { logFolders } from './store-files.ts';

export type FlushDiskType = MessageStoreConfig['flushDiskType'];

/** How the process ended before. */
export type Ending = 'clean' | 'kill' | 'power';

/** Draws the folders of a run. Now and then one is read-only, so that the same offset gets another folder than before. */
export function drawFolders(random: Random): Partial<MessageStoreConfig> {
  const folders = logFolders(`${ROOT}/commitlog`);
  return { storePathCommitLog: folders.join(','), readOnlyCommitLogStorePaths: folders[random.int(6)] ?? null };
}

export class SettingsDraw {
  readonly #random: Random;
  readonly #flush: FlushDiskType | undefined;
  /**
   * With 0, records have no property CRC. With 1, all have one, and recovery may insist on it. With 2, it is turned on
   * and off.
   */
  readonly #propertyCrc: number;
  /** This is fixed. Turned on later, it would refuse torn records that an earlier start has kept. */
  readonly #forceCrc: boolean;
  #queueFileBytes = QUEUE_FILE_BYTES;

  /** `flush` is kept for all runs. */
  constructor(random: Random, flush: FlushDiskType | undefined) {
    this.#random = random;
    this.#flush = flush;
    this.#propertyCrc = random.int(3);
    this.#forceCrc = this.#propertyCrc === 1 && random.int(2) === 0;
  }

  /** The settings of the next run; `usual` is what the history began with. */
  next(usual: FlushDiskType, ending: Ending): Partial<MessageStoreConfig> {
    const random = this.#random;
    const other: FlushDiskType = usual === 'SYNC_FLUSH' ? 'ASYNC_FLUSH' : 'SYNC_FLUSH';
    if (random.int(10) === 0) this.#queueFileBytes = [500, 1000, 2000][random.int(3)]!;
    return {
      flushDiskType: this.#flush ?? (random.int(4) === 0 ? other : usual),
      mappedFileSizeConsumeQueue: this.#queueFileBytes,
      messageIndexEnable: random.int(4) > 0,
      readUnCommitted: random.int(8) === 0,
      enabledAppendPropCRC: this.#propertyCrc === 1 || (this.#propertyCrc === 2 && random.int(2) === 0),
      forceVerifyPropCRC: this.#forceCrc,
      // Without the check a torn body is taken for a message, so it is turned off only where nothing can be torn.
      checkCRCOnRecover: ending !== 'clean' || random.int(4) > 0,
      // The cache holds at least four blocks, and few enough that blocks are evicted.
      gantryReadCacheBytes: random.int(3) === 0 ? 1 : 16 * 1024 * 1024,
    };
  }
}
