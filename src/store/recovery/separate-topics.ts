// Separates topics that have shared a folder on a disk that ignores case (names/topic-folders.ts). Their units have overwritten each
// other there, but the log has all their messages. So the folder is emptied, and both topics are built again.

import { type Logger, raiseFinding } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably } from '../../io/index.ts';
import type { StoreCheckpoint } from '../checkpoint/index.ts';
import type { QueueKinds } from '../consume-queue/index.ts';
import { sharedFolders, sharingText } from '../names/index.ts';
import { type QueueBounds, raiseBound } from '../notes/queue-bounds.ts';
import type { SegmentFile } from '../segment/index.ts';
import { claimNothing } from './choose-start.ts';
import type { LostUnits } from './recover-kinds.ts';

const FINDING_MS = 3_600_000;

export interface SeparationInput {
  fs: FileSystem;
  logger: Logger;
  root: string;
  files: readonly SegmentFile[];
  kinds: QueueKinds;
  checkpoint: StoreCheckpoint;
  bounds: QueueBounds;
  /** Whether Gantry wrote the checkpoint last. */
  isOurs: boolean;
}

/** `topics` are those with a config. Returns the queues that were emptied. @throws GantryError IO, DISK_FULL. */
export function separateTopics(input: SeparationInput, topics: Iterable<string>): LostUnits[] {
  const { fs, logger, root, files, kinds, checkpoint, bounds, isOurs } = input;
  const lost: LostUnits[] = [];
  for (const shared of sharedFolders(fs, root, namesOf(topics, bounds), !isOurs)) {
    const { kind, owner, topic } = shared;
    claimNothing(files, checkpoint);
    for (const queue of kinds.of(owner)) {
      // If the log has no message for the queue any more, it goes on behind what it had.
      const end = { bound: queue.maxOffset, minOffset: queue.maxOffset, physicalEnd: -1, minPhysicalOffset: -1 };
      if (!bounds.known) raiseBound(bounds.earlier, owner, queue.queueId, end);
      if (queue.isBatch) kinds.batch.clear(queue);
      else kinds.queues.clear(queue);
      lost.push({ queue, position: files[0]?.base ?? 0 });
    }
    // With a folder of its own, the topic is not separated again.
    makeDirectoryDurably(fs, `${root}/${kind}/${topic}`);
    raiseFinding(logger, {
      id: 'topics-shared-a-folder',
      subject: topic,
      severity: 'warning',
      text: `Until this start, ${sharingText(shared)}. Their queues are built again from the log, each in its own folder.`,
      advice:
        'Their consumers may have missed messages, or got those of the other topic. "gantry reset" lets them read again.',
      forMs: FINDING_MS,
    });
  }
  return lost;
}

/** Light queues have no config, but Gantry has saved their bounds. */
function* namesOf(topics: Iterable<string>, bounds: QueueBounds): Generator<string> {
  yield* topics;
  yield* bounds.queues.keys();
}
