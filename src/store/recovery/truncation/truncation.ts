// Truncates the log while the store is open, and everything derived from it. Saved positions are lowered before the
// data is truncated. So after a crash in the middle, no saved position covers data that is gone.

import { assert, type Clock, type FailStop, GantryError, type Logger, TimeSlice } from '../../../common/index.ts';
import type { QueueStores } from '../../derived/consume-queue/index.ts';
import type { LogDispatcher } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { DeletedTopics } from '../../state-files/index.ts';
import { assertFitsLog } from './invariants.ts';
import { truncateToLog } from './truncate-queues.ts';
import { reserveOffsets } from './unconfirmed.ts';

/** What a truncation needs from the flush of queues and index (write/pipeline/checkpointer.ts). */
interface PausableCheckpoints {
  pause(): Promise<() => void>;
  logTruncatedTo(end: number): Promise<void>;
  writeCheckpoint(): Promise<void>;
  saveBounds(): Promise<void>;
}

export interface TruncationOptions {
  clock: Clock;
  logger: Logger;
  readonly failStop: FailStop;
  log: CommitLog;
  queueStores: QueueStores;
  index: IndexService | undefined;
  /** Truncates the files of an index that is turned off. */
  truncateIdleIndex: (offset: number) => Promise<void>;
  checkpoint: StoreCheckpoint;
  checkpointer: PausableCheckpoints;
  deleted: DeletedTopics;
  dispatcher: LogDispatcher;
  acks: { progress(committed: number, flushed: number): void };
  replicas: { readonly isShared: boolean; limit: number };
  lostEnd: { shortened(topic: string, queueId: number, end: number): void };
  /** Called right before the log is truncated, while it still has its bytes. */
  beforeTruncation: (offset: number) => void;
  /** Called when the log is truncated, before dispatch resumes. */
  onTruncated: (offset: number) => void;
}

/**
 * Truncates the log at a record boundary, durably. Everything must be written, synced and dispatched. Returns false,
 * and changes nothing, if retention has removed the file of `offset` meanwhile.
 *
 * With `base`, an empty log is moved to begin at that offset, and `offset` must be 0. The queues and the index are
 * emptied then.
 * @throws GantryError IO, DISK_FULL: a part of the log's end may be gone.
 */
export async function truncate(options: TruncationOptions, offset: number, base?: number): Promise<boolean> {
  const {
    logger,
    failStop,
    log,
    queueStores,
    index,
    truncateIdleIndex,
    checkpoint,
    checkpointer,
    deleted,
    dispatcher,
    acks,
    onTruncated,
  } = options;
  const { replicas } = options;
  const resume = await checkpointer.pause();
  try {
    // From here on retention can't remove the file of `offset`, because `logTruncatedTo` lowers what counts as durable.
    if (base === undefined && offset < log.minimum) return false;
    // This comes first: no saved position may cover units or bytes that are about to go.
    checkpoint.mark?.lower(offset);
    if (replicas.isShared || Number.isFinite(replicas.limit)) replicas.limit = Math.min(replicas.limit, offset);
    if (replicas.isShared) checkpoint.confirmPhyOffset = Math.min(checkpoint.confirmPhyOffset, offset);
    await checkpointer.logTruncatedTo(offset);
    await checkpointer.writeCheckpoint();
    const slice = new TimeSlice(options.clock);
    for (const queue of queueStores.all()) {
      const isShortened = base === undefined && queue.maxPhysicalEnd > offset;
      if (queue.isBatch) queueStores.batch.truncateToLog(queue, offset, log.minimum);
      else truncateToLog(queueStores, queue, offset, logger);
      if (isShortened) options.lostEnd.shortened(queue.topic, queue.queueId, queue.maxOffset);
      if (slice.step()) await slice.next();
    }
    queueStores.queues.doubtFrom(offset);
    await queueStores.queues.syncTruncations();
    await index?.truncateTo(offset);
    await truncateIdleIndex(offset);
    if (slice.step()) await slice.next();
    options.beforeTruncation(offset);
    if (base === undefined) log.truncateTo(offset);
    else moveEmptyLog(options, base);
    // Watchers lower their positions to the ends of queues, so no end may still count a truncated record.
    for (const queue of queueStores.all()) queue.nextOffset = queue.maxOffset;
    onTruncated(offset);
    dispatcher.startAt(base ?? Math.min(dispatcher.dispatched, offset));
    // Lowers the offsets up to which answers are released. Otherwise new messages would count as synced already.
    acks.progress(log.committed, log.flushed);
    deleted.lowerTo(offset);
    dispatcher.forgetTopics();
    await queueStores.queues.syncTruncations();
    if (slice.step()) await slice.next();
    await reserveOffsets(options, log.files, dispatcher.dispatched, offset);
    assertFitsLog(options, offset);
    assert(
      Math.max(log.flushed, dispatcher.dispatched) <= log.committed,
      'I4: a watermark lies behind a truncation',
      failStop,
    );
    await checkpointer.saveBounds();
    return true;
  } catch (error) {
    // After half a truncation, log and queues don't fit each other. The store accepts no messages until a start has
    // recovered it.
    if (error instanceof GantryError) log.status.fail('truncation', error);
    throw error;
  } finally {
    // After a failed truncation the mark stays low, because a checkpoint write may still be queued.
    if (log.status.error === undefined) checkpoint.mark?.release();
    resume();
  }
}

function moveEmptyLog({ log, queueStores, replicas }: TruncationOptions, base: number): void {
  for (const queue of queueStores.all()) if (queue.maxOffset > 0) queueStores.clear(queue);
  log.moveTo(base);
  if (replicas.isShared) replicas.limit = base;
}
