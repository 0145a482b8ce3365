// Shares the reads of a batch record among the requests for its single members. A batch can have thousands of members
// and take megabytes. If each failure of a member read the record again, an outage would take that much memory for every
// request that is under way.
//
// A record never changes, so this is only a cache. It is emptied when other records can get the same positions.

import type { GetResult, MessageStore } from '../../store/index.ts';
import { OpenRecord } from './batch-members.ts';
import { recordsOf } from './store-reads.ts';

/** The batches that were used last are kept, up to this size. The newest is kept whatever its size. */
const MAX_KEPT_BYTES = 16 * 1024 * 1024;
/** What a kept batch takes beside its bytes. */
const ENTRY_BYTES = 1024;

class OpenRecords {
  readonly #reading = new Map<string, Promise<OpenRecord>>();
  /** The batch that was used last is at the end. */
  readonly #kept = new Map<string, OpenRecord>();
  #keptBytes = 0;

  constructor(store: MessageStore) {
    store.watchLog({ truncated: () => this.#forget(), topicDeleted: () => this.#forget() });
  }

  async open(key: string, read: () => Promise<OpenRecord>): Promise<OpenRecord> {
    const kept = this.#kept.get(key);
    if (kept !== undefined) {
      this.#kept.delete(key);
      this.#kept.set(key, kept);
      return kept;
    }
    const underWay = this.#reading.get(key);
    if (underWay !== undefined) return await underWay;
    const reading = read();
    this.#reading.set(key, reading);
    try {
      const record = await reading;
      if (record.isBatch && this.#reading.get(key) === reading) this.#keep(key, record);
      return record;
    } finally {
      if (this.#reading.get(key) === reading) this.#reading.delete(key);
    }
  }

  #keep(key: string, record: OpenRecord): void {
    this.#keptBytes += ENTRY_BYTES + record.memoryBytes;
    for (const [oldKey, old] of this.#kept) {
      if (this.#keptBytes <= MAX_KEPT_BYTES) break;
      this.#kept.delete(oldKey);
      this.#keptBytes -= ENTRY_BYTES + old.memoryBytes;
    }
    this.#kept.set(key, record);
  }

  #forget(): void {
    this.#reading.clear();
    this.#kept.clear();
    this.#keptBytes = 0;
  }
}

const ofStores = new WeakMap<MessageStore, OpenRecords>();

function openRecordsOf(store: MessageStore): OpenRecords {
  return ofStores.getOrInsertComputed(store, () => new OpenRecords(store));
}

/** Returns the record at a physical offset. It has no members if no record starts there. */
export function openRecordAt(store: MessageStore, offset: number): Promise<OpenRecord> {
  const read = async (): Promise<OpenRecord> => new OpenRecord((await store.recordAt(offset)) ?? new Uint8Array(0));
  // Only the store knows whether it still has a record from before the log's first file.
  return offset < store.watermarks.minimum ? read() : openRecordsOf(store).open(`${offset}`, read);
}

/** Returns the one record that `result` has selected in a queue. It has no members if it is damaged. */
export function openSelected(
  store: MessageStore,
  { queueId, topic }: { readonly topic: string; readonly queueId: number },
  result: GetResult,
): Promise<OpenRecord> {
  const read = async (): Promise<OpenRecord> => new OpenRecord(await recordsOf(store, result));
  if (result.batched === 0) return read();
  // The positions of a compacted queue are not those of the log, so a position alone names no record.
  return openRecordsOf(store).open(`${topic} ${queueId} ${result.queueOffsets[0]} ${result.positions[0]}`, read);
}
