// Shares consumers with Java's proxies, through the topic heartbeatSyncerTopicName. RocketMQ calls this
// HeartbeatSyncer.
//
// Gantry's proxies need no topic among themselves: they pass heartbeats on, so the brokers know all members of a group.
// A Java proxy doesn't tell the brokers about its clients, and announces them only in this topic. Without this
// exchange, the clients behind each kind of proxy would divide all queues among themselves, so the group would get each
// message twice.
//
// Unlike RocketMQ, the proxy creates the topic only if heartbeatSyncerTopicClusterName is set. Otherwise it joins the
// exchange as soon as a Java proxy has created the topic.
//
// - Each `gantry proxy` is a member of the group `CID_` + the topic's name, as Java's proxies are. Consoles such as
//   RocketMQ Studio find proxies by listing that group.
// - As with RocketMQ, a proxy in a broker's process does not use that topic.

import { errorText, newMap, removeInner, type Timer } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { briefly } from './briefly.ts';
import { heartbeatIn } from './heartbeat.ts';
import { joinRecord, leaveRecord, OWN_KIND, readRecord, type SyncedPeer } from './syncer-records.ts';
import { type SyncerDependencies, SyncerTopic } from './syncer-topic.ts';

/** The topic is looked up, and silent members are removed, at this interval. */
const REFRESH_MS = 5_000;
/** The number of members is limited, because anybody who may write to the topic can invent members. */
const MAX_MEMBERS = 100_000;
/** A client can name any number of groups in its heartbeats. */
const MAX_GROUPS_OF_CLIENT = 1_000;
/** This limit keeps messages from piling up when a broker hangs. */
const MAX_SENDS_UNDER_WAY = 10_000;

/** Tells the other proxies about one client. */
export interface Announcer {
  /** Takes the body of a heartbeat. `settings` is the result of `settingsJson`, for a gRPC client. */
  heard(heartbeat: Uint8Array, settings?: string): void;
  /** Says that the client has left a group, or all of its groups. */
  left(group?: string): void;
}

interface Member {
  readonly clientId: string;
  /** When its last heartbeat was stored, in ms since 1970. */
  readonly heardMs: number;
}

export class HeartbeatSyncer {
  readonly #deps: SyncerDependencies;
  readonly #topic: SyncerTopic;
  readonly #proxyId: string;
  /** The members behind Java proxies, by group and connection. */
  readonly #groups = new Map<string, Map<string, Member>>();
  readonly #sends = new Set<Promise<void>>();
  readonly #timer: Timer;
  /** It resolves when the first look at the topic has ended. */
  readonly #started: Promise<void>;
  #members = 0;

  constructor(deps: SyncerDependencies) {
    this.#deps = deps;
    this.#proxyId = OWN_KIND + deps.cluster.client.clientId;
    this.#topic = new SyncerTopic(deps, (message) => this.#take(message));
    this.#started = this.#topic.refresh();
    this.#timer = deps.clock.every(REFRESH_MS, () => {
      this.#removeSilent();
      void this.#topic.refresh();
    });
  }

  /** Returns the ids of a group's members behind Java proxies. */
  async membersOf(group: string): Promise<string[]> {
    await briefly(this.#deps.clock, this.#started);
    return Array.from(this.#groups.get(group)?.values() ?? [], ({ clientId }) => clientId);
  }

  announcer(peer: SyncedPeer): Announcer {
    /** The client's id in each of its groups. */
    const groups = new Map<string, string>();
    return {
      heard: (heartbeat, settings) => {
        const { clientId = '', consumers = [] } = heartbeatIn(heartbeat) ?? {};
        for (const data of consumers) {
          if (clientId === '' || data.groupName === '') continue;
          if (groups.size >= MAX_GROUPS_OF_CLIENT && !groups.has(data.groupName)) continue;
          groups.set(data.groupName, clientId);
          this.#send(joinRecord(this.#proxyId, peer, clientId, data, settings));
        }
      },
      left: (only) => {
        for (const [group, clientId] of groups) {
          if (only !== undefined && group !== only) continue;
          groups.delete(group);
          this.#send(leaveRecord(this.#proxyId, peer, clientId, group));
        }
      },
    };
  }

  /** Waits briefly for the pending sends, which announce that the last clients have left. */
  async close(): Promise<void> {
    this.#timer.cancel();
    this.#topic.close();
    await briefly(this.#deps.clock, Promise.all(this.#sends));
  }

  #send(record: object): void {
    if (this.#sends.size >= MAX_SENDS_UNDER_WAY) {
      this.#deps.warnings.warn('syncer sends', 'other proxies are not told of some consumers: a broker is too slow');
      return;
    }
    const sent = this.#started.then(() => this.#topic.send(record));
    this.#sends.add(sent);
    void sent.then(() => this.#sends.delete(sent));
  }

  #take({ body, queueOffset, storeTimestamp, topic }: StoredMessage): void {
    const { warnings } = this.#deps;
    try {
      const { channelKey, clientId, group, isJoining, proxyId } = readRecord(body);
      // The brokers know the clients of Gantry's proxies, and notice immediately when one of these proxies dies.
      if (proxyId.startsWith(OWN_KIND)) return;
      this.#remove(group, channelKey);
      if (!isJoining || this.#isSilent(storeTimestamp)) return;
      if (this.#members >= MAX_MEMBERS) {
        warnings.warn('syncer members', `other proxies name more than ${MAX_MEMBERS} consumers: the rest is ignored`);
        return;
      }
      this.#groups.getOrInsertComputed(group, newMap).set(channelKey, { clientId, heardMs: storeTimestamp });
      this.#members++;
    } catch (error) {
      warnings.warn('syncer message', `message ${queueOffset} of ${topic} is skipped: ${errorText(error)}`);
    }
  }

  #isSilent(heardMs: number): boolean {
    return this.#deps.clock.now() - heardMs > this.#deps.config.channelExpiredTimeout;
  }

  #removeSilent(): void {
    for (const [group, members] of this.#groups) {
      for (const [key, { heardMs }] of members) if (this.#isSilent(heardMs)) this.#remove(group, key);
    }
  }

  #remove(group: string, channelKey: string): void {
    if (removeInner(this.#groups, group, channelKey)) this.#members--;
  }
}
