// Remembers the brokers that have left. They disappear from the routes immediately, so without this list `gantry
// doctor` could not tell a cluster that has lost a whole broker group from one that never had it.

import { setNewest } from '../../common/index.ts';

export interface LostBroker {
  readonly cluster: string;
  readonly brokerName: string;
  readonly address: string;
  readonly wasSlave?: true | undefined;
}

const MAX_LOST_BROKERS = 1000;
const KEEP_MS = 24 * 3_600_000;

export class LostBrokers {
  /** The lost brokers by their addresses, the oldest first. */
  readonly #lost = new Map<string, { broker: LostBroker; at: number }>();

  add(broker: LostBroker, now: number): void {
    setNewest(this.#lost, broker.address, { broker, at: now }, MAX_LOST_BROKERS);
  }

  /**
   * Notes the registration of a broker that was not registered before. If its address is new, it counts as the
   * replacement of a lost broker of the same name. Returns whether it has taken a broker off the list.
   */
  arrived(brokerName: string, address: string): boolean {
    if (this.#lost.delete(address)) return true;
    const moved = [...this.#lost.values()].find(({ broker }) => broker.brokerName === brokerName);
    return moved !== undefined && this.#lost.delete(moved.broker.address);
  }

  list(now: number): Array<LostBroker & { agoMs: number }> {
    const all = [...this.#lost.values()].map(({ broker, at }) => ({ ...broker, agoMs: Math.round(now - at) }));
    return all.filter(({ agoMs }) => agoMs < KEEP_MS);
  }
}
