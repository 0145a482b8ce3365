// Remembers which consumers ask for topics that don't exist, for `gantry doctor`. Only a name server can know of them,
// since a consumer finds its brokers through its topics.
//
// Gantry's client names its group in the request. A stock push consumer is known by the retry topic of its group, for
// which it asks on the same connection.

import { type Clock, setNewest } from '../../common/index.ts';
import {
  groupNameFault,
  isRetryOrDeadLetterTopic,
  isRetryTopic,
  isSystemPullGroup,
  isSystemTopic,
  PROXIES_TOPIC,
  replyTopic,
  topicNameFault,
  withoutRetryPrefix,
} from '../../protocol/index.ts';
import type { Channel } from '../../remoting/index.ts';

/** Stock clients ask every 30 s. */
const FORGET_MS = 70_000;
const MAX_CONNECTIONS = 10_000;
/** One connection is remembered with at most this many groups, and as many topics. */
const MAX_NAMES = 8;
const MAX_LISTED = 100;

export interface MissingTopic {
  readonly topic: string;
  /** The consumer groups of the client that asks. */
  readonly groups: readonly string[];
  /** The address of that client. */
  readonly client: string;
}

interface Miss {
  /** The monotonic time of the last request. */
  readonly atMs: number;
  readonly count: number;
  readonly group: string | undefined;
}

interface Asker {
  readonly groups: Set<string>;
  readonly misses: Map<string, Miss>;
}

export class MissingTopics {
  readonly #clock: Clock;
  readonly #askers = new Map<Channel, Asker>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Notes a request for a route. `group` is the consumer group that the request names. */
  asked(channel: Channel, topic: string, isFound: boolean, group: string | undefined): void {
    if (isRetryTopic(topic)) {
      const name = withoutRetryPrefix(topic);
      const groups = groupNameFault(name) === undefined ? this.#askerOn(channel)?.groups : undefined;
      if (groups !== undefined && groups.size < MAX_NAMES) groups.add(name);
      return;
    }
    if (isFound || !isUsersTopic(topic)) return;
    const misses = this.#askerOn(channel)?.misses;
    if (misses === undefined) return;
    const before = misses.get(topic);
    const named = group !== undefined && groupNameFault(group) === undefined ? group : before?.group;
    setNewest(
      misses,
      topic,
      { atMs: this.#clock.monotonic(), count: (before?.count ?? 0) + 1, group: named },
      MAX_NAMES,
    );
  }

  /** Lists the topics that connected consumers still ask for, and that still don't exist. */
  list(exists: (topic: string) => boolean): MissingTopic[] {
    const since = this.#clock.monotonic() - FORGET_MS;
    const listed = new Map<string, MissingTopic>();
    for (const [{ remoteAddress: client }, asker] of this.#askers) {
      // A proxy asks for all its clients, so the retry topics on its connection say nothing about who wants a topic.
      const isProxy = asker.misses.has(PROXIES_TOPIC);
      for (const [topic, { atMs, count, group }] of asker.misses) {
        // A single request may be a look-up by a producer or tool in the consumer's process.
        const all = group !== undefined ? [group] : count > 1 && !isProxy ? [...asker.groups] : [];
        // A proxy subscribes to a topic of its own, which need not exist.
        const groups = all.filter((name) => !isSystemPullGroup(name));
        if (groups.length === 0 || atMs < since || listed.size >= MAX_LISTED || exists(topic)) continue;
        listed.set(`${topic} ${groups}`, { topic, groups, client });
      }
    }
    return [...listed.values()];
  }

  #askerOn(channel: Channel): Asker | undefined {
    if (!this.#askers.has(channel) && this.#askers.size < MAX_CONNECTIONS) {
      this.#askers.set(channel, { groups: new Set(), misses: new Map() });
      channel.onClose(() => this.#askers.delete(channel));
    }
    return this.#askers.get(channel);
  }
}

/** Clients ask for system topics and retry topics by themselves, and work without them. */
function isUsersTopic(topic: string): boolean {
  if (topicNameFault(topic) !== undefined || topic.endsWith(replyTopic(''))) return false;
  return !isSystemTopic(topic) && !isRetryOrDeadLetterTopic(topic);
}
