// Records above the confirm offset are in the log, but not yet in a queue. Their queue offsets must not go to new
// messages.

import { Verify } from '../../../message/index.ts';
import type { QueueStores } from '../../derived/consume-queue/index.ts';
import { ReservedOffsets } from '../../derived/dispatch/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import { scanLog } from '../../log/scan/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';
import type { DeletedTopics } from '../../state-files/index.ts';

/** Returns the confirm offset at a start. The checkpoint may be old, but whatever is in a queue was confirmed. */
export function savedConfirmOffset(checkpoint: StoreCheckpoint, queueStores: QueueStores): number {
  let offset = Math.max(checkpoint.confirmPhyOffset, checkpoint.logicsPhysicalOffset);
  for (const queue of queueStores.all()) offset = Math.max(offset, queue.maxPhysicalEnd);
  return offset;
}

/** Sets the next offset of every queue, given that the records in [from, to) are not dispatched. */
export async function reserveOffsets(
  { queueStores, deleted }: { queueStores: QueueStores; deleted: DeletedTopics },
  files: readonly SegmentFile[],
  from: number,
  to: number,
): Promise<void> {
  for (const queue of queueStores.all()) queue.nextOffset = queue.maxOffset;
  if (from >= to) return;
  const offsets = new ReservedOffsets(queueStores, (topic) => deleted.endOf(topic));
  await scanLog({
    files: files.filter((file) => file.base < to),
    from,
    to,
    verify: Verify.STRUCTURE,
    visit: (bytes, record) => offsets.add(bytes, record),
  });
}
