// Reads the compaction logs for the backup, the same way that a consumer reads them.

import type { CompactedSource } from '../../../../bucket/backup/index.ts';
import type { MessageStore } from '../../../../store/index.ts';
import type { TopicConfigManager } from '../../../state/topic/topic-config-manager.ts';
import { readCompacted } from '../state/log-requests.ts';

export function compactedSource(store: MessageStore, topics: TopicConfigManager): CompactedSource {
  const isCompacted = (topic: string): boolean => {
    const found = topics.select(topic);
    return found?.isCompacted === true && !found.isBatchQueue;
  };
  return {
    deletedBelow: (topic) => store.deletedBelow(topic),
    queues: () => (store.compaction === undefined ? [] : [...store.queues()].filter(({ topic }) => isCompacted(topic))),
    async *records(topic, queueId, chunkBytes) {
      const end = store.maxOffsetInQueue(topic, queueId);
      let chunk: Uint8Array[] = [];
      let length = 0;
      for (let offset = 0; offset < end;) {
        const { bytes, next } = await readCompacted(store, { topic, queueId, end }, offset, chunkBytes);
        chunk.push(bytes);
        length += bytes.length;
        offset = next;
        if (length < chunkBytes) continue;
        yield Buffer.concat(chunk);
        [chunk, length] = [[], 0];
      }
      if (length > 0) yield Buffer.concat(chunk);
    },
  };
}
