// Reads the compaction logs for the backup, the same way that a consumer reads them.

import type { CompactedSource } from '../../bucket/index.ts';
import { GantryError } from '../../common/index.ts';
import { GetMessageStatus } from '../../store/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { copyLater, selectLater } from '../store-reads.ts';

const READ_MESSAGES = 4096;

export function compactedSource({ store, topics }: Pick<BrokerContext, 'store' | 'topics'>): CompactedSource {
  const isCompacted = (topic: string): boolean => {
    const found = topics.select(topic);
    return found?.isCompacted === true && !found.isBatchQueue;
  };
  return {
    queues: () => (store.compaction === undefined ? [] : [...store.queues()].filter(({ topic }) => isCompacted(topic))),
    async *records(topic, queueId, chunkBytes) {
      const end = store.maxOffsetInQueue(topic, queueId);
      let chunk: Uint8Array[] = [];
      let length = 0;
      for (let offset = 0; offset < end; ) {
        const result = await selectLater(store, topic, queueId, offset, READ_MESSAGES, chunkBytes);
        if (result.status === GetMessageStatus.FOUND) {
          const bytes = Buffer.allocUnsafe(result.totalBytes);
          await copyLater(store, result, bytes);
          chunk.push(bytes.subarray(0, result.totalBytes));
          length += result.totalBytes;
        }
        if (result.nextBeginOffset <= offset) {
          // The last messages of a queue may have no key, and so no place in the compaction log.
          if ((store.compaction?.find(topic, queueId)?.taken ?? 0) >= end && result.maxOffset <= offset) break;
          throw new GantryError(
            'IO',
            `the compaction log of ${topic} queue ${queueId} cannot be read at ${offset} now`,
          );
        }
        offset = result.nextBeginOffset;
        if (length < chunkBytes) continue;
        yield Buffer.concat(chunk);
        [chunk, length] = [[], 0];
      }
      if (length > 0) yield Buffer.concat(chunk);
    },
  };
}
