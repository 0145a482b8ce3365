// What the uploader needs of a broker.

import { type FailStop, type Findings, GantryError, type Random } from '../../common/index.ts';
import type { DiskDependencies } from '../../io/index.ts';
import type { MessageStore } from '../../store/index.ts';
import { type Epoch, readLog } from '../../store/log/history/index.ts';
import type { Bucket } from '../target/index.ts';

export interface TableSource {
  /** This is the table's name in the bucket, mostly its path in the store. */
  readonly name: string;
  readonly isProgress: boolean;
  /** The table is read again only when this value changes. Without a version, it is read in every round. */
  readonly version?: string | number | undefined;
  /** Returns undefined if the table does not exist. */
  read(): Promise<Uint8Array | undefined> | Uint8Array | undefined;
}

export interface CompactedSource extends Pick<MessageStore, 'deletedBelow'> {
  queues(): ReadonlyArray<{ readonly topic: string; readonly queueId: number }>;
  /**
   * Yields the compaction log of a queue as far as it is dispatched. Each chunk holds whole records, and has about
   * `chunkBytes` bytes.
   */
  records(topic: string, queueId: number, chunkBytes: number): AsyncIterable<Uint8Array>;
}

/** Tests make these small, so that short histories meet every limit. */
export interface UploadSizes {
  /** A log object has at most this many bytes, unless one record is longer. */
  readonly logObjectBytes: number;
  /** Shorter log objects are merged, once they have this many bytes together or are `smallLogObjects` in number. */
  readonly smallBytes: number;
  readonly smallLogObjects: number;
  /** This many entries make a page. */
  readonly pageEntries: number;
}

export const DEFAULT_SIZES: UploadSizes = {
  // A reader of one topic needs a GET for each log object. If the topic has a hundredth of all messages, of 1 KiB each,
  // one GET of this size still brings more than 100 of them.
  logObjectBytes: 16 * 1024 * 1024,
  smallBytes: 1024 * 1024,
  smallLogObjects: 32,
  pageEntries: 64,
};

export interface UploadDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly bucket: Bucket;
  readonly store: Pick<MessageStore, 'config' | 'watermarks' | 'readRaw' | 'flushLog' | 'watchLog'> &
    Partial<Pick<MessageStore, 'kept'>>;
  readonly random: Random;
  /** The settings are read at each use. */
  readonly config: {
    readonly brokerClusterName: string;
    readonly brokerName: string;
    readonly gantryBucketMaxLagMillis: number;
    readonly gantryBucketTakeOver: number;
  };
  /** Returns the number of the election that made this broker master, or 0 with fixed roles. */
  term(): number;
  /** Returns where each election begins in the local log. Only a broker under a controller knows that. */
  readonly elections?: (() => readonly Epoch[]) | undefined;
  /** Lists the tables. They are read in this order, and other work may run in between. */
  tables(): Iterable<TableSource>;
  readonly compacted?: CompactedSource | undefined;
  /** `settings` and `entriesFrom` go into each manifest as they are. `Manifest` explains them. */
  settings(): Readonly<Record<string, string>>;
  readonly entriesFrom?: number | undefined;
  readonly sizes?: UploadSizes | undefined;
}

/** Works like `readLog`, but all of `target` must be filled. @throws GantryError IO, REMOVED, STORE_DAMAGED */
export async function readLocal(
  store: UploadDependencies['store'],
  offset: number,
  target: Uint8Array,
  takesDamage?: (damage: GantryError) => boolean,
  pause?: () => Promise<void>,
): Promise<void> {
  // The upload must keep up with the senders, so it does not share the budget of reads of old messages.
  const count = await readLog(store, offset, target, { takesDamage, pause, isPaced: false });
  if (count < target.length) throw new GantryError('REMOVED', `the log ends at ${offset + count}`);
}
