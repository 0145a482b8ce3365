// Sums the sizes of a queue's records from its units. The sum of each full block of units is remembered, so only the first
// count of a long queue reads all of them.

import { newMap, TimeSlice } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { GetResult, QueueUnits } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';

type Context = Pick<BrokerContext, 'clock' | 'store' | 'topics'>;

const BLOCK_UNITS = 16_384;

export class QueueSizes {
  readonly #context: Context;
  /** The bytes of each full block, by topic, queue and the block's first offset. */
  readonly #blocks = new Map<string, Map<number, Map<number, number>>>();

  constructor(context: Context) {
    this.#context = context;
    context.store.watchLog({
      truncated: () => this.#blocks.clear(),
      topicDeleted: (topic) => this.#blocks.delete(topic),
    });
  }

  /**
   * Returns the bytes that the readable messages of a queue take in the local log and in kept files. It returns
   * undefined if the count has not ended by `untilMs` on the monotonic clock. The next call then continues it.
   * @throws GantryError IO
   */
  async bytesOf(topic: string, queueId: number, untilMs: number): Promise<number | undefined> {
    const { clock, store } = this.#context;
    const first = Math.max(store.minOffsetInLog(topic, queueId), store.older.localMin(topic, queueId));
    const end = store.maxOffsetInQueue(topic, queueId);
    const isShort = end - first < BLOCK_UNITS;
    if (isShort) this.#blocks.get(topic)?.delete(queueId);
    const blocks = isShort
      ? new Map()
      : this.#blocks.getOrInsertComputed(topic, newMap).getOrInsertComputed(queueId, newMap);
    for (const start of blocks.keys()) if (start < first) blocks.delete(start);
    const slice = new TimeSlice(clock);
    let bytes = await store.older.keptBytes(topic, queueId);
    for (let from = first; from < end;) {
      const to = Math.min(end, from - (from % BLOCK_UNITS) + BLOCK_UNITS);
      const known: number | undefined = blocks.get(from);
      const sum = known ?? (await this.#sum(topic, queueId, from, to, slice));
      if (known === undefined && to - from === BLOCK_UNITS) {
        blocks.set(from, sum);
        if (clock.monotonic() > untilMs) return undefined;
      }
      bytes += sum;
      from = to;
    }
    return bytes;
  }

  async #sum(topic: string, queueId: number, from: number, to: number, slice: TimeSlice): Promise<number> {
    const { store, topics } = this.#context;
    const result = new GetResult();
    const units = new QueueUnits();
    const isBatch = topics.select(topic)?.isBatchQueue;
    let bytes = 0;
    for (let at = from, next = at; at < to; at = next) {
      if (isBatch) {
        const request = { topic, queueId, offset: at, maxMessages: to - at, maxBytes: 2 ** 30, filter: MATCH_ALL };
        await store.cursor(result).select(request);
        next = result.nextBeginOffset;
        // A batch counts in the block in which it begins.
        for (let i = 0; i < result.count; i++) {
          if (result.queueOffsets[i]! >= from && result.queueOffsets[i]! < to) bytes += result.sizes[i]!;
        }
      } else {
        await store.cursor(result).units(topic, queueId, at, to - at, units);
        next = at + units.count;
        bytes += units.recordBytes;
      }
      // The rest has expired meanwhile.
      if (next <= at) break;
      if (slice.step(next - at)) await slice.next();
    }
    return bytes;
  }
}
