// Records which groups each client connection belongs to, so that a closed connection leaves all of them. The consumer
// table and the producer table each have their own instance. RocketMQ has this in ConsumerManager#doChannelCloseEvent
// and ProducerManager#doChannelCloseEvent.

import { type Logger, newSet } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';

/** The broker looks this often for clients without a heartbeat. */
export const CLIENT_SCAN_INTERVAL_MS = 10_000;
/** As in RocketMQ, connections with fewer groups are never logged. */
const MIN_LOGGED_GROUPS = 5;

export interface ChannelGroupSettings {
  readonly printChannelGroups: boolean;
  readonly printChannelGroupsMinNum: number;
}

export class ChannelGroups {
  readonly #kind: 'consumer' | 'producer';
  readonly #config: ChannelGroupSettings;
  readonly #logger: Logger;
  readonly #leave: (group: string, channel: Channel) => void;
  readonly #groups = new Map<Channel, Set<string>>();

  /** @param leave called for each group of a connection that has closed */
  constructor(
    kind: 'consumer' | 'producer',
    config: ChannelGroupSettings,
    logger: Logger,
    leave: (group: string, channel: Channel) => void,
  ) {
    this.#kind = kind;
    this.#config = config;
    this.#logger = logger;
    this.#leave = leave;
  }

  add(channel: Channel, group: string): void {
    const isNew = !this.#groups.has(channel);
    this.#groups.getOrInsertComputed(channel, newSet).add(group);
    if (isNew) channel.onClose(() => this.#closed(channel));
  }

  delete(channel: Channel, group: string): void {
    this.#groups.get(channel)?.delete(group);
  }

  of(channel: Channel): Iterable<string> {
    return this.#groups.get(channel) ?? [];
  }

  /** Tells whether the connection still belongs to any group. */
  hasAny(channel: Channel): boolean {
    return (this.#groups.get(channel)?.size ?? 0) > 0;
  }

  /** Closes a connection and removes it from its groups immediately, since its close event may come later. */
  close(channel: Channel, reason: string): void {
    channel.close(reason);
    this.#closed(channel);
  }

  #closed(channel: Channel): void {
    const groups = this.#groups.get(channel);
    if (groups === undefined) return;
    this.#groups.delete(channel);
    this.#logManyGroups(channel, groups);
    for (const group of groups) this.#leave(group, channel);
  }

  /** Helps operators to find clients that use very many groups. */
  #logManyGroups(channel: Channel, groups: ReadonlySet<string>): void {
    const { printChannelGroups, printChannelGroupsMinNum } = this.#config;
    if (!printChannelGroups || groups.size < Math.max(MIN_LOGGED_GROUPS, printChannelGroupsMinNum)) return;
    this.#logger.warn(`a connection of ${groups.size} ${this.#kind} groups is closed: ${[...groups].join(', ')}`, {
      address: channel.remoteAddress,
    });
  }
}
