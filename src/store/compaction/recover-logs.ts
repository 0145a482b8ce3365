// Recovers compaction logs from what a stop or a crash has left in their folders.

import { GantryError, type Logger } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably } from '../../io/index.ts';
import type { CompactionSizes } from './compaction-format.ts';
import { CompactionLog, type CompactionParts, type LogOwner } from './compaction-log.ts';
import { loadCompactionSegments, logFolderOf, queueFolderOf, settleFolders } from './load-segments.ts';
import { dropPlan, isBeingReplaced, loadPlan, moveUp, removeOld } from './replacement.ts';
import { clearLog, verifyLog } from './verify-log.ts';

type Parts = CompactionParts & { readonly fs: FileSystem };

interface Dependencies {
  readonly parts: Parts;
  readonly sizes: CompactionSizes;
  readonly owner: LogOwner;
  /** The names of logs whose files belong to a deleted topic. Such a log is cleared, and taken out of this set. */
  readonly left: Set<string>;
}

/** Completes a replacement of files that a crash interrupted. */
export async function finishReplacement(parts: Parts): Promise<void> {
  const { fs, root, logger, positions } = parts;
  const plan = loadPlan(fs, root);
  if (plan !== undefined) {
    const { topic, queueId } = plan;
    const folders = [logFolderOf(root, topic, queueId), queueFolderOf(root, topic, queueId)];
    if (folders.some((folder) => isBeingReplaced(fs, folder))) {
      for (const folder of folders) makeDirectoryDurably(fs, folder);
      logger.info(`${topic} queue ${queueId}: completing an interrupted replacement of compacted files`);
      for (const folder of folders) await moveUp(fs, folder, plan);
      for (const folder of folders) await removeOld(fs, folder);
      positions.set(`${topic}_${queueId}`, plan.position);
      // Without a saved position, the next compaction only reads more.
      await positions.save().catch((error: unknown) => warnIfDiskFull(error, logger));
    }
  }
  await dropPlan(fs, root);
}

/** Opens and repairs one log. @throws GantryError IO, DISK_FULL. */
export async function recoverLog(
  { left, owner, parts, sizes }: Dependencies,
  topic: string,
  queueId: number,
  clean: boolean,
): Promise<CompactionLog> {
  const { fs, root, logger, source } = parts;
  settleFolders(fs, logger, logFolderOf(root, topic, queueId), queueFolderOf(root, topic, queueId));
  const { list, hollow, asides } = loadCompactionSegments({ fs, logger, root, topic, queueId }, sizes, clean);
  try {
    const log = new CompactionLog(topic, queueId, list, parts, owner);
    if (left.delete(log.name)) clearLog(log);
    else if (asides > 0 && source.bounds(topic, queueId)?.minOffset === 0) {
      logger.warn(`${topic} queue ${queueId}: rebuilding the compaction log, as the CommitLog still has all messages`);
      clearLog(log);
    }
    await verifyLog(log, hollow, clean);
    return log;
  } catch (error) {
    list.close();
    throw error;
  }
}

/** Logs a warning if the disk is full. @throws any other error. */
export function warnIfDiskFull(error: unknown, logger: Logger): void {
  if (!(error instanceof GantryError) || error.code !== 'DISK_FULL') throw error;
  logger.warn(`the positions of compaction topics cannot be saved (${error.message}); trying again`);
}
