// Holds the pop state of all queues, by topic, group and queue. RocketMQ keeps this in the tables of
// PopBufferMergeService, PopInflightMessageCounter and QueueLockManager.

import {
  assert,
  type BaseDependencies,
  type Clock,
  type FailStop,
  InTurns,
  innerList,
  innerMap,
  type Timer,
} from '../../../common/index.ts';
import {
  normalTopicOf,
  offsetByIndex,
  type PopCheckPoint,
  reviveTimeOf,
  type StoredMessage,
} from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { OwnLog } from '../../base/own-log.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { FailingGroups } from '../../state/progress/failing-groups.ts';
import type { Change, Receipt } from '../popped/keeper.ts';
import { MessageState } from '../popped/open-message.ts';
import type { AccountRebuild } from './account-rebuild.ts';
import { OpenPop } from './job-table.ts';
import { type PoppedRange, PopQueue } from './pop-queue.ts';

/** As in RocketMQ, the state of a queue is removed when no pop has used it for this long. */
const UNUSED_MS = 300_000;
/** The time between two searches for unused queues. */
const SWEEP_MS = 30_000;
/** A pop that the revive service has passed by this much never comes back here: its record is corrupt or elsewhere. */
const STALE_MS = 10_000;
/** Each time a queue's number of unsaved pops reaches a multiple of this, it forgets those that are already synced. */
const MANY_PENDING = 256;

export interface PopQueuesOptions extends BaseDependencies, ConsumptionTables {
  readonly failStop: FailStop;
  readonly store: MessageStore;
  readonly failing: FailingGroups;
  readonly rebuild: Pick<AccountRebuild, 'ended' | 'repeat'>;
  /** Where check points are stored. */
  readonly log: OwnLog;
  /** If a queue has more delivered but unacknowledged messages than this, nothing is popped from it. */
  readonly threshold: () => number;
  /** Called when a queue's number of unacknowledged messages has dropped back to the threshold. */
  readonly onRelief: (queue: PopQueue) => void;
}

export class PopQueues {
  /** The revive service has handled every pop that was due before this wall-clock time. */
  revivedToMs = 0;
  readonly #clock: Clock;
  readonly #log: OwnLog;
  readonly #options: PopQueuesOptions;
  readonly #topics = new Map<string, Map<string, PopQueue[]>>();
  /** Queues with pops whose offset may not be saved yet. */
  readonly #pending = new Set<PopQueue>();
  /**
   * When the broker started. Pops from before that time are not counted in `inFlight`. RocketMQ calls this
   * shouldStartTime.
   */
  #startMs: number;
  readonly #upkeep: InTurns;
  #timer: Timer | undefined;

  constructor(options: PopQueuesOptions) {
    const { clock, store, offsets } = options;
    this.#clock = clock;
    this.#upkeep = new InTurns(clock);
    this.#log = options.log;
    this.#options = options;
    this.#startMs = clock.now();
    offsets.beforeEachSave(() => this.#synced());
    store.watchLog({
      cut: (end) => this.cut(end),
      topicDeleted: (topic) => this.#forgetTopic(topic),
    });
  }

  start(): void {
    this.revivedToMs = 0;
    this.#timer = this.#clock.every(SWEEP_MS, () => {
      if (!this.#upkeep.isBusy) this.#upkeep.run(this.#sweep());
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#upkeep.stop();
    // A slave that acts as master sends its check points to other brokers. Pops whose check points have not arrived
    // there are undone.
    if (this.#isActing) this.cut(this.#safeEnd);
  }

  of(topic: string, group: string, queueId: number): PopQueue {
    const groups = innerMap(this.#topics, topic);
    const queues = innerList(groups, group);
    let queue = queues[queueId];
    if (queue === undefined) {
      queue = new PopQueue(topic, group, queueId, this.#options.offsets);
      queues[queueId] = queue;
    }
    return queue;
  }

  find(topic: string, group: string, queueId: number): PopQueue | undefined {
    return this.#topics.get(topic)?.get(group)?.[queueId];
  }

  /**
   * Returns the start of the next pop if earlier pops still wait for their check points; otherwise -1. RocketMQ calls
   * this getLatestOffset.
   */
  latestOffset(topic: string, group: string, queueId: number): number {
    return this.find(topic, group, queueId)?.latest ?? -1;
  }

  /** Records a pop. PoppedRange explains `logEnd`. */
  add(queue: PopQueue, start: number, next: number, logEnd: number): PoppedRange {
    assert(next > start, 'a pop moves forward in its queue', this.#options.failStop);
    const range = queue.add(start, next, logEnd);
    this.#pending.add(queue);
    if (queue.pending % MANY_PENDING === 0) queue.synced(this.#safeEnd);
    return range;
  }

  // --- Delivered and not acknowledged

  /** Returns the number of pops that wait for their check point. */
  get uncommitted(): number {
    return [...this.#pending].reduce((sum, queue) => sum + queue.uncommitted, 0);
  }

  inFlight(topic: string, group: string, queueId: number): number {
    return this.find(topic, group, queueId)?.inFlight ?? 0;
  }

  /** Notes a new pop time. If the clock was set back, it must not be taken for one from before the start. */
  notePopTime(popTime: number): void {
    this.#startMs = Math.min(this.#startMs, popTime);
  }

  /** Enters the messages of a new check point into the account. */
  opened({ open }: PopQueue, ck: PopCheckPoint, holder: OpenPop['holder'], logEnd: number): OpenPop {
    const pop = OpenPop.of(ck);
    pop.holder = holder;
    pop.logEnd = logEnd;
    for (let i = 0; i < ck.num; i++) if (!open.add(offsetByIndex(ck, i), pop)) this.#options.rebuild.repeat();
    return pop;
  }

  /** Counts messages of a pop as no longer in flight, because they are acknowledged. */
  noteAcknowledged(receipt: Receipt, offsets: readonly number[]): void {
    const { group, handle, queueId, topic } = receipt;
    this.#options.failing.acknowledged(topic, group, offsets.length);
    const queue = this.find(topic, group, queueId);
    const held = this.#end(receipt, handle.popTime, offsets);
    if (queue === undefined) return;
    const { open } = queue;
    open.newestDoneSinceMs = Math.max(open.newestDoneSinceMs, held?.sinceMs ?? 0);
    open.lastDoneMs = this.#clock.now();
    this.#lower(queue, handle.popTime, offsets.length);
  }

  /** Takes messages of a pop out of the account. Returns that pop unless they had failed. */
  #end(place: GroupQueue, popTime: number, offsets: readonly number[], isAcknowledged = true): OpenPop | undefined {
    this.#options.rebuild.ended(place, popTime, offsets, isAcknowledged);
    const open = this.find(place.topic, place.group, place.queueId)?.open;
    if (!open?.size) return undefined;
    let pop: OpenPop | undefined;
    for (const offset of offsets) pop = open.remove(offset, popTime) ?? pop;
    return pop?.state === MessageState.FAILED ? undefined : pop;
  }

  /** Whether a group has acknowledged a message in any queue of a topic since a time. */
  hasAcknowledged(topic: string, group: string, sinceMs: number): boolean {
    const queues = this.#topics.get(topic)?.get(group) ?? [];
    return queues.some((queue) => queue.open.lastDoneMs >= sinceMs);
  }

  /** Counts one message of a pop as no longer in flight, because its invisible time is over. */
  expired(ck: PopCheckPoint, offset: number, message?: StoredMessage): void {
    const { group, popTime, queueId, suspend, topic } = ck;
    const queue = this.find(topic, group, queueId);
    const { failing } = this.#options;
    const consumer = this.#end(ck, popTime, [offset], false)?.holder;
    if (consumer !== undefined && !suspend) {
      failing.popFailed(topic, group, popTime, consumer.isOpen ? 'expired' : 'left', consumer.remoteAddress);
    }
    if (message !== undefined && !suspend) {
      failing.repeats(normalTopicOf(topic, group), group, message.messageId, message.reconsumeTimes + 1);
    }
    this.#lower(queue, popTime, 1);
  }

  /** Notes that messages could not be revived, and that their check point has a later time now. */
  postponed(ck: PopCheckPoint, offsets: readonly number[]): void {
    const open = this.find(ck.topic, ck.group, ck.queueId)?.open;
    for (const offset of offsets) open?.postpone(offset, ck.popTime, reviveTimeOf(ck));
  }

  /** Notes that a message has a new check point. Returns whether this is the first change since its delivery. */
  changed(change: Change, ck: PopCheckPoint, logEnd: number): boolean {
    const { group, handle, offset, queueId, reason, topic } = change;
    this.notePopTime(ck.popTime);
    const held = this.#end(change, handle.popTime, [offset]);
    // A proxy renews over a connection of its own.
    const holder = held?.holder?.isOpen ? held.holder : change.holder;
    if (this.#options.groups.has(group)) {
      this.opened(this.of(topic, group, queueId), ck, holder, logEnd).receivedMs = held?.sinceMs ?? ck.popTime;
    }
    if (reason.kind === 'failure') this.#options.failing.popFailed(topic, group, handle.popTime, 'reported');
    return held?.sinceMs === handle.popTime;
  }

  /** Counts a failed message as no longer in flight, because a copy waits for its retry. */
  copied(change: Change): void {
    const { group, handle, offset, queueId, topic } = change;
    const queue = this.find(topic, group, queueId);
    this.#end(change, handle.popTime, [offset]);
    this.#options.failing.popFailed(topic, group, handle.popTime, 'reported');
    this.#lower(queue, handle.popTime, 1);
  }

  #lower(queue: PopQueue | undefined, popTime: number, count: number): void {
    if (queue === undefined || popTime < this.#startMs) return;
    const before = queue.inFlight;
    queue.inFlight = Math.max(0, before - count);
    const threshold = this.#options.threshold();
    if (before > threshold && queue.inFlight <= threshold) this.#options.onRelief(queue);
  }

  // --- Maintenance

  get #isActing(): boolean {
    return this.#log.sink !== this.#options.store;
  }

  /**
   * Returns the offset in `#log` up to which check points can't be lost any more. On a slave that acts as master, that
   * is `committed`: a check point there has either reached another broker or failed, and is never kept for a second try
   * (role/escape.ts).
   */
  get #safeEnd(): number {
    return this.#isActing ? this.#log.watermarks.committed : this.#log.safeEnd;
  }

  /**
   * Lets the saved offsets pass all pops whose check points are safe. Returns true if other pops still have to wait.
   */
  #synced(): boolean {
    const safeEnd = this.#safeEnd;
    for (const queue of this.#pending) {
      queue.synced(safeEnd);
      if (queue.pending === 0) this.#pending.delete(queue);
    }
    if (this.#pending.size > 0) this.#log.requestFlush();
    return this.#pending.size > 0;
  }

  /**
   * Forgets all pops, because another broker serves the groups from now on. If that broker may lack the check point of
   * a pop, the group's offset first goes back to where the pop began.
   */
  forget(): void {
    if (!this.#isActing) this.cut(this.#log.keptEnd);
    for (const topic of this.#topics.keys()) this.#forgetTopic(topic);
  }

  forgetGroup(group: string): void {
    for (const groups of this.#topics.values()) {
      this.#forget(groups.get(group) ?? []);
      groups.delete(group);
    }
  }

  /** Undoes the pops whose check points end after `end`. */
  cut(end: number): void {
    for (const queue of this.#pending) queue.cut(end);
    for (const groups of this.#topics.values()) {
      for (const queue of [...groups.values()].flat()) queue.open.removeIf(({ logEnd }) => logEnd > end);
    }
  }

  #forgetTopic(topic: string): void {
    for (const queues of this.#topics.get(topic)?.values() ?? []) this.#forget(queues);
    this.#topics.delete(topic);
  }

  #forget(queues: readonly PopQueue[]): void {
    for (const queue of queues) {
      // The array has gaps if only queues with high ids are popped.
      if (queue === undefined) continue;
      queue.clear();
      this.#pending.delete(queue);
    }
  }

  /** Removes queues that are no longer popped. */
  *#sweep(): Generator<undefined, void> {
    this.#synced();
    this.#options.failing.sweep();
    const before = this.#clock.now() - UNUSED_MS;
    for (const [topic, groups] of this.#topics) {
      for (const [group, queues] of groups) {
        yield;
        // The queues were removed, and perhaps created again, during the pause.
        if (groups.get(group) !== queues) continue;
        for (const queue of queues) queue?.open.removeIf(({ dueMs }) => dueMs + STALE_MS < this.revivedToMs);
        if (this.#options.topics.has(topic) && this.#options.groups.has(group)) {
          const isUsed = (queue: PopQueue): boolean =>
            queue !== undefined &&
            (queue.isLocked ||
              Math.max(queue.usedMs, queue.busyMs) > before ||
              queue.inFlight > 0 ||
              queue.open.size > 0 ||
              queue.pending > 0);
          if (queues.some(isUsed)) continue;
        }
        this.#forget(queues);
        groups.delete(group);
      }
      if (groups.size === 0 && this.#topics.get(topic) === groups) this.#topics.delete(topic);
    }
  }
}
