// Knows which brokers are alive, by their heartbeats. Every controller keeps this for itself, in memory.
//
// The silence that the servers observe is longer than the drop-out that causes it. The silence begins with the last
// heartbeat before the drop-out, and lasts until TCP next retransmits, which it does only after 0.2, 0.6, 1.4, 3, 6.2
// and 12.6 s.

import { type Clock, newMap } from '../../common/index.ts';
import { losesTo } from './id-ownership.ts';
import type { BrokerHeartbeat } from './protocol.ts';

/**
 * The timeout for a heartbeat that doesn't specify one. It is also how long a controller waits for a broker's first
 * heartbeat.
 */
export const HEARTBEAT_TIMEOUT_MS = 10_000;
/**
 * A controller that has known no leader for this long may itself have been isolated. Brokers then get time to
 * reconnect.
 */
const CUT_OFF_MS = 6000;
const RECONNECT_MS = 3000;

interface Heard {
  heartbeat: BrokerHeartbeat;
  readonly connection: number;
  isDisconnected: boolean;
  /** The broker has been alive without a break since this time. */
  readonly since: number;
  aliveUntil: number;
}

/** A broker whose connection has closed, and whose process may have ended. */
export interface Suspect {
  readonly address: string;
  /** Returns false once the broker has sent another heartbeat, or counts as dead anyway. */
  isOpen(): boolean;
  /** Makes it count as dead before its time-out. */
  exited(): void;
}

export class Liveness {
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** The keys are broker name and id. No inner map is ever empty. */
  readonly #heard = new Map<string, Map<number, Heard>>();
  /** Brokers that an operator has removed while they ran. Their heartbeats must not bring them back. */
  readonly #dismissed = new Set<string>();
  #patientUntil: number;
  #leaderlessSince: number | undefined;
  #doubtsUntil = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
    this.#patientUntil = clock.monotonic() + HEARTBEAT_TIMEOUT_MS;
  }

  /**
   * Returns true if the broker was not known to be alive before. `registered` is the address on record for its id. A
   * second process with the id of a living broker is ignored.
   */
  heartbeat(heartbeat: BrokerHeartbeat, connection: number, registered?: string): boolean {
    const { brokerAddr: brokerAddress, brokerName, brokerId, gantryRunId, heartbeatTimeoutMills } = heartbeat;
    const holder = this.holder(brokerName, brokerId, brokerAddress);
    if (holder !== undefined && losesTo(holder, { brokerAddress, gantryRunId }, registered)) return false;
    if (this.#dismissed.has(keyOf(brokerName, brokerId))) return false;
    const group = this.#heard.getOrInsertComputed(brokerName, newMap);
    const now = this.#clock.monotonic();
    if (isOutdated(heartbeat, group.get(brokerId)?.heartbeat)) return false;
    const wasAlive = this.isAlive(brokerName, brokerId);
    const since = wasAlive ? group.get(brokerId)!.since : now;
    group.set(brokerId, {
      heartbeat,
      connection,
      isDisconnected: false,
      since,
      aliveUntil: now + heartbeatTimeoutMills,
    });
    return !wasAlive;
  }

  /** The broker has started again, so its last heartbeat describes a log that it may no longer have. */
  restarted(brokerName: string, id: number): void {
    const heard = this.#heard.get(brokerName)?.get(id);
    if (heard !== undefined) heard.aliveUntil = Number.NEGATIVE_INFINITY;
    this.#dismissed.delete(keyOf(brokerName, id));
  }

  /**
   * A master has taken this broker into its sync state set. So the broker has caught up, although only its next
   * heartbeat will say so.
   */
  caughtUp(brokerName: string, id: number): void {
    const heard = this.#heard.get(brokerName)?.get(id);
    if (heard !== undefined) heard.heartbeat = { ...heard.heartbeat, gantryTrust: 'current', gantryIncomplete: false };
  }

  /** Ignores a living broker until it starts again. */
  dismiss(brokerName: string, id: number): void {
    if (!this.isAlive(brokerName, id)) return;
    this.restarted(brokerName, id);
    this.#dismissed.add(keyOf(brokerName, id));
  }

  get names(): Iterable<string> {
    return this.#heard.keys();
  }

  /**
   * Returns the latest heartbeat of each living broker of this name, and for how many ms the broker has been alive
   * without a break.
   */
  alive(brokerName: string): Array<{ heartbeat: BrokerHeartbeat; forMs: number }> {
    const now = this.#clock.monotonic();
    return [...(this.#heard.get(brokerName)?.values() ?? [])]
      .filter(({ aliveUntil }) => aliveUntil >= now)
      .map(({ heartbeat, since }) => ({ heartbeat, forMs: now - since }));
  }

  /** Returns the brokers whose latest heartbeat came over a connection that has closed. They stay alive for now. */
  disconnected(connection: number): Suspect[] {
    const affected = [...this.#all()].filter((heard) => heard.connection === connection);
    for (const heard of affected) heard.isDisconnected = true;
    return affected.map((heard) => ({
      address: heard.heartbeat.brokerAddr,
      isOpen: () => this.latest(heard.heartbeat.brokerName, heard.heartbeat.brokerId) === heard.heartbeat,
      exited: () => {
        heard.aliveUntil = Number.NEGATIVE_INFINITY;
      },
    }));
  }

  /**
   * Returns the latest heartbeat of the broker that keeps an id although a process at `address` asks for it. A broker
   * that has disconnected from that same address does not keep the id: it has restarted before its exit could be
   * confirmed.
   */
  holder(brokerName: string, id: number, address: string): BrokerHeartbeat | undefined {
    const heard = this.#heard.get(brokerName)?.get(id);
    return heard?.isDisconnected && heard.heartbeat.brokerAddr === address ? undefined : this.latest(brokerName, id);
  }

  /** Notes a pause of this process. The time in which it did not run does not count against any broker. */
  paused(ms: number): void {
    const pausedAt = this.#clock.monotonic() - ms;
    if (this.#patientUntil > pausedAt) this.#patientUntil += ms;
    for (const heard of this.#all()) if (heard.aliveUntil > pausedAt) heard.aliveUntil += ms;
  }

  /** Is called at each tick. After a long time without a leader, silence says nothing about a broker. */
  noteLeader(isKnown: boolean): void {
    const now = this.#clock.monotonic();
    this.#leaderlessSince = isKnown ? undefined : (this.#leaderlessSince ?? now);
    if (now - (this.#leaderlessSince ?? now) >= CUT_OFF_MS) this.#doubtsUntil = now + RECONNECT_MS;
  }

  forgetDead(): void {
    const now = this.#clock.monotonic();
    if (now < this.#patientUntil) return;
    for (const [brokerName, group] of this.#heard) {
      for (const [id, heard] of group) if (heard.aliveUntil < now) group.delete(id);
      if (group.size === 0) this.#heard.delete(brokerName);
    }
  }

  /** Returns the latest heartbeat of a broker that is alive. */
  latest(brokerName: string, id: number): BrokerHeartbeat | undefined {
    const heard = this.#heard.get(brokerName)?.get(id);
    return heard !== undefined && heard.aliveUntil >= this.#clock.monotonic() ? heard.heartbeat : undefined;
  }

  isAlive(brokerName: string, id: number): boolean {
    return this.latest(brokerName, id) !== undefined;
  }

  /** Shortly after the controller's start, a broker that has not been heard yet is neither alive nor dead. */
  isDead(brokerName: string, id: number): boolean {
    if (this.#clock.monotonic() < this.#doubtsUntil) return false;
    return (this.#heard.get(brokerName)?.get(id)?.aliveUntil ?? this.#patientUntil) < this.#clock.monotonic();
  }

  *#all(): Iterable<Heard> {
    for (const group of this.#heard.values()) yield* group.values();
  }
}

function isOutdated({ gantryRunId, gantrySequence }: BrokerHeartbeat, known: BrokerHeartbeat | undefined): boolean {
  if (gantrySequence === undefined || known?.gantryRunId !== gantryRunId) return false;
  return gantrySequence <= (known?.gantrySequence ?? 0);
}

function keyOf(brokerName: string, id: number): string {
  return `${id}:${brokerName}`;
}
