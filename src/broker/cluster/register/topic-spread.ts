// When a send creates a topic, this also creates it on the other masters of the cluster, so that they share
// the load. It selects the brokers that the first send could have used: those with a writable TBW102 in its route. This
// excludes brokers that create no topics, and brokers that are being taken out of service. The other brokers don't
// spread the topic further.
//
//   send ─► topic ─► waiting ─► route of TBW102 ─┬─► SpreadPeer broker-b
//                    (a round takes them all)    └─► SpreadPeer broker-c
//
// The send doesn't wait for the topic to spread, and succeeds even if spreading fails. In RocketMQ, by contrast, such a
// topic stays on one broker until an administrator creates it on others.
//
// Retry, dead-letter and system topics are not spread, and neither are topics that were created from a template other
// than the default.
//
// If another master already has the topic, its settings there are not overwritten. A Java broker has no request that
// creates a topic only if it is absent. So if the topic is created on a Java broker at the same moment, it can be
// overwritten there.

import { errorText, RateLimitedWarning } from '../../../common/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC } from '../../../protocol/index.ts';
import { writableMasters } from '../../../remoting/index.ts';
import { topicRoute } from '../../base/name-servers.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import { type SpreadDependencies, SpreadPeer, type TopicNow } from './spread-peer.ts';
import { MAX_WAITING, TwoTries } from './two-tries.ts';

export interface SpreadOptions {
  readonly clusterName: string;
  readonly brokerName: string;
  /** The addresses of the name servers that currently know this broker. */
  readonly nameServers: () => readonly string[];
  /** The present state of a topic. It spreads only while unchanged. */
  readonly select: TopicNow;
}

export class TopicSpread {
  readonly #options: SpreadOptions;
  readonly #deps: SpreadDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #waiting: TwoTries;
  readonly #peers = new Map<string, SpreadPeer>();
  #stopped = false;

  constructor(options: SpreadOptions, deps: SpreadDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#waiting = new TwoTries(deps.clock, (topics) => this.#giveToPeers(topics));
  }

  /**
   * Adds a topic that a send has just created. Never throws, and sends nothing before the end of this event-loop turn.
   */
  add(topic: TopicConfig): void {
    if (this.#waiting.add(topic)) return;
    this.#warnings.warn('waiting', `${MAX_WAITING} new topics wait to spread: ${topic.topicName} stays here alone`);
  }

  /** Stops all work in progress. */
  stop(): void {
    this.#stopped = true;
    this.#waiting.stop();
    for (const peer of this.#peers.values()) peer.stop();
  }

  async #giveToPeers(topics: readonly TopicConfig[]): Promise<readonly TopicConfig[]> {
    try {
      const masters = await this.#masters();
      if (this.#stopped) return [];
      for (const [name, peer] of this.#peers) {
        if (!masters.has(name) && peer.isIdle) this.#peers.delete(name);
      }
      const { select } = this.#options;
      for (const [name, address] of masters) {
        const peer = this.#peers.getOrInsertComputed(
          name,
          () => new SpreadPeer(name, select, this.#deps, this.#warnings),
        );
        peer.address = address;
        peer.add(topics);
      }
      return [];
    } catch (error) {
      if (this.#stopped) return [];
      this.#warnings.warn('route', `new topics do not spread, as other brokers are not found: ${errorText(error)}`);
      return topics;
    }
  }

  /**
   * Returns the addresses of the cluster's other masters that accept new topics, by broker name. Without a name server
   * there are none.
   */
  async #masters(): Promise<Map<string, string>> {
    const { nameServers, clusterName, brokerName } = this.#options;
    if (nameServers().length === 0) return new Map();
    const { invoke } = this.#deps;
    const route = await topicRoute({ invoke, nameServers }, AUTO_CREATE_TOPIC_KEY_TOPIC);
    const others = writableMasters(route).filter((one) => one.cluster === clusterName && one.brokerName !== brokerName);
    return new Map(others.map((one) => [one.brokerName, one.address]));
  }
}
