// Writes the compaction log of a queue into a store that is being restored. The start then compares it with the
// CommitLog, as it does with every compaction log.

import { GantryError, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import { compactionSizes } from './compaction-format.ts';
import { logFolderOf, queueFolderOf } from './load-segments.ts';
import { KeyLook } from './record-copy.ts';
import { SegmentList } from './segment-list.ts';

type SeedConfig = Pick<
  MessageStoreConfig,
  'storePathRootDir' | 'compactionMappedFileSize' | 'compactionCqMappedFileSize'
>;

/**
 * Replaces the log's files, durably. Each of `chunks` holds whole records, in the order of the queue.
 * @throws GantryError IO, DISK_FULL, STORE_DAMAGED, CONFIG_VALUE
 */
export async function seedCompactionLog(
  fs: FileSystem,
  config: SeedConfig,
  { topic, queueId }: { topic: string; queueId: number },
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const root = config.storePathRootDir;
  const folders = [logFolderOf(root, topic, queueId), queueFolderOf(root, topic, queueId)] as const;
  for (const folder of folders) fs.removeTree(folder);
  const sizes = compactionSizes(config.compactionMappedFileSize, config.compactionCqMappedFileSize);
  const list = new SegmentList(fs, ...folders, sizes);
  const record = new RecordView();
  const key = new KeyLook();
  try {
    for await (const bytes of chunks) {
      const view = viewOf(bytes);
      for (let at = 0; at < bytes.length; at += record.totalSize) {
        if (readRecord(bytes, view, at, bytes.length, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) {
          throw new GantryError('STORE_DAMAGED', `a record of ${topic} queue ${queueId} is corrupt: ${record.reason}`);
        }
        const { totalSize, storeTimestamp, queueOffset } = record;
        if (!key.look(bytes, record) || list.append(bytes, at, totalSize, key.tagsCode, storeTimestamp, queueOffset)) {
          continue;
        }
        throw new GantryError('CONFIG_VALUE', `compactionMappedFileSize is too small for a message of ${topic}`);
      }
      list.writeOut();
    }
    await list.sync();
  } finally {
    list.close();
  }
}
