// Chooses a store's kind of segments from its settings. Conflicting settings fail the start, and the error names them.

import { GantryError, type Logger } from '../../../common/index.ts';
import type { FileMapper, FileSystem } from '../../../io/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { MappedMemory, type MappedMemoryDependencies } from './mapped-memory.ts';
import { BufferedMemory, type SegmentMemory } from './segment-memory.ts';
import { WarmFiles } from './warm-files.ts';

export interface SegmentPlan {
  /** Without a mapper, segments are buffered. */
  mapper: FileMapper | undefined;
  /** Whether sends go through the transient store pool. */
  pool: boolean;
}

/**
 * Decides on the kind of segments; changes nothing. `auto` is buffered with either flush mode, see
 * docs/design/store.md.
 * @throws GantryError CONFIG_VALUE for settings that exclude each other, CONFIG_UNSUPPORTED where this system cannot
 * map files.
 */
export function planSegments(config: MessageStoreConfig, fs: FileSystem, logger: Logger): SegmentPlan {
  const { gantrySegments: kind, writeWithoutMmap, transientStorePoolEnable } = config;
  for (const [key, value] of Object.entries({ writeWithoutMmap, transientStorePoolEnable })) {
    if (value && kind === 'mapped') {
      throw new GantryError(
        'CONFIG_VALUE',
        `gantrySegments=mapped and ${key}=true exclude each other: leave one of them out`,
      );
    }
  }
  // RocketMQ silently ignores the pool in this case; Gantry warns.
  if (writeWithoutMmap && transientStorePoolEnable) {
    logger.warn('transientStorePoolEnable=true has no effect: writeWithoutMmap=true switches the pool off');
  }
  const mapper = kind === 'mapped' ? fs.mapper : undefined;
  if (kind === 'mapped' && mapper === undefined) {
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      'gantrySegments=mapped is not supported here: it needs Linux with 64 bits and the optional package koffi; use buffered',
    );
  }
  return { mapper, pool: transientStorePoolEnable && !writeWithoutMmap };
}

/** Makes the memory in which the log grows. */
export function segmentMemory(
  { mapper }: SegmentPlan,
  deps: Pick<MappedMemoryDependencies, 'clock' | 'logger' | 'onDiskFull' | 'onShortened'> & {
    config: MessageStoreConfig;
  },
): SegmentMemory {
  if (mapper === undefined) return new BufferedMemory();
  const { mappedFileSizeCommitLog: fileSize, flushDiskType, warmMapedFileEnable: lock } = deps.config;
  return new MappedMemory({ ...deps, mapper, fileSize, writable: flushDiskType === 'ASYNC_FLUSH', lock });
}

/**
 * Returns the object that fills new files with zeros, if that is enabled. As in RocketMQ, writeWithoutMmap turns it
 * off.
 */
export function warmFiles(config: MessageStoreConfig, fs: FileSystem, logger: Logger): WarmFiles | undefined {
  if (!config.warmMapedFileEnable || config.writeWithoutMmap) return undefined;
  const syncPages = config.flushDiskType === 'SYNC_FLUSH' ? config.flushLeastPagesWhenWarmMapedFile : 0;
  return new WarmFiles(fs, logger, config.mappedFileSizeCommitLog, syncPages, config.gantrySegments !== 'mapped');
}
