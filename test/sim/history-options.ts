// Defines the options of a history, and the report of what it went through.

import type { Random } from '../../src/common/index.ts';
import type { DamagedRecordPolicy, MessageStoreConfig } from '../../src/store/index.ts';

/** The kinds of segments by the settings that choose them. */
export const SEGMENTS: Record<SegmentsUnderTest, Partial<MessageStoreConfig>> = {
  buffered: {},
  mapped: { gantrySegments: 'mapped' },
  'without-mmap': { writeWithoutMmap: true },
  pool: { transientStorePoolEnable: true, transientStorePoolSize: 2 },
  warm: { warmMapedFileEnable: true, flushLeastPagesWhenWarmMapedFile: 1 },
  'warm-mapped': { warmMapedFileEnable: true, flushLeastPagesWhenWarmMapedFile: 1, gantrySegments: 'mapped' },
};
export type SegmentsUnderTest = 'buffered' | 'mapped' | 'without-mmap' | 'pool' | 'warm' | 'warm-mapped';

export interface HistoryOptions {
  /** The disk reports syncs that it does not do: then acknowledged messages must be seen to go missing. */
  syncLies?: boolean;
  /** By default the seed decides, three of four times for SYNC_FLUSH. */
  flushDiskType?: 'SYNC_FLUSH' | 'ASYNC_FLUSH';
  /** The history has only sends, stops, power cuts and kills. The seeds that tests name depend on that. */
  plain?: boolean;
  /** Bits of durable records flip between the runs, and the start has this gantryDamagedRecord. Implies `plain`. */
  damage?: DamagedRecordPolicy;
  /** The kind of segments, by default buffered. */
  segments?: SegmentsUnderTest;
  /** A name in QUEUE_LAYOUTS, or `switching`. The default is files. */
  queues?: string;
  /** Old files are removed now and then. Without this option none is, even on a full disk. */
  retention?: boolean;
  /** The log lies in three folders. By default, every fifth seed has that, unless the history is plain. */
  severalFolders?: boolean;
  /** Starts save their progress after every file of the log, and most of them are interrupted. */
  recovery?: boolean;
  /** The store keeps checksums and runs the background pass, as a broker's does. It has no other copy to mend from. */
  selfRepair?: boolean;
  /** Gets a line for each event, which helps to follow a failing seed. */
  trace?: (line: string) => void;
}

/** What a history went through. */
export interface HistoryReport {
  puts: number;
  acknowledged: number;
  cut: number;
  powerCuts: number;
  kills: number;
  cleanStops: number;
  /** Counts power cuts and kills during a start. */
  cutStarts: number;
  /** Counts deletions that were answered with success. */
  deletions: number;
  /** Counts derived files that were deleted, cut or flipped between two runs. */
  damages: number;
  /** Counts cuts of the log that were answered with success. */
  logCuts: number;
  /** Counts how often a full disk was given space, and took sends again in time. */
  refills: number;
  /** Counts starts that met damaged records. */
  rotten: number;
  /** Counts files of the log that were removed as old, including forced removals. */
  removedFiles: number;
  forcedFiles: number;
  /** Counts files of queues and index that were removed after them. */
  derivedFiles: number;
  /** It is 1 if the history ended at an unacknowledged message that came back with a torn topic. */
  tornTopics: number;
}

export function emptyReport(): HistoryReport {
  return {
    puts: 0,
    acknowledged: 0,
    cut: 0,
    powerCuts: 0,
    kills: 0,
    cleanStops: 0,
    cutStarts: 0,
    deletions: 0,
    damages: 0,
    logCuts: 0,
    refills: 0,
    rotten: 0,
    removedFiles: 0,
    forcedFiles: 0,
    derivedFiles: 0,
    tornTopics: 0,
  };
}

/**
 * Everything is old at once, and goes when asked for or when the disk is full; or, without retention, nothing ever is.
 */
export function retentionOf(random: Random | undefined): Partial<MessageStoreConfig> {
  if (random === undefined) return { deleteWhen: '', fileReservedTime: 1_000_000, cleanFileForciblyEnable: false };
  return {
    deleteWhen: '',
    fileReservedTime: random.int(8) === 0 ? 1_000_000 : 0,
    deleteFileBatchMax: 1 + random.int(3),
    deleteCommitLogFilesInterval: random.int(5),
    deleteConsumeQueueFilesInterval: random.int(5),
  };
}
