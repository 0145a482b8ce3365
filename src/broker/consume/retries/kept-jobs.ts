// Keeps a popped message from expiring while it runs, or waits for its retry.
//
//   it runs, or waits briefly        retention leaves its file alone
//   it waits long, without order     at the failure, a copy goes through the timer to the retry topic
//   it waits in order                when its file is to go, a copy in the retry topic takes its place. That holds back
//                                    its key or queue (keys/key-table.ts)
//
// So no job holds the log for weeks.

import type { BaseDependencies } from '../../../common/index.ts';
import { errorText, RateLimitedWarning, setNewest, sumBy } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import {
  innerMessages,
  isInnerBatch,
  normalTopicOf,
  popQueueKey,
  SysFlag,
  setLastError,
} from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { QueueMove, Removal, RetentionFloor } from '../../../store/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import { retentionMs } from '../../state/topic/topic-keeping.ts';
import { DUE_PROPERTY, HELD_QUEUE_PROPERTY } from '../by-key/key-queue.ts';
import type { PopState } from '../pop/pop-state.ts';
import type { Change, Changed, Unfinished } from '../popped/keeper.ts';
import { deliveryKey } from '../popped/keeper.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import type { CopyDependencies } from '../popped/retry-copies.ts';
import { retryCopyOf, storeCopy } from '../popped/retry-copies.ts';

interface Dependencies extends CopyDependencies, BaseDependencies {
  readonly pop: PopState;
  /** Redirects a copy to the timer, and returns the delay that applies. */
  readonly delay: (copy: InternalMessage, delayMs: number) => number;
}

/** A retry that waits this long is always copied, and an ordered message is kept for this long after it is due. */
const LONG_WAIT_MS = 3_600_000;
/** A shorter wait is not worth reading the message's age. */
const MIN_COPIED_MS = 60_000;
/** This many failures are remembered, for consumers that repeat one because its answer was lost. */
const MAX_REMEMBERED = 10_000;

export class KeptJobs implements RetentionFloor {
  readonly name = 'popped messages that run or wait for a retry';
  readonly #deps: Dependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #failures = new Map<string, Promise<Changed | undefined>>();
  /** The queues in which ordered messages are being replaced. */
  readonly #replacing = new Set<string>();
  #isMaster = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  start(): void {
    this.#isMaster = true;
  }

  stop(): void {
    this.#isMaster = false;
    this.#failures.clear();
  }

  needed({ moves }: Removal): number {
    return sumBy(moves, (move) => {
      if (this.#isUnknown(move)) return move.to - move.from;
      return (
        this.#orderedIn(move).length + this.#unorderedBefore(move).filter(({ offset }) => offset >= move.from).length
      );
    });
  }

  /** The result is before `move.from` if this broker has hidden an unfinished message while it was a slave. */
  firstNeeded(move: QueueMove): number {
    if (this.#isUnknown(move)) return Math.min(move.from, move.to);
    const kept = [...this.#orderedIn(move), ...this.#unorderedBefore(move)];
    return kept.reduce((first, { offset }) => Math.min(first, offset), move.to);
  }

  mayCopy({ invisibleTimeMs, reason }: Change): boolean {
    const minMs = Math.min(MIN_COPIED_MS, this.#deps.config.timerMaxDelaySec * 1000);
    return this.#isMaster && reason.kind === 'failure' && invisibleTimeMs >= minMs;
  }

  /** Settles a failure without order by a copy. Resolves to undefined if it takes a check point instead. */
  copyFailed(change: Change): Promise<Changed | undefined> {
    const id = deliveryKey(change, change.offset, change.handle.popTime);
    const copied =
      this.#failures.get(id) ??
      this.#copyFailed(change).catch((error: unknown) => {
        this.#failures.delete(id);
        return this.#warn(change, error);
      });
    setNewest(this.#failures, id, copied, MAX_REMEMBERED);
    return copied;
  }

  async #copyFailed(change: Change): Promise<Changed | undefined> {
    const { clock, config, delay, pop, store } = this.#deps;
    const { group, invisibleTimeMs, offset, reason, topic } = change;
    const message = await messageInQueue(store, change, offset);
    if (message?.topic !== topic) return undefined;
    const leftMs = message.storeTimestamp + retentionMs(this.#deps, topic) - clock.now();
    if (invisibleTimeMs < Math.min(LONG_WAIT_MS, leftMs - LONG_WAIT_MS, config.timerMaxDelaySec * 1000)) {
      return undefined;
    }
    const copies = await this.#copiesOf(group, message, 1, reason.lastError);
    if (copies.some((copy) => delay(copy, invisibleTimeMs) < invisibleTimeMs)) return undefined;
    const storeTimestamp = clock.now();
    for (const [at, queueOffset] of (await this.#store(copies)).entries()) {
      if (this.#isMaster && !pop.copies.add({ ...copies[at]!, queueOffset, storeTimestamp })) pop.rebuild.repeat();
    }
    return pop.checkPoints.endCopied(change);
  }

  #isUnknown({ topic }: QueueMove): boolean {
    return this.#deps.pop.account.isRebuilding && this.#deps.offsets.groupsOf(topic).length > 0;
  }

  #unorderedBefore({ queueId, to, topic }: QueueMove): Unfinished[] {
    const { offsets, pop } = this.#deps;
    return offsets.groupsOf(topic).flatMap((group) => pop.account.outstanding({ group, queueId, topic }, to).popped);
  }

  /** Also begins to replace those that wait, so that a later look finds them gone. */
  #orderedIn({ from, queueId, to, topic }: QueueMove): Unfinished[] {
    const { clock, offsets, pop } = this.#deps;
    const isKept = ({ dueMs, offset }: Unfinished): boolean =>
      offset >= from && offset < to && dueMs + LONG_WAIT_MS > clock.now();
    return offsets.groupsOf(topic).flatMap((group) => {
      const queue = { group, queueId, topic };
      const { order, unfinished = [] } = pop.account.of(queue) ?? {};
      if (order === 'none') return [];
      // In order by queue, the others are successors of the first.
      const kept = (order === 'queue' ? unfinished.slice(0, 1) : unfinished).filter(isKept);
      if (kept.length > 0 && this.#isMaster) void this.#replaceAll(queue, kept);
      return kept;
    });
  }

  async #replaceAll(queue: GroupQueue, kept: readonly Unfinished[]): Promise<void> {
    const id = popQueueKey(queue.topic, queue.group, queue.queueId);
    if (this.#replacing.has(id)) return;
    this.#replacing.add(id);
    try {
      for (const message of kept) if (this.#mayReplace(queue, message)) await this.#replace(queue, message);
    } catch (error) {
      this.#warn(queue, error);
    }
    this.#replacing.delete(id);
  }

  /**
   * Where a copy could not keep its place, the message holds its file: the queues of a priority topic are not merged, and
   * a renewed copy would come after the other copies of its key.
   */
  #mayReplace({ topic }: GroupQueue, waiting: Unfinished): boolean {
    const { clock, topics } = this.#deps;
    if (waiting.popTime <= 0 || waiting.isHeld(clock.now())) return false;
    if (isRetryTopic(topic)) return waiting.count === 1;
    return waiting.name === undefined || topics.select(topic)?.attributes.get('message.type') !== 'PRIORITY';
  }

  /** A failure in between repeats the message. */
  async #replace(queue: GroupQueue, waiting: Unfinished): Promise<void> {
    const { pop, store } = this.#deps;
    const { attempts, dueMs, lastError, name, offset, popTime } = waiting;
    const message = await messageInQueue(store, queue, offset);
    const copies = message && (await this.#copiesOf(queue.group, message, attempts, lastError));
    if (copies === undefined || waiting.offset !== offset || waiting.popTime !== popTime) return;
    for (const { properties } of copies) {
      properties.set(DUE_PROPERTY, String(dueMs));
      if (!name && !isRetryTopic(queue.topic)) properties.set(HELD_QUEUE_PROPERTY, String(queue.queueId));
    }
    await this.#store(copies);
    // The successors may go on only when a pop can see the copy that holds them back.
    await store.whenDispatched(store.watermarks.wrote);
    if (this.#isMaster) await pop.account.finish(queue, offset);
  }

  /** A batch that is stored as one record is split, because a retry topic takes no batches. */
  async #copiesOf(
    group: string,
    record: StoredMessage,
    attempts: number,
    lastError: string | undefined,
  ): Promise<InternalMessage[]> {
    const copies: InternalMessage[] = [];
    const isBatch = isInnerBatch(record) && (record.sysFlag & SysFlag.COMPRESSED) === 0;
    for (const message of isBatch ? innerMessages(record, record.body) : [record]) {
      const copy = await retryCopyOf(this.#deps, message, group, normalTopicOf(record.topic, group), 'pop');
      copy.reconsumeTimes += attempts;
      if (lastError !== undefined) setLastError(copy.properties, lastError);
      copies.push(copy);
    }
    return copies;
  }

  /** What ends the original may be saved outside the log, so the copies are synced first. Returns their offsets. */
  async #store(copies: readonly InternalMessage[]): Promise<number[]> {
    const queueOffsets: number[] = [];
    for (const copy of copies) queueOffsets.push(await storeCopy(this.#deps, copy));
    await this.#deps.store.flushLog();
    return queueOffsets;
  }

  #warn({ group, topic }: GroupQueue, error: unknown): undefined {
    this.#warnings.warn(
      'copy',
      `a retry of ${group} in ${topic} is not copied, and holds its log file: ${errorText(error)}`,
    );
  }
}
