// Repairs the queues before the log is scanned (start.ts). Nothing is built here: what can't be trusted is removed, and
// the scan builds it again.

import { makeDirectoryDurably } from '../../../io/index.ts';
import { reportNames, sharedFolders, sharingText } from '../../derived/queue-names/index.ts';
import { type QueueBounds, raiseBound } from '../../state-files/index.ts';
import { resetCheckpoint } from './checkpoint-position.ts';
import type { StartPlan } from './plan.ts';
import { type LostUnits, recoverBatchAndExt } from './recover-batch-and-ext.ts';
import { belongsToDeletedTopic } from './recover-queues.ts';
import type { FoundStore } from './survey.ts';

const FINDING_MS = 3_600_000;

/**
 * Returns the queues that were truncated or emptied. `topics` are those with a config. @throws GantryError IO,
 * DISK_FULL.
 */
export function repairQueues(store: FoundStore, { rebuild }: StartPlan, topics: Iterable<string>): LostUnits[] {
  const { logger, findings, files, queueStores, checkpoint } = store;
  const logMinimum = files[0]?.base ?? 0;
  const emptied = rebuild.map(({ topic, queueId }) => queueStores.queues.find(topic, queueId)!);
  if (emptied.length > 0) resetCheckpoint(files, checkpoint);
  for (const queue of emptied) {
    logger.warn(`${queue.folder} has lost its first file: the queue is built again from the log`);
    queueStores.queues.clear(queue);
  }
  const lost = recoverBatchAndExt(queueStores, logMinimum, store.clean, store.bounds, logger);
  removeDeletedQueues(store, logMinimum);
  const separated = separateTopics(store, topics);
  reportNames(store.fs, store.root, findings);
  return [...lost, ...emptied.map((queue) => ({ queue, position: logMinimum })), ...separated];
}

/** Removes queue files of deleted topics. They are there if the machine went down before their removal was durable. */
function removeDeletedQueues({ queueStores, deleted }: FoundStore, logMinimum: number): void {
  for (const queue of [...queueStores.all()]) {
    const deletedTo = deleted.endOf(queue.topic);
    const isOld = !queue.isBatch
      ? belongsToDeletedTopic(queueStores.queues, queue, deletedTo, logMinimum)
      : queue.maxPhysicalEnd >= 0 && queue.maxPhysicalEnd <= deletedTo;
    if (isOld) queueStores.removeQueue(queue);
  }
}

/**
 * Separates topics that have shared a folder on a disk that ignores case (derived/queue-names/topic-folders.ts). Their
 * units have overwritten each other there, but the log has all their messages. So the folder is emptied, and both
 * topics are built again.
 */
function separateTopics(store: FoundStore, topics: Iterable<string>): LostUnits[] {
  const { fs, findings, root, files, queueStores, checkpoint, bounds, durable } = store;
  const lost: LostUnits[] = [];
  for (const shared of sharedFolders(fs, root, namesOf(topics, bounds), durable === undefined)) {
    const { kind, owner, topic } = shared;
    resetCheckpoint(files, checkpoint);
    for (const queue of queueStores.of(owner)) {
      // If the log has no message for the queue any more, it continues at its old end.
      const end = { bound: queue.maxOffset, minOffset: queue.maxOffset, physicalEnd: -1, minPhysicalOffset: -1 };
      if (!bounds.known) raiseBound(bounds.earlier, owner, queue.queueId, end);
      queueStores.clear(queue);
      lost.push({ queue, position: files[0]?.base ?? 0 });
    }
    // With a folder of its own, the topic is not separated again.
    makeDirectoryDurably(fs, `${root}/${kind}/${topic}`);
    findings.raise({
      id: 'topics-shared-a-folder',
      subject: topic,
      severity: 'warning',
      text: `Until this start, ${sharingText(shared)}. Their queues are rebuilt from the CommitLog, each in its own folder.`,
      advice:
        'Their consumers may have missed messages, or got those of the other topic. "gantry reset" lets them read again.',
      forMs: FINDING_MS,
    });
  }
  return lost;
}

/**
 * Yields the topics that have a config, and those with saved bounds. The latter include light queues, which have no
 * config.
 */
function* namesOf(topics: Iterable<string>, bounds: QueueBounds): Generator<string> {
  yield* topics;
  yield* bounds.queues.keys();
}
