// Keeps the pull progress of each client in a broadcasting group. Such clients store their offsets themselves. The
// broker records them too, so that a client that switches between broker and proxy continues where it was, and a new
// client behind a proxy starts at the offset of the slowest client. Every five seconds the lowest offset of a group's
// live clients is committed for the group `GROUP@broadcast`. RocketMQ calls this BroadcastOffsetManager.

import type { Clock, Timer } from '../../../common/index.ts';
import { broadcastGroup } from '../../../protocol/index.ts';
import { MASTER_ID } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';

/** Offsets are committed this often. */
export const BROADCAST_SCAN_MS = 5000;

/** `initial` returns one of these when it has no offset to give. */
export const InitialOffset = {
  /** The pull starts at the offset that it asks for. */
  NONE: -1,
  /** Neither client nor group is known: start by the rule for new groups. */
  OF_QUEUE: -2,
} as const;

interface ClientOffsets {
  /** The wall-clock time of the last pull. */
  lastPullMs: number;
  fromProxy: boolean;
  /** The offset that the client has reached, by queue id. It never decreases. */
  readonly offsets: Map<number, number>;
}

interface BroadcastGroup {
  readonly topic: string;
  readonly group: string;
  readonly clients: Map<string, ClientOffsets>;
}

export class BroadcastOffsetManager {
  readonly #config: BrokerConfig;
  readonly #clock: Clock;
  readonly #consumers: ConsumerManager;
  readonly #offsets: ConsumerOffsetManager;
  readonly #groups = new Map<string, BroadcastGroup>();
  /** The broker's id at the last scan. It changes with the role. */
  #brokerId: number;
  #timer: Timer | undefined;

  constructor(config: BrokerConfig, clock: Clock, consumers: ConsumerManager, offsets: ConsumerOffsetManager) {
    this.#config = config;
    this.#clock = clock;
    this.#consumers = consumers;
    this.#offsets = offsets;
    this.#brokerId = config.brokerId;
  }

  start(): void {
    this.#timer = this.#clock.every(BROADCAST_SCAN_MS, () => this.scan());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Records the offset of a client's pull. */
  update(topic: string, group: string, queueId: number, offset: number, clientId: string, fromProxy: boolean): void {
    const key = `${topic}@${group}`;
    const known = this.#groups.getOrInsertComputed(key, () => ({ topic, group, clients: new Map() }));
    const client = clientOf(known, clientId, fromProxy, this.#clock.now());
    client.lastPullMs = this.#clock.now();
    client.fromProxy = fromProxy;
    client.offsets.set(queueId, Math.max(offset, client.offsets.get(queueId) ?? offset));
  }

  /**
   * Returns the offset where a client must start instead of the requested one, or a value of `InitialOffset`. This
   * happens when a proxy requests no offset (below 0), and when the client has switched between proxy and broker.
   */
  initial(topic: string, group: string, queueId: number, clientId: string, asked: number, fromProxy: boolean): number {
    const known = this.#groups.get(`${topic}@${group}`);
    if (known === undefined) {
      return fromProxy && asked < 0 ? this.#committed(topic, group, queueId) : InitialOffset.NONE;
    }
    const client = clientOf(known, clientId, fromProxy, this.#clock.now());
    if (client.fromProxy === fromProxy && !(fromProxy && asked < 0)) return InitialOffset.NONE;
    return client.offsets.get(queueId) ?? this.#committed(topic, group, queueId);
  }

  hasPulled(topic: string, group: string, queueId: number, clientId: string): boolean {
    return this.#groups.get(`${topic}@${group}`)?.clients.get(clientId)?.offsets.has(queueId) === true;
  }

  removeGroup(group: string): void {
    for (const [key, known] of this.#groups) if (known.group === group) this.#groups.delete(key);
    this.#offsets.removeGroup(broadcastGroup(group));
  }

  /** Forgets the clients' offsets in one topic or in all, because queue offsets may be reused. Pulls note them again. */
  forget(topic?: string): void {
    for (const [key, known] of this.#groups) if (known.topic === (topic ?? known.topic)) this.#groups.delete(key);
  }

  /** Commits the lowest offset of each queue, and removes clients that are gone. */
  scan(): void {
    // Clients stay connected to every replica but pull from one, so offsets from another role are stale.
    if (this.#brokerId !== this.#config.brokerId) this.forget();
    this.#brokerId = this.#config.brokerId;
    const now = this.#clock.now();
    const expireMs = this.#config.broadcastOffsetExpireSecond * 1000;
    const expireMaxMs = this.#config.broadcastOffsetExpireMaxSecond * 1000;
    for (const [key, { topic, group, clients }] of this.#groups) {
      const lowest = new Map<number, number>();
      for (const [clientId, client] of clients) {
        const silentMs = now - client.lastPullMs;
        const online = this.#consumers.find(group)?.findClient(clientId) !== undefined;
        if (online || silentMs < expireMs) {
          for (const [queueId, offset] of client.offsets) {
            lowest.set(queueId, Math.min(offset, lowest.get(queueId) ?? offset));
          }
        }
        if (silentMs >= (online ? expireMaxMs : expireMs)) clients.delete(clientId);
      }
      if (clients.size === 0) this.#groups.delete(key);
      for (const [queueId, offset] of lowest) {
        // A slave sees only some of the pulls, so it must not undo the progress that it has copied from the master.
        if (this.#brokerId !== MASTER_ID && offset < this.#committed(topic, group, queueId)) continue;
        this.#offsets.commit('BroadcastOffset', broadcastGroup(group), topic, queueId, offset);
      }
    }
  }

  #committed(topic: string, group: string, queueId: number): number {
    const offset = this.#offsets.query(broadcastGroup(group), topic, queueId);
    return offset < 0 ? InitialOffset.OF_QUEUE : offset;
  }
}

function clientOf(group: BroadcastGroup, clientId: string, fromProxy: boolean, now: number): ClientOffsets {
  return group.clients.getOrInsertComputed(clientId, () => ({ lastPullMs: now, fromProxy, offsets: new Map() }));
}
