// Decides where a group begins in a queue in which it has no offset. A group is new to a topic only once: when it first
// reads it on any broker. The group gets every message that is stored after that moment, also in queues that are
// created later.
//
// This is unlike RocketMQ, which applies the client's setting ("new messages only") to each queue when the client first
// sees it. There, a group skips what was sent to a new queue or broker before its client noticed that queue or broker.
//
// Unlike RocketMQ, if a group has no offset in a queue, the request QUERY_CONSUMER_OFFSET tells the consumer where to
// begin. It does so for every consumer if the queue is empty, and in any queue for a push consumer that wants only new
// messages. RocketMQ answers "not found".
//
// These are the special cases:
//
// - A topic without a group keeps its messages for the first one, so that group begins with them. RocketMQ's clients ask
//   for the end without being told to, so only a wish that can't be a default overrides this: a start time, or the
//   `gantryNewOnly` of Gantry's client.
// - A broker that does not know when the group began asks the topic's other brokers, and treats the group as new if
//   they don't answer within 1.5 s.
// - RocketMQ's exception for young queues applies too (`gantryYoungQueueFromZero`), except to Gantry's client with
//   `CONSUME_FROM_TIMESTAMP`.
// - A pulling client that finds no offset would by itself begin at the end of the queue. So when the client asks for
//   its offset, the broker answers with the offset at which the group should begin. The broker can do so only if it
//   knows the client's start position. It knows that for a push consumer and for Gantry's own clients, and in a queue
//   that never had a message the start position makes no difference. Other pull consumers, requests with
//   `setZeroIfNotFound=false`, static topics and broadcasting groups follow RocketMQ's rules.
// - Java's broadcasting push consumer 5.x begins at the offset that the request `GET_MAX_OFFSET` returns. Until such a
//   consumer has pulled, the broker answers 0 if the queue still has its first message and that message is under a
//   minute old. The consumer can thus get messages from before its start. It can also miss the first messages, because
//   the broker recognizes it only after its heartbeat, so create the topic before such consumers start.
//   `gantryYoungQueueFromZero=false` turns this rule off.

import { type BaseDependencies, errorText, RateLimitedWarning } from '../../../common/index.ts';
import {
  BEGAN_MS_AGO,
  BUILT_IN_GROUP,
  isBroadcast,
  isLightQueue,
  isRetryTopic,
  isSystemPullGroup,
} from '../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { type NameServers, otherBrokers, refused, topicRoute } from '../../base/name-servers.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { isLiteQueue, liteParts } from '../topic/lite-names.ts';
import type { TopicConfigManager } from '../topic/topic-config-manager.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';

/**
 * A client waits while the name server and then the other brokers are asked. The Java client gives up after five
 * seconds.
 */
const MAX_ASK_MS = 1500;

export interface BeginningDependencies extends BaseDependencies {
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  readonly reach: NameServers;
  readonly topics: TopicConfigManager;
  /** The table of static topics. */
  readonly mappings: { find(topic: string): unknown };
  readonly claims: {
    isFirstGroup(group: string, topic: string): boolean;
    firstKept(queue: { topic: string; queueId: number }): number;
  };
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
}

export class Beginnings {
  onFirstGroup: (topic: string) => void = () => {};
  readonly #deps: BeginningDependencies;
  readonly #warnings: RateLimitedWarning;
  /** The questions to other brokers that are under way, by `topic@group`. */
  readonly #asking = new Map<string, Promise<number | undefined>>();

  constructor(deps: BeginningDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  /**
   * Returns when the group began to read the topic, as far as this broker knows. If the group has offsets but no start
   * was recorded, the result is 0, so that it counts as having always read the topic.
   */
  sinceMs(group: string, topic: string): number | undefined {
    const { offsets } = this.#deps;
    return offsets.starts.sinceMs(group, topic) ?? (offsets.find(group, topic)?.committed.size ? 0 : undefined);
  }

  /** Notes how far the groups are whose offsets come from a Java broker, since nothing says how they got there. */
  noteInherited(): void {
    const { offsets } = this.#deps;
    for (const { committed, group, key, topic } of offsets.entries()) {
      if (committed.size === 0 || offsets.starts.sinceMs(group, topic) !== undefined) continue;
      if (this.#hasBeginning(group, topic) && !BUILT_IN_GROUP.test(group) && !isBroadcast(group)) {
        offsets.history.inherited(key, Object.fromEntries(committed));
      }
    }
  }

  /**
   * Notes that a group reads a topic. This must come before its first offset is committed.
   * @param takesKept false if the group wants no earlier messages, even as the topic's first group
   */
  noteReading(group: string, topic: string, takesKept = true): void {
    if (this.sinceMs(group, topic) !== undefined || !this.#hasBeginning(group, topic)) return;
    const { claims, clock, consumers, offsets } = this.#deps;
    // The clients of a broadcasting group keep their offsets themselves.
    if (consumers.find(group)?.isBroadcasting) return;
    const isFirst = claims.isFirstGroup(group, topic);
    offsets.starts.began(group, topic, isFirst && takesKept ? 0 : clock.now());
    if (isFirst) this.onFirstGroup(topic);
    void this.#askOthers(group, topic);
  }

  /**
   * Notes that a group subscribes to lite topics. They count as queues of their parent. So a group that has an offset in one
   * of them, and no recorded start, has always read the parent.
   */
  noteLiteReading(group: string, parent: string): void {
    const { offsets } = this.#deps;
    if (this.sinceMs(group, parent) !== undefined || !this.#hasBeginning(group, parent)) return;
    const hasOffsets = [...offsets.topicsOf(group)].some((queue) => liteParts(queue)?.parent === parent);
    if (hasOffsets) offsets.starts.began(group, parent, 0);
    else this.noteReading(group, parent);
  }

  /**
   * Returns the offset of the first message in a queue that was stored after the group began to read the topic. The
   * result is undefined for a group that had not read the topic on any broker before this call, unless it is the first.
   * @param isReading false if the request may come from a tool, whose query must not be recorded as the group's start
   * @param takesKept as for `noteReading`
   * @throws GantryError IO
   */
  async firstOffset(
    group: string,
    topic: string,
    queueId: number,
    isReading: boolean,
    takesKept = true,
  ): Promise<number | undefined> {
    const { claims, offsets, store } = this.#deps;
    let sinceMs: number | undefined;
    if (isRetryTopic(topic)) {
      // A retry topic outlives a deleted group if another group uses it too. A later group with the deleted group's
      // name skips the old retries.
      const deletedMs = offsets.starts.deletedMs(group);
      sinceMs = deletedMs < 0 ? undefined : deletedMs;
    } else if (isLiteQueue(topic)) {
      const parent = liteParts(topic)?.parent ?? '';
      await this.#asking.get(`${parent}@${group}`);
      sinceMs = this.sinceMs(group, parent);
    } else if (this.#hasBeginning(group, topic)) {
      const isNewHere = this.sinceMs(group, topic) === undefined;
      const isFirst = isNewHere && takesKept && claims.isFirstGroup(group, topic);
      if (isReading) this.noteReading(group, topic, takesKept);
      if (isFirst) return claims.firstKept({ topic, queueId });
      const elsewhereMs = await (isNewHere ? this.#askOthers(group, topic) : this.#asking.get(`${topic}@${group}`));
      sinceMs = isNewHere ? elsewhereMs : this.sinceMs(group, topic);
    }
    if (sinceMs === undefined) return undefined;
    if (sinceMs === 0) return claims.firstKept({ topic, queueId });
    return await store.offsetInQueueByTime(topic, queueId, sinceMs, 'LOWER');
  }

  /**
   * Tells whether a start should be recorded for this group and topic. None is needed for retry topics and light
   * queues, which are read from their first message, nor for static topics, whose queues keep their groups' offsets
   * when they move. The groups of tools and of the broker itself are left out too.
   */
  #hasBeginning(group: string, topic: string): boolean {
    const { mappings, topics } = this.#deps;
    if (isRetryTopic(topic) || isLightQueue(topic) || isSystemPullGroup(group)) return false;
    return topics.has(topic) && mappings.find(topic) === undefined;
  }

  /** Finds out when the group began on the other brokers of the topic, and notes that. It never rejects. */
  #askOthers(group: string, topic: string): Promise<number | undefined> {
    const key = `${topic}@${group}`;
    const { starts } = this.#deps.offsets;
    const deletedMs = starts.deletedMs(group);
    return this.#asking.getOrInsertComputed(key, () =>
      this.#earliestElsewhere(group, topic).then((sinceMs) => {
        this.#asking.delete(key);
        const isNoted = starts.sinceMs(group, topic) !== undefined && starts.deletedMs(group) === deletedMs;
        if (sinceMs !== undefined && isNoted) starts.began(group, topic, sinceMs);
        return sinceMs;
      }),
    );
  }

  async #earliestElsewhere(group: string, topic: string): Promise<number | undefined> {
    const { config, reach } = this.#deps;
    if (reach.nameServers().length === 0) return undefined;
    const unknown = (error: unknown): undefined => {
      const text = `group ${group} may have read topic ${topic} on another broker, which cannot be asked (${errorText(error)})`;
      this.#warnings.warn(
        'ask',
        `${text}; it begins here as a new group, and "gantry reset" gives it earlier messages`,
      );
    };
    const addresses = await topicRoute(reach, topic, MAX_ASK_MS)
      .then((route) => otherBrokers(route, config.brokerName))
      .catch(unknown);
    const answers = await Promise.all((addresses ?? []).map((at) => this.askOne(at, group, topic).catch(unknown)));
    const times = answers.filter((sinceMs) => sinceMs !== undefined);
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /**
   * Asks one broker when the group began. That broker answers with an age and not with a time, because the clocks of
   * two brokers may differ.
   */
  async askOne(address: string, consumerGroup: string, topic: string): Promise<number | undefined> {
    const { clock, reach, store } = this.#deps;
    const askedMs = clock.now();
    const header = { consumerGroup, topic, queueId: 0, setZeroIfNotFound: false, [BEGAN_MS_AGO]: true };
    const response = await reach.invoke(address, RequestCode.QUERY_CONSUMER_OFFSET, header, null, MAX_ASK_MS);
    const msAgo = Number(response.ext[BEGAN_MS_AGO]);
    if (Number.isSafeInteger(msAgo)) return Math.max(0, askedMs - msAgo);
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return undefined;
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `${address}: `);
    // A Java broker says only that the group has an offset there, not when the group began. It may have begun a moment
    // ago, in which case it must not get a long backlog. So the group gets all messages only if the topic is so new on
    // this broker that its first message has not expired.
    return store.minOffsetInQueue(topic, 0) === 0 ? 0 : undefined;
  }
}
