// A master that gets a topic asks the cluster's other masters which groups subscribe to it, and takes those subscriptions
// over. Otherwise a group that is away would have no claim here, and would lose what the other groups have consumed.
// The broker does this by itself, so it does not matter which tool or send has created the topic.
//
// The questions are not saved, because a topic keeps everything until it has a group. A new master asks about all such
// topics, and about each once more when its first group comes. A master that was down is asked when it is back.

import { type BaseDependencies, type Clock, MINUTE_MS, parseJson, Rounds } from '../../../common/index.ts';
import {
  BUILT_IN_GROUP,
  isRetryOrDeadLetterTopic,
  Perm,
  retryTopic,
  type TopicClaim,
} from '../../../protocol/index.ts';
import { ServerRequests } from '../../../remoting/index.ts';
import type { NameServers } from '../../base/name-servers.ts';
import type { ConsumptionTables } from '../dependencies.ts';
import type { Beginnings } from '../offset/beginnings.ts';
import type { Claims } from '../unconsumed/claims.ts';
import type { ReadMode, Subscriptions } from '../unconsumed/subscriptions.ts';
import type { ClusterDefinitions } from './cluster-definitions.ts';

interface Dependencies
  extends Pick<BaseDependencies, 'logger'>,
    Pick<ConsumptionTables, 'groups' | 'offsets' | 'topics'> {
  readonly peerClock: Clock;
  readonly reach: NameServers;
  readonly beginnings: Beginnings;
  readonly claims: Claims;
  readonly definitions: ClusterDefinitions;
  readonly subscriptions: Subscriptions;
}

type Subscriber = Pick<TopicClaim, 'filters' | 'group' | 'mode'>;

/** The topics that are created within this time share one look-up of the masters. */
const GATHER_MS = 200;
const MAX_ASK_MS = 5000;

export class SubscriptionHandover {
  readonly #deps: Dependencies;
  readonly #requests: ServerRequests;
  /** The topics about which a master is asked when it appears. */
  readonly #topics = new Set<string>();
  /** For the address of each master that was there in the last round, the topics for which it has yet to answer. */
  readonly #unanswered = new Map<string, Set<string>>();
  #rounds: Rounds | undefined;
  #isDue = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#requests = new ServerRequests((...request) => deps.reach.invoke(...request), MAX_ASK_MS);
    deps.topics.whenAdded((topic) => this.#add(topic));
    deps.topics.whenDeleted((topic) => this.#topics.delete(topic));
    deps.beginnings.onFirstGroup = (topic) => this.#add(topic);
  }

  start(): void {
    const { claims, logger, peerClock: clock, topics } = this.#deps;
    const sinceMs = clock.monotonic();
    const rounds: Rounds = new Rounds({
      clock,
      logger,
      failure: 'the other brokers have not said which groups read a new topic',
      quietMs: MINUTE_MS,
      work: () => this.#round(rounds),
      // Masters that start together register within moments of each other.
      pauseMs: () => Math.min(MINUTE_MS, GATHER_MS + clock.monotonic() - sinceMs),
    });
    this.#rounds = rounds;
    for (const topic of topics.names()) if (claims.isFirstGroup('', topic)) this.#add(topic);
  }

  stop(): void {
    this.#rounds?.stop();
    this.#rounds = undefined;
    this.#topics.clear();
    this.#unanswered.clear();
  }

  #add(topic: string): void {
    const { peerClock, topics } = this.#deps;
    if (this.#rounds === undefined) return;
    if (isRetryOrDeadLetterTopic(topic) || topics.systemTopics.isSystem(topic)) return;
    for (const list of [this.#topics, ...this.#unanswered.values()]) list.add(topic);
    if (this.#isDue) return;
    this.#isDue = true;
    peerClock.after(GATHER_MS, async () => {
      await this.#rounds?.idle();
      this.#isDue = false;
      await this.#rounds?.run();
    });
  }

  async #round(rounds: Rounds): Promise<void> {
    const { definitions, reach } = this.#deps;
    if (this.#topics.size === 0 || reach.nameServers().length === 0) return;
    const masters = await definitions.listMasters();
    // The registration reports name servers that are silent.
    if (masters === undefined || rounds.stopped) return;
    for (const address of this.#unanswered.keys()) if (!masters.includes(address)) this.#unanswered.delete(address);
    const askFor = async (address: string): Promise<void> => {
      const open = this.#unanswered.getOrInsertComputed(address, () => new Set(this.#topics));
      for (const topic of open) {
        if (rounds.stopped) return;
        // The topic may be added again during the wait, and an answer from before that would not do.
        open.delete(topic);
        await this.#takeFrom(address, topic, rounds).catch((error: unknown) => {
          open.add(topic);
          throw error;
        });
      }
    };
    for (const result of await Promise.allSettled(masters.map(askFor))) {
      if (result.status === 'rejected') throw result.reason;
    }
  }

  async #takeFrom(address: string, topic: string, rounds: Rounds): Promise<void> {
    const { beginnings, definitions, groups, logger, offsets, subscriptions, topics } = this.#deps;
    // A topic without any permission has moved away from here.
    const isNew = (group: string): boolean =>
      !rounds.stopped && Boolean(topics.select(topic)?.perm) && subscriptions.find(group, topic) === undefined;
    for (const { filters = [], group, mode } of await this.#subscribersAt(address, topic)) {
      const isDeletedHere = !groups.has(group) && offsets.starts.deletedMs(group) >= 0;
      if (isDeletedHere || !isNew(group)) continue;
      const sinceMs = await beginnings.askOne(address, group, topic);
      if (sinceMs === undefined) continue;
      await definitions.ofGroup(group);
      if (!isNew(group)) continue;
      const config = groups.findOrCreate(group);
      if (config === undefined) {
        logger.warn(`group ${group} reads ${topic} at ${address}, but does not exist here, so nothing is kept for it`);
        continue;
      }
      // RocketMQ's tools find the brokers of a group by the route of its retry topic.
      if (!topics.has(retryTopic(group))) {
        topics.createInSendBack(retryTopic(group), config.retryQueueNums, Perm.READ | Perm.WRITE, false, 0);
      }
      offsets.starts.began(group, topic, sinceMs);
      if (filters.length > 0) offsets.history.subscribed(`${topic}@${group}`, [...filters], false, () => undefined);
      subscriptions.note(group, topic, { mode: (mode as ReadMode | undefined) ?? 'pull', hasClaim: true });
      logger.info(`group ${group} reads ${topic} at ${address}, so its messages are kept for it here too`);
    }
  }

  /** RocketMQ lists the groups that have offsets or are connected. */
  async #subscribersAt(address: string, topic: string): Promise<Subscriber[]> {
    const { body } = await this.#requests.ask(address, 'QUERY_TOPIC_CONSUME_BY_WHO', { topic, gantryClaims: true });
    const { gantryClaims, groupList = [] } = parseJson(body) as { gantryClaims?: TopicClaim[]; groupList?: string[] };
    const named = groupList.filter((group) => !BUILT_IN_GROUP.test(group)).map((group) => ({ group }));
    return gantryClaims?.filter(({ kind }) => kind === 'group') ?? named;
  }
}
