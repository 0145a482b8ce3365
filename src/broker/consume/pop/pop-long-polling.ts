// Holds pops and notifications that found no message, in a waiting list (a `Line`) for each topic, group and queue.
// They run again when a message arrives in the topic or in a retry topic of the group, when `notify` is called, or when
// their time is up.
//
//   a message arrives ─► it wakes one pop whose filter matches ─► the pop runs at the end of the turn
//                                                                 └─ if it leaves messages, it wakes the next one
//
// So at most one pop of a line is woken in each turn. Notifications are different: they take no messages and wake the
// next notification only after a pause, so each message wakes one notification. RocketMQ's PopLongPollingService wakes
// a pop for every message, although most of those pops find nothing. It also checks the filter of only one waiting pop.

import type { Clock } from '../../../common/index.ts';
import { popRetryTopics } from '../../../message/index.ts';

import type { TagFilter } from '../../../store/index.ts';
import type { Arrival, Arrivals, ArrivalWaiter } from '../../base/longpolling/arrivals.ts';
import type { Polling, PollingLimits, PollingRequest } from '../../base/longpolling/waiting-request.ts';
import { Line, WaitingRoom } from '../../base/longpolling/waiting-room.ts';

/** A pop that found no message and may wait. */
export interface WaitingPop extends PollingRequest {
  /** The topic that the client asked for. Messages in the group's retry topics wake the pop too. */
  readonly topic: string;
  readonly group: string;
  /** The queue that the client asked for, or -1 for any queue of the topic. */
  readonly queueId: number;
  readonly filter: TagFilter;
}

export interface PopPollingSettings extends PollingLimits {
  readonly popPollingMapSize: number;
  readonly popLongPollingForceNotifyInterval: number;
}

export interface PopLongPollingOptions {
  readonly clock: Clock;
  readonly config: PopPollingSettings;
  readonly arrivals: Arrivals;
  /** The number of readable queues of a topic; 0 if it doesn't exist. */
  readonly queuesOf: (topic: string) => number;
  /**
   * True if this object holds NOTIFICATION requests instead of pops. Each new message then wakes the notification with
   * the latest deadline.
   */
  readonly notifications?: boolean;
}

const SWEEP_MS = 1000;
const ANY_QUEUE = -1;

interface GroupQueue {
  readonly group: WaitingGroup;
  readonly queueId: number;
}

type PopLine = Line<WaitingPop, GroupQueue>;

interface WaitingGroup {
  readonly topic: string;
  readonly group: string;
  readonly queues: Map<number, PopLine>;
  /** The ids of the topic's queues that are watched for new messages. */
  readonly watched: Set<number>;
  /**
   * The group's retry topics in both formats of the name, V1 and V2. Pops read both, whichever the broker writes to.
   */
  readonly retryTopics: readonly RetryTopic[];
}

interface RetryTopic {
  readonly name: string;
  /**
   * The number of this retry topic's queues that are watched for new messages. It is 0 until the first retry creates
   * the topic.
   */
  watched: number;
}

/** The groups that wait for messages of a topic: those that pop the topic, and those for which it is a retry topic. */
interface WaitingTopic {
  readonly groups: Map<string, WaitingGroup>;
  readonly retriesOf: Set<WaitingGroup>;
}

export class PopLongPolling implements ArrivalWaiter {
  readonly #config: PopPollingSettings;
  readonly #arrivals: Arrivals;
  readonly #queuesOf: PopLongPollingOptions['queuesOf'];
  readonly #notifications: boolean;
  readonly #topics = new Map<string, WaitingTopic>();
  readonly #room: WaitingRoom<WaitingPop, GroupQueue>;

  constructor(options: PopLongPollingOptions) {
    this.#config = options.config;
    this.#arrivals = options.arrivals;
    this.#queuesOf = options.queuesOf;
    this.#notifications = options.notifications ?? false;
    this.#room = new WaitingRoom<WaitingPop, GroupQueue>(options.clock, {
      sweepMs: SWEEP_MS,
      lineOf: (pop) => this.#lineOf(pop),
      closed: (line) => this.#closed(line.key),
      // A retry topic is created by its first message, so nothing was watching it when that message came. The periodic
      // sweep of the waiting pops therefore wakes a pop when it finds a new retry topic.
      swept: ({ key }) => this.#watchRetries(key.group) && this.#wakeForRetry(key.group),
      abandoned: (line) => this.#wakeNext(line),
    });
  }

  stop(): void {
    this.#room.stop();
  }

  answerAll(): void {
    this.#room.answerAll();
  }

  /**
   * Ends the long poll of each of a group's waiting pops for which `test` returns true, and runs that pop immediately.
   */
  release(group: string, test: (pop: WaitingPop) => boolean): void {
    for (const { groups } of this.#topics.values()) {
      for (const line of groups.get(group)?.queues.values() ?? []) {
        this.#room.release(line, (wait) => test(wait.request));
      }
    }
  }

  /** Wakes one waiting pop for every combination of topic, group and queue. */
  notifyAll(): void {
    for (const { groups } of this.#topics.values()) {
      for (const { queues } of groups.values()) for (const line of queues.values()) this.#wakeNext(line);
    }
  }

  get size(): number {
    return this.#room.size;
  }

  /** Returns the number of pops that wait for a message in one queue. */
  sizeOf(topic: string, group: string, queueId: number): number {
    return this.#topics.get(topic)?.groups.get(group)?.queues.get(queueId)?.waits.length ?? 0;
  }

  polling(pop: WaitingPop, pollTime: number): Polling {
    return this.#room.poll(pop, pollTime, this.#config);
  }

  /**
   * Wakes one pop that waits for this queue (-1: for any queue), regardless of its filter. Returns true if a pop was
   * woken, either now or earlier in this event-loop turn.
   */
  notify(topic: string, group: string, queueId: number): boolean {
    return this.#wakeNext(this.#topics.get(topic)?.groups.get(group)?.queues.get(queueId));
  }

  /** Wakes a pop that waits for any queue; if there is none, one that waits for this queue. */
  notifyAnyOr(topic: string, group: string, queueId: number): boolean {
    return this.notify(topic, group, ANY_QUEUE) || this.notify(topic, group, queueId);
  }

  /** In each waiting list of a group and topic, wakes one pop for each distinct filter other than `except`. */
  notifyEachFilter(topic: string, group: string, except?: TagFilter): void {
    for (const line of this.#topics.get(topic)?.groups.get(group)?.queues.values() ?? []) {
      this.#room.wakeIf(line, hasNewFilter, new Set([except]));
    }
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

  arrived(arrival: Arrival): void {
    const waiting = this.#topics.get(arrival.topic);
    if (waiting === undefined) return;
    for (const { queues } of waiting.groups.values()) {
      this.#wakeFor(queues.get(ANY_QUEUE), arrival);
      this.#wakeFor(queues.get(arrival.queueId), arrival);
    }
    for (const group of waiting.retriesOf) this.#wakeForRetry(group);
  }

  #wakeFor(line: PopLine | undefined, arrival: Arrival): void {
    if (line === undefined || (line.isWoken && !this.#notifications)) return;
    const { waits } = line;
    // Now and then a message wakes a pop even if it doesn't match the pop's filter, so that the group's offset moves
    // past messages that match no filter.
    const interval = this.#config.popLongPollingForceNotifyInterval;
    const isForced = interval > 0 && (arrival.maxOffset - 1) % interval === 0;
    const step = this.#notifications ? -1 : 1;
    for (let i = step > 0 ? 0 : waits.length - 1; i >= 0 && i < waits.length; i += step) {
      if (isForced || arrival.matches(waits[i]!.request.filter)) return this.#room.wake(line, i);
    }
  }

  /** Unlike in RocketMQ, a retry message also wakes a pop that waits for another queue: all pops read retry topics. */
  #wakeForRetry(group: WaitingGroup): void {
    if (this.#wakeNext(group.queues.get(ANY_QUEUE))) return;
    for (const line of group.queues.values()) if (this.#wakeNext(line)) return;
  }

  /**
   * Wakes the next pop of a waiting list. Returns true if a pop was woken, either now or earlier in this event-loop
   * turn.
   */
  #wakeNext(line: PopLine | undefined): boolean {
    if (line === undefined) return false;
    if (line.isWoken && !this.#notifications) return true;
    if (line.waits.length === 0) return false;
    this.#room.wake(line, this.#notifications ? line.waits.length - 1 : 0);
    return true;
  }

  #lineOf(pop: WaitingPop): PopLine | undefined {
    const { queueId } = pop;
    let group = this.#topics.get(pop.topic)?.groups.get(pop.group);
    let line = group?.queues.get(queueId);
    if (line === undefined) {
      if (this.#room.lineCount >= this.#config.popPollingMapSize) return undefined;
      group ??= this.#newGroup(pop.topic, pop.group);
      line = new Line({ group, queueId });
      group.queues.set(queueId, line);
    }
    this.#watch(line.key.group, queueId);
    return line;
  }

  #closed({ group, queueId }: GroupQueue): void {
    group.queues.delete(queueId);
    if (group.queues.size === 0) this.#drop(group);
  }

  #newGroup(topic: string, group: string): WaitingGroup {
    if (this.#topics.size === 0) this.#arrivals.add(this);
    const names = popRetryTopics(topic, group);
    const retryTopics = names.map((name) => ({ name, watched: 0 }));
    const waiting: WaitingGroup = { topic, group, queues: new Map(), watched: new Set(), retryTopics };
    this.#topicOf(topic).groups.set(group, waiting);
    for (const name of names) this.#topicOf(name).retriesOf.add(waiting);
    return waiting;
  }

  #topicOf(topic: string): WaitingTopic {
    return this.#topics.getOrInsertComputed(topic, () => ({ groups: new Map(), retriesOf: new Set<WaitingGroup>() }));
  }

  /**
   * Watches for new messages in all queues that a pop of `queueId` reads. This is repeated for every waiting pop,
   * because the topic may have gained queues.
   */
  #watch(group: WaitingGroup, queueId: number): void {
    if (queueId >= 0) this.#watchOne(group, queueId);
    else {
      const count = this.#queuesOf(group.topic);
      for (let id = 0; id < count; id++) this.#watchOne(group, id);
    }
    this.#watchRetries(group);
  }

  /**
   * Starts to watch for new messages in the queues of a group's retry topics that are not watched yet. Returns true if
   * there were any.
   */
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

/**
 * Returns true for the first pop with each filter. Comparing the objects is enough, because pops with the same
 * expression share one filter object (KeptFilters).
 */
function hasNewFilter({ filter }: WaitingPop, seen: Set<TagFilter | undefined>): boolean {
  if (seen.has(filter)) return false;
  seen.add(filter);
  return true;
}

function isUnused({ groups, retriesOf }: WaitingTopic): boolean {
  return groups.size === 0 && retriesOf.size === 0;
}
