// Turns the old messages of a group without consumers into dead letters, and moves the group's offsets past them.

import { countOf, HOUR_MS, MINUTE_MS, type OffsetRange, shellWord, TimeSlice } from '../../../common/index.ts';
import { type StoredMessage, topicTypeOf } from '../../../message/index.ts';
import { COPIED_MARK, dlqTopic, isLightQueue, isOrderedByKey, keepOf } from '../../../protocol/index.ts';
import type { QueueMove } from '../../../store/index.ts';
import type { LogHolder } from '../../base/log-holder.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { noteReset } from '../../state/offset/group-positions.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import { deadLetterOf, makeDeadLetterTopic } from '../one-message/dead-letter-copy.ts';
import { asCopyOf, measure, storeAgain } from './copies.ts';
import type { Backlog } from './list-backlogs.ts';

export type ForgottenContext = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'consumers'
  | 'groups'
  | 'logger'
  | 'mappings'
  | 'offsets'
  | 'pop'
  | 'recordEvent'
  | 'store'
  | 'storeHost'
  | 'subscriptions'
  | 'topics'
  | 'unconsumed'
>;

/** A service that is down over a long weekend finds its messages where it has left them. */
const MIN_AGE_MS = 72 * HOUR_MS;
/** Some consumers read without being members, and all need a moment to return after a restart. */
const MIN_ABSENCE_MS = 10 * MINUTE_MS;
const REASON = 'never handled: the group had no consumer, and the disk was short';

export class ForgottenBacklog implements Pick<LogHolder, 'bytesToCopy' | 'copyOut'> {
  readonly #context: ForgottenContext;
  readonly #backlog: Backlog;
  readonly #isWanted: () => boolean;
  readonly #deletedBelow: number;

  constructor(context: ForgottenContext, backlog: Backlog, isWanted: () => boolean) {
    this.#context = context;
    this.#backlog = backlog;
    this.#isWanted = isWanted;
    this.#deletedBelow = context.store.deletedBelow(backlog.topic);
  }

  async bytesToCopy(end: number, maxBytes: number): Promise<number> {
    return this.#isForgotten() ? (await this.#before(end, maxBytes)).bytes : Number.POSITIVE_INFINITY;
  }

  async copyOut(end: number): Promise<void> {
    const { logger, offsets, recordEvent } = this.#context;
    const { group, topic } = this.#backlog;
    const { parts } = await this.#before(end, Number.POSITIVE_INFINITY);
    const moved = { count: 0, ranges: [] as OffsetRange[] };
    try {
      for (const part of parts) await this.#move(part, moved);
      await offsets.saved();
    } finally {
      if (moved.count > 0) {
        const text =
          `The disk is short, and ${group} has no consumer. So ${countOf(moved.count, 'old message')} of ${topic} ` +
          `went to its dead letters. "gantry jobs retry ${shellWord(group)} --state dead" delivers them.`;
        logger.warn(text);
        recordEvent({ kind: 'dead-lettered', text, topic, group, ...moved });
      }
    }
  }

  #isForgotten(): boolean {
    const { consumers, mappings, pop, store, subscriptions, topics } = this.#context;
    const { group, topic } = this.#backlog;
    const config = topics.select(topic);
    if (!this.#isWanted() || config === undefined || store.deletedBelow(topic) !== this.#deletedBelow) return false;
    // The offsets of a static topic may be on other brokers. A topic's own retention time releases its messages by itself.
    if (mappings.find(topic) !== undefined || keepOf(config.attributes)?.appliesToLog || this.#isOrdered())
      return false;
    // A reset would forget the jobs that are in flight.
    const { queries } = pop.pending;
    const queues = this.#backlog.queues.map((queue) => ({ group, ...queue }));
    if (!queries.knows(group) || queues.some((queue) => queries.hasPopped(queue))) return false;
    const isAway = !consumers.find(group)?.channels.size && subscriptions.unusedMs(group) >= MIN_ABSENCE_MS;
    return isAway && subscriptions.isSubscribed(group, topic);
  }

  /** The newer messages of an ordered group would overtake its dead letters. */
  #isOrdered(): boolean {
    const { groups, subscriptions, topics } = this.#context;
    const { group, queues, topic } = this.#backlog;
    const { attributes, order } = topics.select(topic)!;
    return (
      order ||
      topicTypeOf(attributes) === 'FIFO' ||
      isLightQueue(queues[0]!.topic) ||
      isOrderedByKey(groups.find(group)) ||
      groups.find(group)?.consumeMessageOrderly === true ||
      subscriptions.find(group, topic)?.mode === 'ordered-pop' ||
      subscriptions.find(group, ALL_TOPICS)?.locksQueues === true
    );
  }

  /** Returns the ranges that wait before the physical offset `end`. With a young message among them, there are none. */
  async #before(end: number, maxBytes: number): Promise<{ bytes: number; parts: QueueMove[] }> {
    const { clock, store, unconsumed } = this.#context;
    const { group, queues } = this.#backlog;
    const slice = new TimeSlice(clock);
    const parts: QueueMove[] = [];
    let bytes = 0;
    for (const { queueId, topic } of queues.filter(({ position }) => position < end)) {
      const queue = { group, topic, queueId };
      const last = store.maxOffsetInQueue(topic, queueId);
      const from = unconsumed.between(queue, store.minOffsetInQueue(topic, queueId), last).first;
      const how = { end, filter: unconsumed.filterOf(queue), maxBytes: maxBytes - bytes, slice };
      const part = await measure(store, { topic, queueId, from, to: last }, how);
      if (part.newest !== undefined) {
        const newestMs = await store.messageStoreTimestamp(topic, queueId, part.newest);
        if (newestMs > clock.now() - MIN_AGE_MS) return { bytes: Number.POSITIVE_INFINITY, parts: [] };
      }
      bytes += part.bytes;
      if (part.to > from) parts.push({ topic, queueId, from, to: part.to });
    }
    return { bytes, parts };
  }

  /** The offset follows each batch, so a crash or a member that returns repeats at most that batch. */
  async #move({ from, queueId, to, topic }: QueueMove, moved: { count: number; ranges: OffsetRange[] }): Promise<void> {
    const { offsets, store, unconsumed } = this.#context;
    const { group } = this.#backlog;
    const queue = { group, topic, queueId };
    const before = offsets.query(group, topic, queueId);
    let reached = before;
    // An operator may reset the group meanwhile.
    const goesOn = (): boolean => this.#isForgotten() && offsets.query(group, topic, queueId) === reached;
    const advance = (offset: number): void => {
      if (reached === before) noteReset(this.#context, group, topic, new Map([[queueId, to]]));
      offsets.assignReset(group, topic, queueId, offset);
      reached = offset;
    };
    for await (const messages of batchesFrom(store, topic, queueId, from, to, unconsumed.filterOf(queue))) {
      if (messages.length === 0) continue;
      if (!goesOn()) break;
      await this.#storeLetters(messages);
      moved.count += messages.length;
      if (goesOn()) advance(messages.at(-1)!.queueOffset + 1);
    }
    if (goesOn() && reached < to) advance(to);
    if (reached > from && topic === this.#backlog.topic) moved.ranges.push({ queueId, from, to: reached });
  }

  async #storeLetters(messages: readonly StoredMessage[]): Promise<void> {
    const { offsets, store, storeHost } = this.#context;
    const { group } = this.#backlog;
    await makeDeadLetterTopic(this.#context, group);
    // The mark hides nothing yet. It says that the queue has copies, whose age a written limit must look up.
    if (offsets.query(COPIED_MARK, dlqTopic(group), 0) < 0) offsets.commit('', COPIED_MARK, dlqTopic(group), 0, 0);
    await storeAgain(
      store,
      messages.map((one) => asCopyOf(one, deadLetterOf(group, one, 0, REASON))),
      storeHost,
    );
  }
}
