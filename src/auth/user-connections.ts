// Counts the connections of each user, and keeps them within the user's quota. A connection counts from its first
// signed request. Super users are never counted: servers sign as such, and an administrator must always get in.
//
// A machine that vanishes leaves its connections open for minutes. So a refusal probes the user's connections, and one
// that stays silent gives its place to the next newcomer. A user below its limit is never probed, and loses nothing.

import type { Clock } from '../common/index.ts';
import { quotaRemark } from '../protocol/index.ts';
import { type Channel, RequestCode } from '../remoting/index.ts';

/** This is more than a stock client waits for any answer. */
const PROBE_MS = 5000;

export interface CountedConnection {
  readonly isOpen: boolean;
  /** Asks the peer for any answer. The result tells whether the peer has been silent since. */
  probe?(): () => boolean;
  close(reason: string): void;
  onClose?(listener: () => void): void;
}

export interface ConnectionQuotas {
  /** Returns Infinity if the user has no limit. */
  limitOf(username: string): number;
  refused?(username: string): void;
}

export class UserConnections {
  quotas: ConnectionQuotas = { limitOf: () => Number.POSITIVE_INFINITY };
  /** The oldest connection comes first. */
  readonly #users = new Map<string, { readonly all: Set<CountedConnection>; pruneAt: number }>();
  readonly #probes = new WeakMap<CountedConnection, { readonly atMs: number; readonly isSilent: () => boolean }>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a connection, or returns why the user may not have it. */
  refusal(username: string, connection: CountedConnection): string | undefined {
    const user = this.#users.get(username) ?? { all: new Set(), pruneAt: 0 };
    const { all } = user;
    if (all.has(connection)) return undefined;
    const limit = this.quotas.limitOf(username);
    if (all.size >= Math.min(limit, user.pruneAt)) user.pruneAt = 2 * prune(all);
    if (all.size >= limit) this.#closeOneDead(all);
    if (all.size >= limit) {
      this.quotas.refused?.(username);
      return remarkOf(username, limit);
    }
    this.#users.set(username, user);
    all.add(connection);
    connection.onClose?.(() => {
      if (all.delete(connection) && all.size === 0) this.#users.delete(username);
    });
    return undefined;
  }

  /** Closes the newest connections of the users whose limit has been lowered. */
  closeSurplus(): void {
    for (const [username, { all }] of this.#users) {
      const limit = this.quotas.limitOf(username);
      if (all.size <= limit || prune(all) <= limit) continue;
      for (const connection of [...all].slice(limit)) {
        all.delete(connection);
        connection.close(remarkOf(username, limit));
      }
    }
  }

  #closeOneDead(all: Set<CountedConnection>): void {
    const nowMs = this.#clock.monotonic();
    for (const connection of all) {
      const probe = this.#probes.get(connection);
      if (probe !== undefined && nowMs - probe.atMs < PROBE_MS) continue;
      if (probe?.isSilent()) {
        all.delete(connection);
        connection.close('it answers no probe, and its user needs another connection');
        return;
      }
      if (connection.probe !== undefined) this.#probes.set(connection, { atMs: nowMs, isSilent: connection.probe() });
    }
  }
}

export function countedChannel(channel: Channel): CountedConnection {
  return {
    get isOpen() {
      return channel.isOpen;
    },
    close: (reason) => channel.close(reason),
    onClose: (listener) => channel.onClose(listener),
    probe() {
      const before = channel.traffic?.bytesIn;
      // The protocol has no ping. Clients answer this request, with an error since they have no such group.
      const fields = { consumerGroup: 'gantry-probe', clientId: 'gantry-probe', jstackEnable: false };
      channel.request(RequestCode.GET_CONSUMER_RUNNING_INFO, fields, null, PROBE_MS, () => {});
      // On a slow link the probe may wait behind other output. The server itself closes a peer that takes none.
      return () => before !== undefined && channel.traffic?.bytesIn === before && channel.unsentBytes === 0;
    },
  };
}

/** Forgets closed connections, since not all of them report their end. Returns how many are left. */
function prune(all: Set<CountedConnection>): number {
  for (const connection of all) if (!connection.isOpen) all.delete(connection);
  return all.size;
}

function remarkOf(username: string, connections: number): string {
  return quotaRemark(`User:${username} (${connections} ${connections === 1 ? 'connection' : 'connections'})`);
}
