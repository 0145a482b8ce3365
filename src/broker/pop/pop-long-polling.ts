// Holds pops and notifications that found no message, by topic, group and queue (-1: any queue of the topic). They run again when
// a message arrives in the topic or in a retry topic of the group, when `notify` is called, or when their time is up.
//
//   message arrives ─► wakes one waiting pop whose filter matches ─► the pop runs at the end of the turn
//                                                                     └─ if it leaves messages behind, it wakes the next one
//
// So pops need only one wake-up per turn and queue. A notification takes no messages, so each message wakes another one.
// RocketMQ: PopLongPollingService wakes a pop for every message, and most find nothing. It also checks the filter of only one
// waiting pop.

import type { Clock, QueueOffset, Timer } from '../../common/index.ts';
import { popRetryTopicV1, popRetryTopicV2 } from '../../protocol/index.ts';
import type { TagFilter } from '../../store/index.ts';
import type { Arrivals, ArrivalWaiter } from '../longpolling/arrivals.ts';
import { EARLY_MS, endWait, Polling, type WaitingRequest } from '../longpolling/waiting-request.ts';

/** A pop that found no message and may wait. */
export interface WaitingPop extends WaitingRequest {
  /** The topic that the client asked for. Messages in the group's retry topics wake the pop too. */
  readonly topic: string;
  readonly group: string;
  /** -1: any queue. */
  readonly queueId: number;
  readonly filter: TagFilter;
  /** Wall-clock ms at which the pop is answered even if nothing has arrived. It comes from the client. */
  readonly deadline: number;
}

/** Settings of BrokerConfig that are used here. */
export interface PopPollingSettings {
  readonly popPollingSize: number;
  readonly popPollingMapSize: number;
  readonly maxPopPollingSize: number;
  readonly popLongPollingForceNotifyInterval: number;
}

export interface PopLongPollingOptions {
  readonly clock: Clock;
  readonly config: PopPollingSettings;
  readonly arrivals: Arrivals;
  /** Number of readable queues of a topic; 0 if it doesn't exist. */
  readonly queuesOf: (topic: string) => number;
  /** True for notifications: each message wakes one, the one with the latest deadline. */
  readonly notifications?: boolean;
}

/** Limits for the time between two checks for expired pops and closed connections. */
const MIN_SWEEP_MS = 20;
const MAX_SWEEP_MS = 1000;
const ANY_QUEUE = -1;

interface Held {
  readonly pop: WaitingPop;
  /** Monotonic time at which the pop is answered even if nothing has arrived. */
  readonly answerAt: number;
}

/** Pops that wait for one queue, ordered by deadline. */
interface WaitingQueue {
  readonly pops: Held[];
  /** Whether one of them was already woken in this turn. */
  woken: boolean;
}

interface WaitingGroup {
  readonly topic: string;
  readonly group: string;
  readonly queues: Map<number, WaitingQueue>;
  /** Ids of the topic's queues that are watched. */
  readonly watched: Set<number>;
  /** Both generations of retry topics are read, whichever is written. */
  readonly retryTopics: readonly RetryTopic[];
}

interface RetryTopic {
  readonly name: string;
  /** Number of watched queues. 0 until a first message is retried, which creates the topic. */
  watched: number;
}

/** Who waits for messages of a topic: groups that pop it, and groups whose retry topic it is. */
interface WaitingTopic {
  readonly groups: Map<string, WaitingGroup>;
  readonly retriesOf: Set<WaitingGroup>;
}

export class PopLongPolling implements ArrivalWaiter {
  readonly #clock: Clock;
  readonly #config: PopPollingSettings;
  readonly #arrivals: Arrivals;
  readonly #queuesOf: PopLongPollingOptions['queuesOf'];
  readonly #notifications: boolean;
  readonly #topics = new Map<string, WaitingTopic>();
  /** Removed from their queues, to run at the end of the turn. */
  #woken: Array<{ pop: WaitingPop; queue: WaitingQueue }> = [];
  #count = 0;
  #keys = 0;
  #timer: Timer | undefined;
  /** Monotonic times of the next timer, and of the next full check. */
  #timerAt = 0;
  #cleanAt = 0;
  #stopped = false;

  constructor(options: PopLongPollingOptions) {
    this.#clock = options.clock;
    this.#config = options.config;
    this.#arrivals = options.arrivals;
    this.#queuesOf = options.queuesOf;
    this.#notifications = options.notifications ?? false;
  }

  /** Drops all waiting pops, and any later ones, without an answer; see `PullRequestHold.stop` for the reason. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const { pop } of this.#woken.splice(0)) pop.forget();
    for (const { groups } of this.#topics.values()) {
      for (const { queues } of groups.values()) {
        for (const { pops } of queues.values()) for (const { pop } of pops.splice(0)) pop.forget();
      }
    }
    this.#topics.clear();
    this.#arrivals.remove(this);
    this.#count = 0;
    this.#keys = 0;
  }

  /** Number of waiting pops. */
  get size(): number {
    return this.#count;
  }

  /** Number of pops that wait for one queue. */
  sizeOf(topic: string, group: string, queueId: number): number {
    return this.#topics.get(topic)?.groups.get(group)?.queues.get(queueId)?.pops.length ?? 0;
  }

  /** Checks the reasons for not holding a pop in RocketMQ's order. */
  polling(pop: WaitingPop, pollTime: number): Polling {
    if (pollTime <= 0) return Polling.NOT_POLLING;
    if (this.#stopped) {
      pop.forget();
      return Polling.HELD;
    }
    if (this.#count >= this.#config.maxPopPollingSize) return Polling.FULL;
    // The deadline is wall time: it comes from the client. RocketMQ: holds it for longer if the client's clock is ahead.
    const waitMs = Math.min(pop.deadline - this.#clock.now(), pollTime) - EARLY_MS;
    if (waitMs < 0) return Polling.TIMEOUT;
    const now = this.#clock.monotonic();
    const answerAt = now + waitMs;
    const queue = this.#queueOf(pop);
    if (queue === undefined || queue.pops.length > this.#config.popPollingSize) return Polling.FULL;
    insert(queue.pops, { pop, answerAt });
    this.#count++;
    this.#arm(answerAt, now);
    return Polling.HELD;
  }

  /**
   * Wakes one pop that waits for this queue (-1: for any queue), regardless of its filter. Returns true if there was one, or if
   * one was already woken this turn.
   */
  notify(topic: string, group: string, queueId: number): boolean {
    return this.#wakeNext(this.#topics.get(topic)?.groups.get(group)?.queues.get(queueId));
  }

  /** Wakes a pop that waits for any queue; if there is none, one that waits for this queue. */
  notifyAnyOr(topic: string, group: string, queueId: number): boolean {
    return this.notify(topic, group, ANY_QUEUE) || this.notify(topic, group, queueId);
  }

  /** For every waiting group: wakes one pop that waits for any queue, and one that waits for this queue. */
  notifyGroups(topic: string, queueId: number): void {
    for (const group of this.#topics.get(topic)?.groups.keys() ?? []) {
      this.notify(topic, group, ANY_QUEUE);
      this.notify(topic, group, queueId);
    }
  }

  waitsFor(topic: string, _queueId: number): boolean {
    return this.#topics.has(topic);
  }

  arrived(
    topic: string,
    queueId: number,
    maxOffset: QueueOffset,
    tagsCode: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): void {
    const waiting = this.#topics.get(topic);
    if (waiting === undefined) return;
    const interval = this.#config.popLongPollingForceNotifyInterval;
    const force = interval > 0 && (maxOffset - 1) % interval === 0;
    for (const { queues } of waiting.groups.values()) {
      this.#wakeFor(queues.get(ANY_QUEUE), force, tagsCode, bytes, start, end);
      this.#wakeFor(queues.get(queueId), force, tagsCode, bytes, start, end);
    }
    for (const group of waiting.retriesOf) this.#wakeForRetry(group);
  }

  #wakeFor(
    queue: WaitingQueue | undefined,
    force: boolean,
    tagsCode: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): void {
    if (queue === undefined || queue.pops.length === 0 || (queue.woken && !this.#notifications)) return;
    const { pops } = queue;
    if (force) {
      this.#wakeNext(queue);
      return;
    }
    const step = this.#notifications ? -1 : 1;
    for (let i = step > 0 ? 0 : pops.length - 1; i >= 0 && i < pops.length; i += step) {
      const { all, codes, record } = pops[i]!.pop.filter;
      if (!all && !codes.has(tagsCode | 0)) continue;
      if (record !== undefined && !record.matches(bytes, start, end)) continue;
      this.#wake(queue, i);
      return;
    }
  }

  /**
   * RocketMQ: a retry message in queue 0 doesn't wake pops that wait for another single queue, although all read retry topics.
   */
  #wakeForRetry(group: WaitingGroup): void {
    if (this.#wakeNext(group.queues.get(ANY_QUEUE))) return;
    for (const queue of group.queues.values()) if (this.#wakeNext(queue)) return;
  }

  /** Wakes the next pop of a queue. Returns true if there was one, or if one was already woken this turn. */
  #wakeNext(queue: WaitingQueue | undefined): boolean {
    if (queue === undefined) return false;
    if (queue.woken && !this.#notifications) return true;
    if (queue.pops.length === 0) return false;
    this.#wake(queue, this.#notifications ? queue.pops.length - 1 : 0);
    return true;
  }

  #wake(queue: WaitingQueue, index: number): void {
    const { pop } = queue.pops[index]!;
    queue.pops.splice(index, 1);
    queue.woken = true;
    if (this.#woken.push({ pop, queue }) === 1) this.#clock.soon(() => this.#resumeWoken());
  }

  #resumeWoken(): void {
    const woken = this.#woken;
    this.#woken = [];
    for (const { queue } of woken) queue.woken = false;
    for (const { pop, queue } of woken) {
      this.#count--;
      if (pop.isWanted && !this.#stopped) {
        pop.resume();
        continue;
      }
      // Its client is gone, so the message is for the next one.
      pop.forget();
      this.#wakeNext(queue);
    }
  }

  /**
   * Answers pops whose time is up. Once a second it also drops pops of closed connections, finds new retry topics, and removes
   * unused queues.
   */
  #sweep(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic();
    const cleans = now >= this.#cleanAt;
    if (cleans) this.#cleanAt = now + MAX_SWEEP_MS;
    const released: WaitingPop[] = [];
    let next = this.#cleanAt;
    for (const { groups } of this.#topics.values()) {
      for (const group of groups.values()) {
        for (const [queueId, queue] of group.queues) {
          if (cleans) takeIf(queue.pops, ({ pop, answerAt }) => !pop.isWanted || now > answerAt, released);
          else while (queue.pops.length > 0 && now > queue.pops[0]!.answerAt) released.push(queue.pops.shift()!.pop);
          const first = queue.pops[0];
          if (first !== undefined) next = Math.min(next, first.answerAt + 1);
          else if (cleans && !queue.woken) {
            group.queues.delete(queueId);
            this.#keys--;
          }
        }
        if (group.queues.size === 0) this.#drop(group);
        // The first message of a new retry topic was not reported, since nothing watched the topic yet.
        else if (cleans && this.#watchRetries(group)) this.#wakeForRetry(group);
      }
    }
    this.#count -= released.length;
    if (this.#topics.size > 0) this.#arm(next, now);
    for (const pop of released) endWait(pop);
  }

  /** Makes sure that the next check happens at `at` or earlier. */
  #arm(at: number, now: number): void {
    const wanted = Math.min(Math.max(at, now + MIN_SWEEP_MS), now + MAX_SWEEP_MS);
    if (this.#timer !== undefined && this.#timerAt <= wanted) return;
    this.#timer?.cancel();
    this.#timerAt = wanted;
    this.#timer = this.#clock.after(wanted - now, () => this.#sweep());
  }

  /** The queue that a pop waits for, created if needed; undefined if the limit is reached. */
  #queueOf(pop: WaitingPop): WaitingQueue | undefined {
    let group = this.#topics.get(pop.topic)?.groups.get(pop.group);
    let queue = group?.queues.get(pop.queueId);
    if (queue === undefined) {
      if (this.#keys >= this.#config.popPollingMapSize) return undefined;
      group ??= this.#newGroup(pop.topic, pop.group);
      queue = { pops: [], woken: false };
      group.queues.set(pop.queueId, queue);
      this.#keys++;
    }
    this.#watch(group!, pop.queueId);
    return queue;
  }

  #newGroup(topic: string, group: string): WaitingGroup {
    if (this.#topics.size === 0) this.#arrivals.add(this);
    const names = [popRetryTopicV1(topic, group), popRetryTopicV2(topic, group)];
    const retryTopics = names.map((name) => ({ name, watched: 0 }));
    const waiting: WaitingGroup = { topic, group, queues: new Map(), watched: new Set(), retryTopics };
    this.#topicOf(topic).groups.set(group, waiting);
    for (const name of names) this.#topicOf(name).retriesOf.add(waiting);
    return waiting;
  }

  #topicOf(topic: string): WaitingTopic {
    let waiting = this.#topics.get(topic);
    if (waiting === undefined) {
      waiting = { groups: new Map(), retriesOf: new Set() };
      this.#topics.set(topic, waiting);
    }
    return waiting;
  }

  /** Watches all queues that a pop of `queueId` reads. The topic may have more queues than last time. */
  #watch(group: WaitingGroup, queueId: number): void {
    if (queueId >= 0) this.#watchOne(group, queueId);
    else {
      const count = this.#queuesOf(group.topic);
      for (let id = 0; id < count; id++) this.#watchOne(group, id);
    }
    this.#watchRetries(group);
  }

  /** Returns true if a retry topic has new queues. */
  #watchRetries({ retryTopics }: WaitingGroup): boolean {
    let isMore = false;
    for (const topic of retryTopics) {
      const count = this.#queuesOf(topic.name);
      for (; topic.watched < count; topic.watched++) {
        this.#arrivals.watch(topic.name, topic.watched);
        isMore = true;
      }
    }
    return isMore;
  }

  #watchOne(group: WaitingGroup, queueId: number): void {
    if (group.watched.has(queueId)) return;
    group.watched.add(queueId);
    this.#arrivals.watch(group.topic, queueId);
  }

  #drop(group: WaitingGroup): void {
    const { topic } = group;
    const waiting = this.#topics.get(topic)!;
    waiting.groups.delete(group.group);
    if (isUnused(waiting)) this.#topics.delete(topic);
    for (const queueId of group.watched) this.#arrivals.release(topic, queueId);
    for (const { name, watched } of group.retryTopics) {
      const ofRetry = this.#topics.get(name);
      if (ofRetry === undefined) continue;
      ofRetry.retriesOf.delete(group);
      if (isUnused(ofRetry)) this.#topics.delete(name);
      for (let queueId = 0; queueId < watched; queueId++) this.#arrivals.release(name, queueId);
    }
    if (this.#topics.size === 0) this.#arrivals.remove(this);
  }
}

function isUnused({ groups, retriesOf }: WaitingTopic): boolean {
  return groups.size === 0 && retriesOf.size === 0;
}

/** Inserts a pop by deadline. Searches from the end, where most pops belong. */
function insert(pops: Held[], held: Held): void {
  let at = pops.length;
  while (at > 0 && pops[at - 1]!.answerAt > held.answerAt) at--;
  pops.splice(at, 0, held);
}

/** Moves the pops selected by `due` to `taken`; the others keep their order. */
function takeIf(pops: Held[], due: (held: Held) => boolean, taken: WaitingPop[]): void {
  let kept = 0;
  for (const held of pops) {
    if (due(held)) taken.push(held.pop);
    else pops[kept++] = held;
  }
  pops.length = kept;
}
