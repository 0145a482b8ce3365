// Decides which process owns the id of a replica, when a store has been cloned. A broker that restarts or moves differs
// from a clone only in that its earlier process is gone. So an id belongs to the process whose heartbeats arrive, and
// passes to another only after those have ended.
//
// The controller identifies a replica by its id and not by its address, so replicas may swap addresses, as Kubernetes
// pods do. A broker whose store was emptied gets a new id. If that broker asks for its new id from the last known
// address of exactly one replica, the controller assumes that it replaces that replica. The controller then stops
// waiting for the old id, and removes the old id unless it registers again. In any other case, remove the old id with
// `gantry replicas delete`.

import { type Clock, setNewest } from '../../common/index.ts';
import type { BrokerHeartbeat, IdRequest, Rival } from './protocol.ts';

/** A refused broker asks again within 5 s. One that has been quiet for this long has stopped. */
const RIVAL_MS = 12_000;
const MAX_RIVALS = 1000;

/**
 * Tells whether `idRequest` comes from another process than `holder`, the living broker with that id, and loses to it.
 * `registered` is the address that the controller has on record for the id.
 */
export function losesTo(holder: BrokerHeartbeat, idRequest: Omit<IdRequest, 'brokerId'>, registered?: string): boolean {
  if (holder.brokerAddr !== idRequest.brokerAddress) return idRequest.brokerAddress !== registered;
  // A Java broker has no run id, so at the same address it counts as restarted.
  return (
    ![holder.gantryRunId, idRequest.gantryRunId].includes(undefined) && holder.gantryRunId !== idRequest.gantryRunId
  );
}

/** Remembers the refused brokers, for `gantry doctor`. */
export class Rivals {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #refused = new Map<string, { brokerName: string; rival: Rival; at: number }>();

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  add(brokerName: string, idRequest: IdRequest, owner: string): void {
    const rival = { brokerId: idRequest.brokerId, address: idRequest.brokerAddress, from: idRequest.from, owner };
    setNewest(
      this.#refused,
      keyOf(brokerName, idRequest),
      { brokerName, rival, at: this.#clock.monotonic() },
      MAX_RIVALS,
    );
  }

  delete(brokerName: string, idRequest: IdRequest): void {
    this.#refused.delete(keyOf(brokerName, idRequest));
  }

  of(brokerName: string): Rival[] {
    const since = this.#clock.monotonic() - RIVAL_MS;
    return [...this.#refused.values()].flatMap((one) =>
      one.brokerName === brokerName && one.at > since ? one.rival : [],
    );
  }
}

function keyOf(brokerName: string, { brokerAddress, brokerId }: IdRequest): string {
  return `${brokerId} ${brokerAddress} ${brokerName}`;
}
