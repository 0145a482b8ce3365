// Notices that the log is not there, although the store was in use. Its disk may not be mounted. An empty store would
// lower every consumer offset to 0, and the groups' progress would be lost when the disk is back. Unlike RocketMQ,
// which starts with an empty store, Gantry refuses the start.

import { GantryError } from '../../../common/index.ts';
import type { Durable, StoreCheckpoint } from '../../log/checkpoint/index.ts';

type SavedPosition = 'confirmPhyOffset' | 'logicsPhysicalOffset' | 'physicMsgTimestamp' | 'logicsMsgTimestamp';

interface SavedPositions {
  root: string;
  logFolder: string;
  checkpoint: Pick<StoreCheckpoint, 'isAbsent' | SavedPosition>;
  durable: Durable | undefined;
  bounds: { logMinimum: number };
}

/**
 * Refuses a start without log files if the checkpoint or our durable mark says that messages were synced. Queue files
 * prove nothing: they can reach the disk before the log does.
 * @throws GantryError STORE_DAMAGED; nothing has been changed.
 */
export function checkLogIsNotMissing({ root, logFolder, checkpoint, durable, bounds }: SavedPositions): void {
  if (checkpoint.isAbsent) return;
  const end = Math.max(durable?.flushed ?? 0, checkpoint.confirmPhyOffset, checkpoint.logicsPhysicalOffset);
  const newest = Math.max(checkpoint.physicMsgTimestamp, checkpoint.logicsMsgTimestamp);
  if (end === 0 && newest === 0) return;
  const size = end > 0 ? `up to ${Math.ceil((end - Math.max(0, bounds.logMinimum)) / 1e6)} MB of messages` : 'messages';
  const time = newest > 0 ? `, the last of ${new Date(newest).toISOString()}` : '';
  throw new GantryError(
    'STORE_DAMAGED',
    `${logFolder} has no log files, but this store had ${size}${time}. If its disk is not mounted, mount it and start again. ` +
      `To discard the messages and begin from scratch, delete ${root}/checkpoint, ${root}/consumequeue and ${root}/index`,
  );
}
