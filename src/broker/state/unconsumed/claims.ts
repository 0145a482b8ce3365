// Keeps each queue's list of claims, which says who still waits for its messages. Retention, lag, findings, previews and
// RocketMQ's statistics all read this list. Retention keeps what is claimed, unless the user has written a limit.
//
//   claim          begins at                                          ends with
//   group          its offset, or else its start; never before a purge  consuming, a reset, unsubscribing, its deletion
//   topic          the first message that nobody has given up         the topic's first group, its retention time, a purge
//   dead-letters   each open letter, whoever else reads it            a replay or a drop
//   keep           the oldest message within the topic's own time     time

import { setNewest } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import {
  BUILT_IN_GROUP,
  type ClaimKind,
  DLQ_GROUP_TOPIC_PREFIX,
  groupOfOwner,
  HIDING_MARKS,
  isDeadLetterTopic,
  isInternalTopic,
  isLightQueue,
  isRetryTopic,
  keepOf,
  MARKS,
  PROXIES_TOPIC,
  RELEASED_MARK,
  RETRY_GROUP_TOPIC_PREFIX,
} from '../../../protocol/index.ts';
import type { MessageStore, QueueMove } from '../../../store/index.ts';
import type { ConsumptionTables } from '../dependencies.ts';
import type { GroupOffsets } from '../offset/group-offsets.ts';
import { liteParts } from '../topic/lite-names.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { GroupQueue, Unconsumed, UnconsumedMessages } from './unconsumed-messages.ts';

/** The messages in a range of a queue for which somebody waits. */
export interface Claim extends Unconsumed {
  readonly kind: ClaimKind;
  /** It is empty for the kinds `topic` and `keep`. */
  readonly group: string;
}

/** Knows the messages that unordered pops have delivered, and that are not finished. */
interface Jobs {
  isCounting(group: string): boolean;
  offsetsIn(queue: GroupQueue, from: number): Iterable<number>;
  outstanding(queue: GroupQueue, to: number): { readonly popped: { readonly count: number } };
}

interface Dependencies extends Pick<ConsumptionTables, 'groups' | 'offsets' | 'topics'> {
  readonly config: { readonly gantryBucket: string };
  readonly store: MessageStore;
  readonly jobs: Jobs;
  readonly subscriptions: Subscriptions;
  readonly unconsumed: UnconsumedMessages;
}

const MAX_STARTS = 100_000;

export class Claims {
  readonly #deps: Dependencies;
  /** The offsets at which groups begin in the queues where they have no offset, by `startKey`. */
  readonly #starts = new Map<string, number>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.store.watchLog({
      // A mark means nothing in a new topic of the same name.
      topicDeleted: (topic) => deps.offsets.removeOfGroups(topic, MARKS),
      truncated: () => this.#starts.clear(),
    });
  }

  /** Hides the messages that are purged or have a newer copy, from now on. Call this once, when the offsets are loaded. */
  hideMarked(): void {
    const { offsets, store } = this.#deps;
    const hide = ({ group, topic }: GroupOffsets): void => {
      if (!HIDING_MARKS.includes(group)) return;
      const ends = new Map<number, number>();
      for (const mark of HIDING_MARKS) {
        for (const [id, end] of offsets.find(mark, topic)?.committed ?? [])
          ends.set(id, Math.max(end, ends.get(id) ?? 0));
      }
      store.older.hideBefore(topic, ends.size === 0 ? undefined : ends);
    };
    for (const mark of HIDING_MARKS) for (const marks of offsets.entries(mark)) hide(marks);
    offsets.whenChanged(hide);
  }

  /** Tells whether somebody waits for a message in these ranges, which end at the same place of the log. */
  hasUnread(moves: readonly QueueMove[]): boolean {
    const unreadIn = this.unreadIn(moves);
    return moves.some((move) => unreadIn(move) > 0);
  }

  /** Counts the waiting messages in parts of such ranges, for the reader that has the most. */
  unreadIn(moves: readonly QueueMove[]): (range: QueueMove) => number {
    // The retention time of a parent topic, and the departure of its last group, also apply to its lite topics.
    let parents: Set<string> | undefined;
    const isKept = (parent: string): boolean => {
      parents ??= new Set(
        moves
          .filter((move) => this.#isLiteParent(move.topic) && this.firstKept(move) < move.to)
          .map(({ topic }) => topic),
      );
      return parents.has(parent);
    };
    return (range) => {
      const parent = liteParts(range.topic)?.parent;
      if (parent !== undefined && !isKept(parent)) return 0;
      return this.on(range).reduce((most, { count }) => Math.max(most, count), 0);
    };
  }

  /** Returns the first offset of a queue that nobody has given up. */
  firstKept({ queueId, topic }: Pick<QueueMove, 'topic' | 'queueId'>): number {
    return Math.max(this.#deps.store.minOffsetInQueue(topic, queueId), this.markOf(topic, queueId));
  }

  /** Returns the highest of a queue's marks, or -1. */
  markOf(topic: string, queueId: number): number {
    return Math.max(...MARKS.map((mark) => this.#deps.offsets.query(mark, topic, queueId)));
  }

  /** Returns the claims on the messages of a range that can still be read. Some counts may be 0. */
  on(range: QueueMove): Claim[] {
    if (!this.#canHold(range.topic)) return [];
    const from = Math.max(range.from, this.#deps.store.minOffsetInQueue(range.topic, range.queueId));
    return this.onRemoved({ ...range, from: Math.min(range.to, from) });
  }

  /** Works like `on`, for a range that may have left the store by now. It also covers topics that hold nothing. */
  onRemoved({ from, queueId, to, topic }: QueueMove): Claim[] {
    const { config, store, unconsumed } = this.#deps;
    const all = (kind: ClaimKind, offset: number): Claim => {
      const first = Math.min(to, Math.max(from, offset));
      return { kind, group: '', first, count: to - first - store.older.gapsIn(topic, queueId, first, to) };
    };
    const claims = this.readersOf(topic).map((group): Claim => {
      const queue = { group, topic, queueId };
      return { kind: 'group', group, ...unconsumed.between(queue, Math.max(from, this.#positionOf(queue)), to) };
    });
    if (isDeadLetterTopic(topic)) {
      const group = topic.slice(DLQ_GROUP_TOPIC_PREFIX.length);
      return [...claims, { kind: 'dead-letters', group, ...unconsumed.deadLetters(group, queueId, from, to) }];
    }
    if (claims.length === 0 && this.#waitsForGroup(topic)) claims.push(all('topic', this.markOf(topic, queueId)));
    // A bucket repacks such a topic's messages, so there they need not hold the shared log.
    if (this.#hasOwnTime(topic)) claims.push(all('keep', config.gantryBucket === '' ? from : to));
    return claims;
  }

  /** Works like `on`, and adds the unfinished messages of unordered pops, which the group's offset has passed. */
  withJobs(range: QueueMove): Claim[] {
    const { jobs, store } = this.#deps;
    const { from, queueId, to, topic } = range;
    const min = Math.min(to, Math.max(from, store.minOffsetInQueue(topic, queueId)));
    return this.on(range).map((claim) => {
      if (claim.kind !== 'group') return claim;
      const queue = { group: claim.group, topic, queueId };
      // Any message may be unfinished if the broker has had no memory for the group's jobs.
      if (jobs.isCounting(queue.group)) return { ...claim, first: min, count: claim.count + claim.first - min };
      const [first] = jobs.offsetsIn(queue, min);
      if (first === undefined || first >= claim.first) return claim;
      const poppedBefore = (offset: number): number => jobs.outstanding(queue, offset).popped.count;
      return { ...claim, first, count: claim.count + poppedBefore(claim.first) - poppedBefore(min) };
    });
  }

  /** Returns where a group's claim begins. Without an offset, the result may be too low until `findStart` has run. */
  beginOf(queue: GroupQueue): number {
    return Math.max(this.#positionOf(queue), this.#deps.store.minOffsetInQueue(queue.topic, queue.queueId));
  }

  /** Searches where a group begins in a queue, unless it has an offset there. @throws GantryError IO */
  async findStart(queue: GroupQueue): Promise<void> {
    const { offsets, store } = this.#deps;
    const { group, queueId, topic } = queue;
    const sinceMs = offsets.starts.sinceMs(group, topic);
    if (!sinceMs || offsets.query(group, topic, queueId) >= 0) return;
    const key = startKey(queue, sinceMs);
    if (this.#starts.has(key)) return;
    setNewest(this.#starts, key, await store.offsetInQueueByTime(topic, queueId, sinceMs, 'LOWER'), MAX_STARTS);
  }

  /** Runs `findStart` for all groups of a queue. A group whose start can't be read goes on claiming more. */
  async findStarts(topic: string, queueId: number): Promise<void> {
    for (const group of this.readersOf(topic)) {
      if (this.#deps.offsets.query(group, topic, queueId) >= 0) continue;
      await this.findStart({ group, topic, queueId }).catch(() => {});
    }
  }

  /** Tells whether a topic keeps its messages for a first group, and nobody but `group` has come for them. */
  isFirstGroup(group: string, topic: string): boolean {
    return this.#canHold(topic) && this.#waitsForGroup(topic) && this.readersOf(topic).every((one) => one === group);
  }

  /** Returns the groups of applications that read a topic, with those that broadcast. */
  readersOf(topic: string): string[] {
    const { groups, offsets, subscriptions } = this.#deps;
    const known = [...offsets.inTopic(topic).map(({ group }) => group), ...subscriptions.groupsOf(topic)];
    const readers = known.filter((group) => this.#hasBegun(group, topic)).map(groupOfOwner);
    // Gantry's replays and some of RocketMQ's tools commit offsets, but no command shows their groups.
    return [...new Set([...readers, ...this.#impliedReaders(topic)])].filter(
      (group) => groups.has(group) && !BUILT_IN_GROUP.test(group) && subscriptions.find(group, topic)?.mode !== 'ended',
    );
  }

  /** Returns the topics, with the retry topics, in which a group has begun to read and still subscribes. */
  topicsOf(group: string): string[] {
    const { offsets, subscriptions } = this.#deps;
    return [...new Set([...offsets.topicsOf(group), ...subscriptions.topicsOf(group)])].filter(
      (topic) => this.#hasBegun(group, topic) && subscriptions.isSubscribed(group, topic),
    );
  }

  /**
   * A group that only pulls has not begun, because tools look at a topic in that way. A subscription also counts without
   * an offset, which a crash may have lost, or which the group has only on another broker so far.
   */
  #hasBegun(group: string, topic: string): boolean {
    const { groups, offsets, subscriptions } = this.#deps;
    if (offsets.find(group, topic)?.committed.size) return true;
    // Such a group has its claims on the lite topics, and reads nothing from the queues of their parent.
    if (groups.find(group)?.attributes.get('lite.bind.topic') === topic) return false;
    const { hasClaim = false, mode = 'pull' } = subscriptions.find(group, topic) ?? {};
    return hasClaim || mode !== 'pull';
  }

  #positionOf(queue: GroupQueue): number {
    const { offsets } = this.#deps;
    const { group, queueId, topic } = queue;
    const committed = offsets.query(group, topic, queueId);
    if (committed >= 0) return committed;
    // A client may have begun with earlier messages, and not have committed yet.
    const flow = offsets.find(group, topic)?.flows?.get(queueId);
    if (flow?.isWaiting) return flow.head;
    const sinceMs = offsets.starts.sinceMs(group, topic);
    if (sinceMs === undefined) return 0;
    return sinceMs === 0 ? this.markOf(topic, queueId) : (this.#starts.get(startKey(queue, sinceMs)) ?? 0);
  }

  #hasOwnTime(topic: string): boolean {
    const attributes = this.#deps.topics.select(topic)?.attributes;
    return attributes !== undefined && keepOf(attributes)?.appliesToLog === true;
  }

  #waitsForGroup(topic: string): boolean {
    // Such a message is held through one of two queues that list it.
    const isHeldElsewhere = isLightQueue(topic) ? liteParts(topic) === undefined : this.#isLiteParent(topic);
    return !isHeldElsewhere && !isRetryTopic(topic) && !isDeadLetterTopic(topic);
  }

  /**
   * Call this before a group is deleted, or unsubscribed from topics. A topic that loses its last group would otherwise
   * hold all of its messages from then on.
   */
  beforeLeaving(group: string, topics?: readonly string[]): void {
    const { groups, offsets, store, subscriptions } = this.#deps;
    const bound = groups.find(group)?.attributes.get('lite.bind.topic');
    const read = topics ?? [...offsets.topicsOf(group), ...subscriptions.topicsOf(group), ...(bound ? [bound] : [])];
    for (const topic of new Set(read)) {
      if (isRetryTopic(topic) || isLightQueue(topic) || !this.#canHold(topic)) continue;
      const readers = [...this.readersOf(topic), ...groups.boundTo(topic).map(({ groupName }) => groupName)];
      if (readers.length === 0 || readers.some((other) => other !== group)) continue;
      for (const queueId of store.queueIdsOf(topic)) {
        offsets.commit('', RELEASED_MARK, topic, queueId, store.maxOffsetInQueue(topic, queueId));
      }
      offsets.reportAsChange(RELEASED_MARK, topic);
    }
  }

  #canHold(topic: string): boolean {
    const { store, topics } = this.#deps;
    if (isInternalTopic(topic) || topics.systemTopics.isSystem(topic) || topic === PROXIES_TOPIC) return false;
    const config = topics.select(topic);
    // A topic that an embedded Store has written is in no table, but was never deleted either.
    if (config === undefined) return isLightQueue(topic) || store.deletedBelow(topic) === 0;
    return !config.isCompacted;
  }

  #isLiteParent(topic: string): boolean {
    return this.#deps.topics.select(topic)?.attributes.get('message.type') === 'LITE';
  }

  /** Returns the groups that may get the messages of a retry topic or a lite topic before they have an offset there. */
  *#impliedReaders(topic: string): Generator<string> {
    const { groups, topics } = this.#deps;
    const parent = liteParts(topic)?.parent;
    for (const { attributes, groupName } of parent === undefined ? [] : groups.boundTo(parent)) {
      if (attributes.has('lite.sub.wildcard')) yield groupName;
    }
    if (!isRetryTopic(topic)) return;
    const name = topic.slice(RETRY_GROUP_TOPIC_PREFIX.length);
    yield name;
    for (const { index } of name.matchAll(/[_+]/g)) {
      const group = name.slice(0, index);
      if (topics.has(normalTopicOf(topic, group))) yield group;
    }
  }
}

function startKey({ group, queueId, topic }: GroupQueue, sinceMs: number): string {
  return `${sinceMs} ${queueId} ${topic}@${group}`;
}
