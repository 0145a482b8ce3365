// Prepares the first start of a store whose log was put there from elsewhere, such as a backup.

import { type Clock, silentLogger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { DurableMark, StoreCheckpoint } from '../log/checkpoint/index.ts';
import { DeletedTopics } from './deleted-topics.ts';
import { dropQueueBounds, type QueueBeginning } from './queue-bounds.ts';

/**
 * Notes that the log is durable and confirmed up to `end`. So the start dispatches all of it, and treats a bad record
 * as damage, not as a torn end. A queue for which the log has no message gets its first offset from `beginnings`.
 * The start also trusts the log's checksums, so the store must have none but those that are made from this log.
 * @throws GantryError IO, DISK_FULL
 */
export function seedStore(
  { fs, clock }: { fs: FileSystem; clock: Clock },
  root: string,
  end: number,
  beginnings: Iterable<QueueBeginning>,
): void {
  const checkpoint = StoreCheckpoint.load(fs, `${root}/checkpoint`, (values) =>
    DurableMark.load(fs, clock, root, values),
  );
  try {
    checkpoint.confirmPhyOffset = end;
    checkpoint.mark!.raise({ flushed: end, newest: clock.now() });
    checkpoint.mark!.keepsSums = true;
    checkpoint.flush(true);
    dropQueueBounds({ fs, root, checkpoint, deleted: DeletedTopics.load(fs, root, silentLogger) }, beginnings);
  } finally {
    checkpoint.close();
  }
}
