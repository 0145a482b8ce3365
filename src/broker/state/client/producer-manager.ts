// Keeps the connected producers, by group. Transaction checks, replies and tools find their connections here. The name
// is RocketMQ's.

import { type Clock, InTurns, type Logger, newMap, removeInner, type Timer } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { Rights } from '../../base/rights.ts';
import { type ChannelGroupSettings, ChannelGroups, CLIENT_SCAN_INTERVAL_MS } from './channel-groups.ts';
import type { ClientChannelInfo } from './consumer-group-info.ts';
import { ReplyOwners } from './reply-owners.ts';

/** A producer's connection is closed after this long without a heartbeat. */
const CHANNEL_EXPIRED_TIMEOUT_MS = 120_000;

export class ProducerManager {
  /** Under access control, replies find their clients through this. */
  readonly replies: ReplyOwners = new ReplyOwners();
  readonly #rights: Rights | undefined;
  readonly #clock: Clock;
  readonly #scanning: InTurns;
  readonly #logger: Logger;
  readonly #groups = new Map<string, Map<Channel, ClientChannelInfo>>();
  readonly #channelOfClient = new Map<string, Channel>();
  /** For each connection, the client id to which its last request wants the reply. */
  readonly #requesters = new Map<Channel, string>();
  readonly #channelGroups: ChannelGroups;
  #timer: Timer | undefined;
  #turn = 0;

  constructor(config: ChannelGroupSettings, clock: Clock, logger: Logger, rights?: Rights) {
    this.#rights = rights;
    this.#clock = clock;
    this.#scanning = new InTurns(clock);
    this.#logger = logger;
    this.#channelGroups = new ChannelGroups('producer', config, logger, (group, channel) =>
      this.#remove(group, channel, 'gone'),
    );
  }

  /** Starts checking for clients without heartbeats. */
  start(): void {
    this.#timer = this.#clock.every(CLIENT_SCAN_INTERVAL_MS, () => this.scanNotActive());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Returns the clients of a group, or undefined if none is connected. */
  find(group: string): ReadonlyMap<Channel, ClientChannelInfo> | undefined {
    return this.#groups.get(group);
  }

  groups(): IterableIterator<[string, ReadonlyMap<Channel, ClientChannelInfo>]> {
    return this.#groups.entries();
  }

  /** Returns the connection of a client id, in any group. */
  findChannel(clientId: string): Channel | undefined {
    const registered = this.#channelOfClient.get(clientId);
    if (registered !== undefined) return registered;
    for (const [channel, id] of this.#requesters) if (id === clientId) return channel;
    return undefined;
  }

  /** Lets replies find a client before its first heartbeat, which the Go client sends only after 30 s. */
  noteRequester(clientId: string, channel: Channel): void {
    if (!channel.isOpen) return;
    if (!this.#requesters.has(channel)) channel.onClose(() => this.#requesters.delete(channel));
    this.#requesters.set(channel, clientId);
  }

  /**
   * Returns an open connection of a group whose user may publish to the topic, a different one each time. Anybody can
   * join any producer group, so the group alone entitles nobody to a message.
   */
  availableChannel(group: string, topic?: string): Channel | undefined {
    const clients = this.producersOf(group, topic);
    return clients.length === 0 ? undefined : clients[this.#turn++ % clients.length]!.channel;
  }

  /** Returns the connected clients of a group that may publish to the topic. */
  producersOf(group: string, topic: string | undefined): ClientChannelInfo[] {
    const clients = [...(this.#groups.get(group)?.values() ?? [])];
    return clients.filter(({ caller, channel }) => channel.isOpen && (this.#rights?.mayPublish(caller, topic) ?? true));
  }

  has(group: string, channel: Channel): boolean {
    return this.#groups.get(group)?.has(channel) ?? false;
  }

  /** Records one group of a heartbeat. */
  register(group: string, client: ClientChannelInfo): void {
    const channels = this.#groups.getOrInsertComputed(group, newMap);
    const known = channels.get(client.channel);
    if (client.caller !== undefined) this.replies.register(client.clientId, client.channel, client.caller);
    if (known !== undefined) {
      known.lastUpdateMs = client.lastUpdateMs;
      known.properties = client.properties;
      known.caller = client.caller;
      return;
    }
    channels.set(client.channel, client);
    this.#channelOfClient.set(client.clientId, client.channel);
    this.#channelGroups.add(client.channel, group);
    this.#logger.info(`producer ${client.clientId} of group ${group} is connected`, {
      address: client.channel.remoteAddress,
    });
  }

  /** Removes a client from a group at its own request. */
  unregister(group: string, channel: Channel): void {
    this.#channelGroups.delete(channel, group);
    this.#remove(group, channel, 'unregistered');
  }

  /** Closes connections without a heartbeat for two minutes, and removes their clients. */
  scanNotActive(): void {
    if (!this.#scanning.isBusy) this.#scanning.run(this.#closeSilent());
  }

  *#closeSilent(): Generator<void, void> {
    const now = this.#clock.monotonic();
    for (const [group, channels] of this.#groups) {
      for (const client of channels.values()) {
        if (now - client.lastUpdateMs > CHANNEL_EXPIRED_TIMEOUT_MS) {
          this.#channelGroups.close(client.channel, `no heartbeat of producer ${client.clientId}, group ${group}`);
        }
        yield;
      }
    }
  }

  #remove(group: string, channel: Channel, how: string): void {
    const client = this.#groups.get(group)?.get(channel);
    if (client === undefined) return;
    removeInner(this.#groups, group, channel);
    // Unlike Gantry, RocketMQ forgets the client id even if it still has another group or connection. Replies to that
    // client then fail.
    if (this.#channelOfClient.get(client.clientId) === channel && !this.#channelGroups.hasAny(channel)) {
      this.#channelOfClient.delete(client.clientId);
    }
    this.#logger.info(`producer ${client.clientId} of group ${group} is ${how}`, { address: channel.remoteAddress });
  }
}
