// Pulls and pops have different retry topics. When a group changes from one to the other, as with a move to a gRPC client,
// its waiting retries fall due in a topic that nobody reads. A master copies them to the one that the group reads now.
// In RocketMQ they stay until they expire.
//
//   %RETRY%group ◄──► %RETRY%group_topic        read ─► store the copies ─► sync ─► commit
//
// All topics share the queue on the left, so a retry leaves it even if nobody pops its topic yet. It would hold up the others.
// A failure in between repeats a retry. What has nowhere to go, as for lite topics, stays and counts as lag.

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
import { ownRetries } from '../../state/subscription/shared-retry-topics.ts';
import type { ReturningMembers } from '../../state/unconsumed/returning-members.ts';
import type { Subscriptions } from '../../state/unconsumed/subscriptions.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { bindTopicOf } from '../lite/lite-metadata.ts';
import { movedRetryOf, storeRetry } from '../popped/retry-message.ts';
import { retryTopicsToRead } from '../popped/retry-topics.ts';

interface Dependencies extends BaseDependencies, ConsumptionTables {
  readonly config: BrokerConfig;
  readonly findings: Findings;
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

  /** One queue that fails does not hold up the others. */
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

  /** Every pop but that of a lite topic reads the same retry topics, whatever its order. */
  #modeOf(group: string, topic: string): string | undefined {
    const { groups, subscriptions } = this.#deps;
    const mode = subscriptions.find(group, topic)?.mode;
    return mode === 'ordered-pop' && bindTopicOf(groups.find(group)) === undefined ? 'pop' : mode;
  }

  /** Decides where a retry goes that lies in the unread retry topic of pulls, or else in one of pops. */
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

  /** Returns whether the queue has advanced. */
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
    const filter = ownRetries(this.#deps, topic, group, MATCH_ALL);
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
