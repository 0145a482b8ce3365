// Which brokers are alive, by their heartbeats. Every controller keeps this for itself, in memory.

import type { Clock } from '../common/index.ts';
import type { BrokerHeartbeat } from './protocol.ts';

/** For a heartbeat that names no timeout. It is also how long a controller waits for a broker's first heartbeat. */
export const HEARTBEAT_TIMEOUT_MS = 10_000;

interface Heard {
  readonly heartbeat: BrokerHeartbeat;
  readonly connection: number;
  aliveUntil: number;
}

export class Liveness {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #heard = new Map<string, Heard>();
  #patientUntil: number;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
    this.#patientUntil = clock.monotonic() + HEARTBEAT_TIMEOUT_MS;
  }

  /** Returns true if the broker was not known to be alive before. */
  heartbeat(heartbeat: BrokerHeartbeat, connection: number): boolean {
    const { brokerName, brokerId, heartbeatTimeoutMills } = heartbeat;
    const wasAlive = this.isAlive(brokerName, brokerId);
    const aliveUntil = this.#clock.monotonic() + heartbeatTimeoutMills;
    this.#heard.set(keyOf(brokerName, brokerId), { heartbeat, connection, aliveUntil });
    return !wasAlive;
  }

  /** A broker is dead as soon as the connection of its latest heartbeat closes. */
  disconnected(connection: number): void {
    for (const heard of this.#heard.values()) {
      if (heard.connection === connection) heard.aliveUntil = Number.NEGATIVE_INFINITY;
    }
  }

  /** Time in which this process did not run does not count against any broker. */
  paused(ms: number): void {
    const pausedAt = this.#clock.monotonic() - ms;
    if (this.#patientUntil > pausedAt) this.#patientUntil += ms;
    for (const heard of this.#heard.values()) if (heard.aliveUntil > pausedAt) heard.aliveUntil += ms;
  }

  forgetDead(): void {
    const now = this.#clock.monotonic();
    if (now < this.#patientUntil) return;
    for (const [key, heard] of this.#heard) if (heard.aliveUntil < now) this.#heard.delete(key);
  }

  /** The latest heartbeat of a broker that is alive. */
  latest(brokerName: string, id: number): BrokerHeartbeat | undefined {
    const heard = this.#heard.get(keyOf(brokerName, id));
    return heard !== undefined && heard.aliveUntil >= this.#clock.monotonic() ? heard.heartbeat : undefined;
  }

  isAlive(brokerName: string, id: number): boolean {
    return this.latest(brokerName, id) !== undefined;
  }

  /** Shortly after the controller's start, a broker that has not been heard yet is neither alive nor dead. */
  isDead(brokerName: string, id: number): boolean {
    return (this.#heard.get(keyOf(brokerName, id))?.aliveUntil ?? this.#patientUntil) < this.#clock.monotonic();
  }
}

function keyOf(brokerName: string, id: number): string {
  return `${id}:${brokerName}`;
}
