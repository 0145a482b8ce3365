// Reserves the queue offsets of records that are in the log but not dispatched yet, so a new put can't reuse them. This
// is needed only for records from a master or an earlier run; local puts track their own offsets.

import { ByteTable, copyBytes } from '../../../common/index.ts';
import { isCounted, parsePropertyBytes, type RecordView, SysFlag } from '../../../message/index.ts';
import { type AnyQueue, canBeFolder, isLightQueue, type QueueStores } from '../consume-queue/index.ts';
import { furtherPlaces, innerRange, mayGoFurther } from './multi-dispatch.ts';
import { RecordProperties } from './record-properties.ts';

export class ReservedOffsets {
  readonly #queueStores: QueueStores;
  /** Finds the names of topics by their bytes, so that no string is made for each record. */
  readonly #names = new ByteTable<string>();
  readonly #properties = new RecordProperties();
  readonly #deletedBelow: (topic: string) => number;

  /** Records below `deletedBelow` belong to a deleted topic of the same name. */
  constructor(queueStores: QueueStores, deletedBelow: (topic: string) => number = () => 0) {
    this.#deletedBelow = deletedBelow;
    this.#queueStores = queueStores;
  }

  /** Reserves the offsets of a record in its queue and in the light queues that it names. */
  add(bytes: Uint8Array, record: RecordView): void {
    if (!isCounted(record.sysFlag)) return;
    const topic = this.#name(bytes, record.topicStart, record.topicEnd);
    if (!canBeFolder(topic)) return;
    const { queueId, queueOffset } = record;
    this.#properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    const isBatch = this.#queueStores.isBatch(topic) ?? (record.sysFlag & SysFlag.INNER_BATCH) !== 0;
    const isCurrent = record.physicalOffset >= this.#deletedBelow(topic);
    if (!isBatch && isCurrent) reserve(this.#queueStores.queues.findOrCreate(topic, queueId), queueOffset + 1);
    if (!isBatch && !this.#properties.hasInner) return;
    const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
    if (isBatch) {
      const { base, count } = innerRange(properties, queueOffset);
      if (isCurrent) reserve(this.#queueStores.batch.findOrCreate(topic, queueId), base + count);
    } else if (mayGoFurther(topic)) {
      for (const { name, queueId: id, ordinal: offset } of furtherPlaces(properties, queueId)?.places ?? []) {
        const hasPlace = offset >= 0 && isLightQueue(name) && canBeFolder(name);
        if (hasPlace && record.physicalOffset >= this.#deletedBelow(name)) {
          reserve(this.#queueStores.queues.findOrCreate(name, id), offset + 1);
        }
      }
    }
  }

  #name(bytes: Uint8Array, start: number, end: number): string {
    const known = this.#names.find(bytes, start, end);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, start, end);
    const name = Buffer.from(own).toString('utf8');
    this.#names.add(name, own);
    return name;
  }
}

function reserve(queue: AnyQueue, end: number): void {
  if (queue.nextOffset < end) queue.nextOffset = end;
}
