// Pulls and pops use different retry topics. When a group switches between pulling and popping, for example by moving
// to a gRPC client, its waiting retries arrive in a topic that nobody reads. The master moves them to the retry topic
// that the group reads now. In RocketMQ they stay until they expire.
//
//   %RETRY%group ◄──► %RETRY%group_topic        read ─► store in the other topic ─► sync ─► commit
//
// The retries of all topics share %RETRY%group. So a retry is moved out of it even if nobody pops its topic yet,
// because it would block the retries behind it. A crash before the commit duplicates a retry. A retry that has no
// destination, as for lite topics, stays and counts as lag.

import { type BaseDependencies, type Findings, RateLimitedWarning, Rounds, TimeSlice } from '../../../common/index.ts';
import { normalTopicOf, PropertyName } from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { ConsumerGroupInfo } from '../../state/client/consumer-group-info.ts';
import type { ConsumerManager } from '../../state/client/consumer-manager.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { Beginnings } from '../../state/offset/beginnings.ts';
import type { Purges } from '../../state/unconsumed/purges.ts';
import type { ReturningMembers } from '../../state/unconsumed/returning-members.ts';
import type { Subscriptions } from '../../state/unconsumed/subscriptions.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import { bindTopicOf } from '../lite/lite-metadata.ts';
import { movedRetryOf, storeRetry } from '../popped/retry-message.ts';
import { retryTopicsToRead } from '../popped/retry-topics.ts';

interface Dependencies extends BaseDependencies, ConsumptionTables {
  readonly config: BrokerConfig;
  readonly isGiven: (setting: string) => boolean;
  readonly findings: Findings;
  readonly purges: Purges;
  readonly store: MessageStore;
  readonly storeHost: Uint8Array;
  readonly beginnings: Beginnings;
  readonly consumers: ConsumerManager;
  readonly members: ReturningMembers;
  readonly subscriptions: Subscriptions;
  readonly pop: { nextOffset(topic: string, group: string, queueId: number): number };
}

const CHECK_INTERVAL_MS = 5000;
const READ_MESSAGES = 32;
const READ_BYTES = 1024 * 1024;

export class StrandedRetries {
  readonly #deps: Dependencies;
  readonly #warnings: RateLimitedWarning;
  #rounds: Rounds | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  start(): void {
    const { clock, logger } = this.#deps;
    const failure = 'retries are not copied to the retry topic that their group reads';
    const rounds: Rounds = new Rounds({
      clock,
      logger,
      failure,
      work: () => this.#check(rounds),
      pauseMs: () => CHECK_INTERVAL_MS,
    });
    this.#rounds = rounds;
    rounds.start();
  }

  stop(): void {
    this.#rounds?.stop();
  }

  /**
   * For all connected groups, moves retries from retry topics that the group no longer reads to those that it reads
   * now. An error in one queue is thrown only at the end, so that the other queues are still handled.
   */
  async #check(rounds: Rounds): Promise<void> {
    const { clock, consumers, topics } = this.#deps;
    const slice = new TimeSlice(clock);
    let failure: unknown;
    for (const online of consumers.groups()) {
      for (const topic of this.#unreadTopics(online)) {
        for (let queueId = 0; queueId < (topics.select(topic)?.readQueueNums ?? 0); queueId++) {
          try {
            while (!rounds.stopped && (await this.#moveSome({ group: online.groupName, topic, queueId }, rounds)));
          } catch (error) {
            failure ??= error;
          }
        }
      }
      if (slice.step()) await slice.next();
    }
    if (failure !== undefined) throw failure;
  }

  #unreadTopics({ groupName: group, isBroadcasting, subscriptions: live }: ConsumerGroupInfo): string[] {
    const { config, members, offsets } = this.#deps;
    if (isBroadcasting || members.isAwaiting(group)) return [];
    const readBy = (mode: string): string[] => [...live.keys()].filter((topic) => this.#modeOf(group, topic) === mode);
    if (!live.has(retryTopic(group))) return readBy('pop').length > 0 ? [retryTopic(group)] : [];
    return readBy('pull')
      .flatMap((topic) => retryTopicsToRead(config, topic, group))
      .filter((topic) => offsets.find(group, topic)?.committed.size);
  }

  /**
   * Returns how a group reads a topic. Ordered pops count as 'pop', because they read the same retry topics. Only for a
   * group of lite topics does the result stay 'ordered-pop'.
   */
  #modeOf(group: string, topic: string): string | undefined {
    const { groups, subscriptions } = this.#deps;
    const mode = subscriptions.find(group, topic)?.mode;
    return mode === 'ordered-pop' && bindTopicOf(groups.find(group)) === undefined ? 'pop' : mode;
  }

  /**
   * Decides what to do with a retry in a retry topic that the group no longer reads. `isPulled` is true if that is the
   * retry topic of pulls, and false if it is a retry topic of pops.
   */
  #wayOf(group: string, origin: string, isPulled: boolean): 'pop' | 'pull' | 'drop' | 'stay' {
    const { groups, store, topics } = this.#deps;
    const mode = this.#modeOf(group, origin);
    if (mode === 'ended') return 'drop';
    if (!isPulled) return mode === 'pull' ? 'pull' : 'stay';
    if (topics.has(origin)) return mode === 'pop' || bindTopicOf(groups.find(group)) === undefined ? 'pop' : 'stay';
    if (store.deletedBelow(origin) === 0) return 'stay';
    this.#warnings.warn(
      `${origin}@${group}`,
      `retries of ${group} are dropped, because their topic ${origin} is deleted`,
    );
    return 'drop';
  }

  /**
   * Moves the next batch of retries out of a queue that the group no longer reads. Returns whether the group's offset
   * in the queue has advanced.
   */
  async #moveSome({ group, queueId, topic }: GroupQueue, rounds: Rounds): Promise<boolean> {
    const { beginnings, offsets, pop, store } = this.#deps;
    const committed = offsets.query(group, topic, queueId);
    const min = store.minOffsetInQueue(topic, queueId);
    if (Math.max(committed, min) >= store.maxOffsetInQueue(topic, queueId)) return false;
    const isOurs = (): boolean =>
      !rounds.stopped &&
      offsets.query(group, topic, queueId) === committed &&
      pop.nextOffset(topic, group, queueId) <= Math.max(0, committed);
    const position = committed < 0 ? await beginnings.firstOffset(group, topic, queueId, false) : committed;
    const from = Math.max(position ?? 0, min);
    const filter = retryFilter(this.#deps, topic, group, MATCH_ALL);
    const selected = await selectLater(store, topic, queueId, from, READ_MESSAGES, READ_BYTES, filter);
    let to: number = selected.nextBeginOffset;
    const isPulled = topic === retryTopic(group);
    let failure: unknown;
    for (const message of await messagesOf(store, selected)) {
      if (!isOurs()) return false;
      const origin = normalTopicOf(isPulled ? (message.properties.get(PropertyName.RETRY_TOPIC) ?? '') : topic, group);
      const way = this.#wayOf(group, origin, isPulled);
      if (way === 'drop') continue;
      if (way !== 'stay') {
        failure = await movedRetryOf(this.#deps, message, group, origin, way)
          .then(async (retry) => void (await storeRetry(this.#deps, retry)))
          .catch((error: unknown) => error);
        if (failure === undefined) continue;
      }
      to = message.queueOffset;
      break;
    }
    if (to > from) {
      await store.flushLog();
      if (!isOurs()) return false;
      offsets.takeReset(group, topic, queueId);
      offsets.commit('stranded retries', group, topic, queueId, to);
    }
    if (failure !== undefined) throw failure;
    return to > from;
  }
}
