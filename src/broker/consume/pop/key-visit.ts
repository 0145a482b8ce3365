// Takes messages from a KeyTable for one pop that is ordered by sharding key. Before this, a QueueVisit has found the
// group's offset in each queue.
//
//   lock ─► read keys until enough are ready ─► choose ─► read their messages, in runs of consecutive offsets ─► unlock
//
// The queues are scanned further only when too few keys have a deliverable message, which keeps the number of tracked
// keys small. A key may have messages in several queues. The horizon is the position up to which all queues have been
// scanned: below it, a key has no unknown earlier message.

import { type GantryError, guarded, newList, sumBy } from '../../../common/index.ts';
import {
  addItem,
  decodeMessages,
  messageOffsetsItem,
  offsetOrderCountItem,
  PropertyName,
  queueOrderCountItem,
  startOffsetItem,
} from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import type { GetResult, TagFilter } from '../../../store/index.ts';
import type { KeyQueue, QueueKey, TopicKeys } from '../by-key/key-queue.ts';
import { DUE_PROPERTY } from '../by-key/key-queue.ts';
import { keepFirst } from '../delivery/keep-first.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import { countToTake, MessageState } from '../popped/open-message.ts';
import { retryTopicsToRead } from '../popped/retry-topics.ts';
import { keylessName } from '../popped/tracker.ts';
import { appendRecords, raiseAttempts, recodeRetries, splitCopied } from './answer-records.ts';
import { KeyReader, type KeySteps, SCAN_MESSAGES } from './key-reader.ts';
import type { Pop } from './pop.ts';
import type { VisitContext, VisitDependencies } from './visit-dependencies.ts';
import { reportVisitFailure } from './visit-dependencies.ts';

/**
 * The offsets that one answer takes from one queue are less than this far apart, because a batch acknowledgement needs
 * a bit for every offset in between.
 */
const MAX_SPAN = 2048;
/**
 * A pop stops looking after it has chosen this many sharding keys whose next message it could not deliver, for example
 * because only another consumer's filter accepts that message.
 */
const MAX_LEFT = 1024;

export class KeyVisit {
  readonly #deps: VisitDependencies;
  readonly #pop: Pop;
  readonly #table: TopicKeys;
  readonly #generation: number;
  readonly #topicsVersion: number;
  /**
   * `#queues` are all queues across which sharding keys are ordered. `#served` are the queues from which this pop may
   * take messages.
   */
  readonly #queues: readonly KeyQueue[];
  readonly #served: readonly KeyQueue[];
  readonly #result: GetResult;
  readonly #reader: KeyReader;
  readonly #steps: KeySteps;
  /** The sharding keys that this pop has reserved. No other pop can choose them until this visit ends. */
  readonly #chosen: QueueKey[] = [];
  readonly #taken = new Map<KeyQueue, number[]>();

  /**
   * Takes messages for a pop that is ordered by sharding key. Returns true if that is finished. Otherwise the visit has
   * to wait, and calls `deps.goOn` when it is done.
   */
  static run(deps: VisitDependencies, pop: Pop): boolean {
    if (pop.areKeysBlocked) return true;
    const queues = queuesOf(deps.context, pop);
    if (queues === undefined) {
      // A queue was added or reset meanwhile, so the pop starts again.
      pop.hasWaited = true;
      return true;
    }
    if (queues.length === 0) return true;
    const { table } = queues[0]!;
    if (pop.isByKey) deps.context.pop.inherited.reopenOnce(table, pop);
    if (table.tryLock()) return new KeyVisit(deps, pop, queues).#run();
    // Another pop is reading the table, so this step is repeated after it.
    pop.visit--;
    table.whenFree(() => deps.goOn(pop));
    return false;
  }

  private constructor(deps: VisitDependencies, pop: Pop, queues: readonly KeyQueue[]) {
    const { clock, pop: pops, topics } = deps.context;
    const { table } = queues[0]!;
    // Queues that are no longer readable are removed from the table, so that their messages block no key.
    if (pop.isByKey && table.queues.size > queues.length) {
      for (const queue of table.queues) if (!queues.includes(queue)) pops.order.byKey.remove(queue);
    }
    table.setMerged(topics.select(pop.topic)?.attributes.get('message.type') !== 'PRIORITY');
    table.release(clock.now());
    this.#deps = deps;
    this.#pop = pop;
    this.#table = table;
    this.#generation = table.generation;
    this.#topicsVersion = topics.version;
    this.#queues = queues;
    this.#served = pop.queueId < 0 ? queues : queues.filter((queue) => this.#serves(queue));
    this.#result = deps.takeResult();
    this.#reader = new KeyReader(deps.context, pop, this.#result);
    this.#steps = this.#visit();
  }

  #run(): boolean {
    try {
      for (let step = this.#steps.next(); !step.done; step = this.#steps.next()) {
        if (step.value === undefined) continue;
        const ready = guarded(this.#deps.context.failStop, this.#ready);
        step.value.then(() => ready(), ready);
        return false;
      }
    } catch (error) {
      reportVisitFailure(this.#deps, this.#pop, this.#pop.topic, error);
    }
    this.#end();
    return true;
  }

  readonly #ready = (error?: GantryError): void => {
    const pop = this.#pop;
    // REMOVED is not reported as a failure. It means that retention has just deleted the messages, and the next visit
    // will skip them.
    if (error !== undefined && error.code !== 'REMOVED') reportVisitFailure(this.#deps, pop, pop.topic, error);
    const canContinue = error === undefined && pop.isWanted && !this.#isOutdated();
    if (canContinue) {
      const isFinished = this.#run();
      if (!isFinished) return;
    } else {
      this.#end();
    }
    this.#deps.goOn(pop);
  };

  /** Whether a queue was added, reset or removed while this pop waited for the disk. */
  #isOutdated(): boolean {
    return this.#hasTableChanged() || this.#hasQueueCountChanged() || this.#hasOffsetMoved();
  }

  #hasTableChanged(): boolean {
    return this.#table.generation !== this.#generation;
  }

  #hasQueueCountChanged(): boolean {
    const { context } = this.#deps;
    if (context.topics.version === this.#topicsVersion) return false;
    return queuesOf(context, this.#pop)?.length !== this.#queues.length;
  }

  #hasOffsetMoved(): boolean {
    const { context } = this.#deps;
    const knownToMatch = sumBy(this.#table.matching.values(), (count) => count);
    if (knownToMatch === this.#table.queues.size) return false;
    return this.#queues.some(
      ({ group, lowest, queueId, topic }) => context.pop.queues.of(topic, group, queueId).committed !== lowest,
    );
  }

  #serves({ isRetry, queueId }: KeyQueue): boolean {
    return isRetry || this.#pop.queueId < 0 || this.#pop.queueId === queueId;
  }

  *#visit(): KeySteps {
    const pop = this.#pop;
    const reader = this.#reader;
    for (const queue of this.#queues) if (!queue.isVerified) yield* reader.verify(queue);
    if (this.#queues.some(({ isVerified }) => !isVerified)) return;
    while (pop.isWanted && !pop.isFull && this.#taken.size === 0) {
      const horizon = yield* this.#readKeys();
      const chosen = pop.isFull || this.#hasTableChanged() ? [] : this.#choose(horizon);
      let handled = 0;
      while (handled < chosen.length && pop.lackedBytes === 0) handled += yield* this.#take(chosen, handled);
      pop.hasLastAttempt &&= pop.count > 0;
      pop.hasMore ||= reader.isSpent;
      if (chosen.length === 0 || reader.isSpent || reader.isStalled) return;
    }
  }

  /**
   * Reads the sharding keys of further messages, until enough messages can be delivered or no more can be read. In each
   * round, a queue gets at most one read for the next message of a known key, and one read of new messages, so that no
   * queue starves the others. Returns the position in the log up to which all queues have been read.
   */
  *#readKeys(): KeySteps<number> {
    const { store } = this.#deps.context;
    const reader = this.#reader;
    const endOf = ({ queueId, topic }: KeyQueue): number => store.maxOffsetInQueue(topic, queueId);
    const isOver = (): boolean => reader.isSpent || reader.isStalled;
    for (;;) {
      const searched = this.#queues.filter(({ searching }) => searching.size > 0);
      for (const queue of searched) {
        if (!isOver() && queue.searching.size > 0) yield* reader.search(queue, this.#scanFilter(queue));
      }
      const horizon = this.#table.horizon(this.#queues, endOf);
      let lacking = this.#pop.room;
      for (const { fresh } of this.#served) lacking -= fresh.countBelow(horizon, lacking);
      if (lacking === 0 || isOver()) return horizon;
      const behind = this.#queuesToScan();
      if (behind.length + searched.length === 0) return horizon;
      for (const queue of behind) if (!isOver()) yield* reader.scan(queue, this.#scanFilter(queue));
    }
  }

  /**
   * Returns the queues in which the sharding keys of further messages must be read, beginning with the queue that is
   * furthest behind. A queue from which this pop takes nothing is read only far enough to show that it has no earlier
   * message with the same key as a deliverable message in another queue.
   */
  #queuesToScan(): KeyQueue[] {
    let needed = Number.NEGATIVE_INFINITY;
    for (const { clearTo, due, fresh } of this.#served) {
      if (due.size + fresh.size > 0) needed = Math.max(needed, clearTo);
    }
    const isBehind = (queue: KeyQueue): boolean =>
      this.#serves(queue) ? queue.fresh.size < SCAN_MESSAGES : queue.clearTo < needed;
    return this.#queues
      .filter((queue) => queue.scanned !== queue.end && !queue.isFull && isBehind(queue))
      .sort((a, b) => a.clearTo - b.clearTo);
  }

  /**
   * Returns the filter for the scan that learns the sharding keys of a queue's messages. While the group's consumers
   * have different filters, the scan accepts every message, and a pop applies its own filter only when it takes a
   * message.
   */
  #scanFilter({ group, topic }: KeyQueue): TagFilter {
    const { context } = this.#deps;
    return context.consumers.differences.of(group, this.#pop.topic)
      ? MATCH_ALL
      : retryFilter(context, topic, group, this.#pop.filter);
  }

  /**
   * Returns the sharding keys whose messages the pop will take. They are grouped by queue and sorted by offset, as
   * clients expect.
   */
  #choose(horizon: number): QueueKey[] {
    const { leases } = this.#deps.context.pop;
    const pop = this.#pop;
    let keys: QueueKey[] = [];
    while (keys.length === 0 && this.#chosen.length < MAX_LEFT) {
      const chosen = this.#table.choose(this.#served, horizon, pop.room);
      if (chosen.length === 0) break;
      this.#chosen.push(...chosen);
      keys = chosen.filter(({ popTime, state }) => state !== MessageState.LEASED || !leases.protects(popTime));
    }
    const count = countToTake(pop, keys.length, (at) => keys[at]!.attempts);
    const byQueue = new Map<KeyQueue, QueueKey[]>();
    for (let at = 0; at < keys.length; at++) {
      const key = keys[at]!;
      const own = byQueue.getOrInsertComputed(key.queue, newList);
      if (at < count && isNear(key, own)) own.push(key);
      else this.#table.putBack(key);
    }
    return [...byQueue.values()].flatMap((own) => own.sort((a, b) => a.offset - b.offset));
  }

  /**
   * Reads and delivers the messages with consecutive offsets that begin at `chosen[from]`. Returns how many of the
   * items of `chosen` it has handled.
   */
  *#take(chosen: readonly QueueKey[], from: number): KeySteps<number> {
    const { context } = this.#deps;
    const { consumers, store } = context;
    const pop = this.#pop;
    const result = this.#result;
    const { isChosen, isOpen, offset, queue } = chosen[from]!;
    const { group, queueId, topic } = queue;
    if (!isChosen || !isOpen || this.#hasTableChanged()) return 1;
    const length = runLength(chosen, from);
    const filter = retryFilter(context, topic, group, pop.filter);
    const guard = consumers.differences
      .of(group, pop.topic)
      ?.guardOf(pop.filter, (one) => retryFilter(context, topic, group, one));
    const request = {
      topic,
      queueId,
      offset,
      maxMessages: length,
      maxBytes: pop.maxAnswerBytes - pop.bodyBytes,
      filter,
    };
    const cursor = store.cursor(result);
    yield guard === undefined ? cursor.select(request) : guard.select(cursor, request);
    if (guard?.isBlocked) {
      this.#leaveToOthers(chosen[from]!);
      return 1;
    }
    dropFrom(result, offset + length);
    if (result.count > 0 && !pop.reserveRoom(result.totalBytes, pop.bodyBytes)) return length;
    pop.reserve(result.totalBytes);
    yield cursor.copy(pop.body, pop.bodyBytes);
    splitCopied(pop, result, request);
    dropFrom(result, offset + length);
    if (!this.#reader.hasAdvanced(queue, offset)) return 1;
    if (queue.isRetry && result.count > 0 && this.#hideUntilDue(chosen[from]!)) return 1;
    // The read may have reached its byte limit before it had all `length` messages.
    const covered = Math.min(length, result.nextBeginOffset - offset);
    this.#deliver(queue, chosen.slice(from, from + covered));
    return covered;
  }

  /**
   * When retention moves a waiting ordered message to the retry topic, the retry carries its due time
   * (retries/kept-jobs.ts). This keeps such a retry invisible until then. Returns false if the retry should be
   * delivered now.
   */
  #hideUntilDue(key: QueueKey): boolean {
    const { body, bodyBytes, popTime } = this.#pop;
    const [retry] = decodeMessages(body.subarray(bodyBytes, bodyBytes + this.#result.totalBytes));
    const dueMs = Number(retry?.properties.get(DUE_PROPERTY));
    // The stored due time is applied only when the retry is first read (`key.popTime` is 0), because an operator may
    // later ask to retry it now.
    if (!(dueMs > popTime) || key.popTime > 0) return false;
    key.queue.deliver(key, { popTime, invisibleTimeMs: 0, isLease: false });
    key.queue.change(key, { kind: 'failure', lastError: retry!.properties.get(PropertyName.LAST_ERROR) }, dueMs);
    key.attempts--;
    this.#deps.context.pop.keys.commit(key.queue);
    return true;
  }

  /**
   * Wakes the consumers with other filters for a message that this pop's filter rejects. This happens once for each
   * delivery, so that consumers don't wake each other endlessly.
   */
  #leaveToOthers(key: QueueKey): void {
    const { filter, group, topic } = this.#pop;
    if (key.offeredAt !== key.popTime) this.#deps.context.pop.waiting.notifyEachFilter(topic, group, filter);
    key.offeredAt = key.popTime;
  }

  #deliver(queue: KeyQueue, run: readonly QueueKey[]): void {
    const { delivery, offsets, pop: pops } = this.#deps.context;
    const pop = this.#pop;
    const result = this.#result;
    const { group, topic } = queue;
    const { bodyBytes: start, handout } = pop;
    const delivered: QueueKey[] = [];
    let at = start;
    for (const key of run) {
      const { attempts, offset } = key;
      const wasRead = delivered.length < result.count && result.queueOffsets[delivered.length] === offset;
      if (!wasRead) {
        // The filter rejects the message, or it no longer exists.
        queue.finish(key);
        continue;
      }
      const size = result.sizes[delivered.length]!;
      delivered.push(key);
      if (attempts > 0) this.#reportAttempts(key, at, size);
      pops.keys.take(key, handout);
      this.#taken.getOrInsertComputed(queue, newList).push(offset);
      at += size;
    }
    pops.keys.commit(queue);
    if (delivered.length === 0) return;
    pop.count += delivered.length;
    appendRecords(pop, result, delivered);
    if (topic !== pop.topic) recodeRetries(this.#deps, pop, start, topic, this.#taken.get(queue)![0]!);
    delivery.count(offsets.of(group, topic), result);
  }

  /**
   * Tells the client how often a message was delivered before. For a message from a retry topic, the count in its
   * record is raised in the answer. For other messages, the count goes into the answer's header.
   */
  #reportAttempts({ attempts, offset, queue: { queueId, topic } }: QueueKey, at: number, size: number): void {
    const pop = this.#pop;
    if (topic !== pop.topic) raiseAttempts(pop.body, at, size, attempts);
    else pop.orderCounts = addItem(pop.orderCounts, offsetOrderCountItem(topic, queueId, offset, attempts));
  }

  #end(): void {
    this.#pop.hasWaited ||= this.#hasTableChanged();
    this.#putBackUntaken();
    this.#countRest();
    this.#describeTaken();
    this.#deps.giveResult(this.#result);
    this.#deps.context.pop.order.byKey.watch(this.#table);
    this.#table.unlock();
  }

  #putBackUntaken(): void {
    const untaken = this.#chosen.filter(({ isChosen, isOpen }) => isChosen && isOpen);
    const hasReachedLimit = this.#chosen.length >= MAX_LEFT;
    // If some of the chosen sharding keys have advanced, for example because the filter rejected their messages,
    // another visit would get further than this visit did.
    const hasMadeProgress = untaken.length < this.#chosen.length;
    this.#pop.hasMore ||= hasReachedLimit && hasMadeProgress;
    for (const key of untaken) this.#table.putBack(key);
  }

  /**
   * Adds the number of messages that are still available to `pop.rest`. A pop with a positive `rest` wakes the next
   * waiting pop itself, so these queues are removed from `queuesToWake`. Otherwise sharding keys that this pop can't
   * take would wake it again and again.
   */
  #countRest(): void {
    const { queuesToWake } = this.#table;
    for (const queue of this.#served) {
      if (queuesToWake.size > 0) queuesToWake.delete(queue);
      this.#pop.rest += queue.available(queue.end);
    }
  }

  /** Fills the fields of the answer from which the client makes its receipt handles. */
  #describeTaken(): void {
    const { pop: pops } = this.#deps.context;
    const pop = this.#pop;
    for (const [{ group, queueId, topic }, taken] of this.#taken) {
      pop.starts = addItem(pop.starts, startOffsetItem(topic, queueId, taken[0]!));
      pop.offsets = addItem(pop.offsets, messageOffsetsItem(topic, queueId, taken, taken.length));
      pop.orderCounts = addItem(pop.orderCounts, queueOrderCountItem(topic, queueId, 0));
      pops.queues.of(topic, group, queueId).usedMs = pop.popTime;
    }
  }
}

/**
 * Counts the sharding keys from `chosen[from]` on whose offsets are consecutive, so that one read can fetch them. A
 * retry is always read alone, because it may turn out not to be due.
 */
function runLength(chosen: readonly QueueKey[], from: number): number {
  const { offset, queue } = chosen[from]!;
  if (queue.isRetry) return 1;
  let length = 1;
  while (chosen[from + length]?.queue === queue && chosen[from + length]!.offset === offset + length) length++;
  return length;
}

/**
 * Removes the messages from the queue offset `end` on from a result. A read goes beyond `end` if its filter has
 * rejected earlier messages.
 */
function dropFrom(result: GetResult, end: number): void {
  while (result.count > 0 && result.queueOffsets[result.count - 1]! >= end) keepFirst(result, result.count - 1);
}

function isNear({ offset }: QueueKey, others: readonly QueueKey[]): boolean {
  for (const other of others) if (Math.abs(offset - other.offset) >= MAX_SPAN) return false;
  return true;
}

/**
 * Returns the KeyQueue of every queue whose messages this pop orders by sharding key, or undefined if any of these
 * queues has no KeyQueue yet.
 */
function queuesOf({ config, pop: pops, topics }: VisitContext, pop: Pop): KeyQueue[] | undefined {
  const queues: KeyQueue[] = [];
  const retries = retryTopicsToRead(config, pop.topic, pop.group);
  for (const topic of pop.isByKey ? [pop.topic, ...retries] : retries) {
    const known = pops.order.byKey.queuesOf(topic, pop.group);
    const count = topics.select(topic)?.readQueueNums ?? 0;
    for (let queueId = 0; queueId < count; queueId++) {
      if (known?.[queueId] === undefined) return undefined;
      queues.push(known[queueId]!);
    }
  }
  return queues;
}

/**
 * For a group that is ordered by queue: returns whether this queue is blocked, because one of its unfinished messages
 * has been moved to a retry topic. Until pops have read the retry topics to their end, the queue is assumed to be
 * blocked.
 */
export function isHeldByRetry(context: VisitContext, pop: Pop, queueId: number): boolean {
  if (pop.stages.length === 1 && !pop.hasWaited) return false;
  const holds = (retries: KeyQueue): boolean =>
    retries.scanned < context.store.maxOffsetInQueue(retries.topic, retries.queueId) ||
    retries.find(keylessName(queueId)) !== undefined;
  return queuesOf(context, pop)?.some(holds) ?? true;
}
