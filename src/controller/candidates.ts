// Decides who may become the master of a replica set.
//
// The sync state set names the brokers that have every acknowledged message. That holds only while a broker keeps
// running, since a restarted one may be on a restored disk. A restarted broker says so in its heartbeats until it has
// caught up with a master. During that time it can be elected only after its log has been compared with the others'.
// This is unlike RocketMQ, which elects the first member that returns.

import type { Liveness } from './liveness.ts';
import type { BrokerHeartbeat } from './protocol.ts';
import { isReplaced, type ReplicaSet } from './replica-set.ts';

export class Candidates {
  readonly #set: ReplicaSet;
  /** The latest heartbeats of the living replicas, the best one first. */
  readonly #alive: BrokerHeartbeat[];
  readonly #inSync: BrokerHeartbeat[];

  constructor(set: ReplicaSet, liveness: Liveness) {
    const isInSync = ({ brokerId }: BrokerHeartbeat): boolean => set.syncStateSet.includes(brokerId);
    this.#set = set;
    this.#alive = set.replicas
      .flatMap(({ id }) => liveness.latest(set.brokerName, id) ?? [])
      .sort(
        (a, b) =>
          b.epoch - a.epoch ||
          b.maxOffset - a.maxOffset ||
          Number(isIncomplete(a)) - Number(isIncomplete(b)) ||
          Number(isInSync(b)) - Number(isInSync(a)) ||
          Number(isUnfit(a)) - Number(isUnfit(b)) ||
          a.electionPriority - b.electionPriority,
      );
    this.#inSync = this.#alive.filter(isInSync);
  }

  /**
   * Returns a replica that can be elected without losing an acknowledged message or other state, or undefined if none
   * is known yet.
   */
  get clean(): number | undefined {
    return this.incomplete === undefined ? this.#best?.brokerId : undefined;
  }

  /** Returns the replica that would be elected for its log, if it lacks its snapshot. */
  get incomplete(): number | undefined {
    const best = this.#best;
    return best !== undefined && isIncomplete(best) ? best.brokerId : undefined;
  }

  get #best(): BrokerHeartbeat | undefined {
    const current = this.#inSync.find(isCurrent);
    if (current !== undefined) return current;
    if (this.#set.isRelearned) {
      // Nobody knows who was in sync, or how many replicas there are.
      const isEnough = this.#alive.length > 1 && this.#alive.some(({ gantryTrust }) => gantryTrust !== 'waiting');
      return isEnough ? this.#alive[0] : undefined;
    }
    const hasWaited = this.#inSync.some(isWaitOver);
    if (!hasWaited && this.absent.length > 0) return undefined;
    if (!this.#asksAll) {
      // A member can come to lack its snapshot after it has joined the set, and only a master can give it one. So it
      // counts as absent once a complete member has waited.
      const complete = this.#inSync.filter((one) => !isIncomplete(one));
      return complete.some(isWaitOver) ? complete[0] : this.#inSync[0];
    }
    // A replica without its snapshot has acknowledged nothing. Once the wait is over, it counts no more than an absent one.
    return this.#alive.find((one) => !(hasWaited && isIncomplete(one) && !this.#inSync.includes(one)));
  }

  /** Returns the living replica with the newest log. */
  get unclean(): number | undefined {
    return this.#alive[0]?.brokerId;
  }

  /** Returns the replicas that an election waits for, if no member of the sync state set has kept running. */
  get absent(): number[] {
    const set = this.#set;
    const needed = this.#asksAll ? set.replicas.map(({ id }) => id) : set.syncStateSet;
    return needed.filter((id) => !isReplaced(set, id) && !this.#alive.some(({ brokerId }) => brokerId === id));
  }

  /**
   * Whether an election compares all replicas. If the sync state set has a single member, only the replicas that left
   * the set can show whether that member has lost older messages.
   */
  get #asksAll(): boolean {
    return this.#set.syncStateSet.length === 1;
  }

  /**
   * Tells whether an operator may make this replica the master. While the group has no master, a replica that has
   * restarted is allowed too, which ends the wait for absent replicas.
   */
  allows(id: number, hasMaster: boolean): boolean {
    const pool = this.#set.isRelearned ? this.#alive : this.#inSync;
    return pool.some((heartbeat) => heartbeat.brokerId === id && (isCurrent(heartbeat) || !hasMaster));
  }

  /**
   * Returns the replica that takes over from a living master whose disk is full or has failed. It must have the
   * master's whole log.
   */
  get relief(): number | undefined {
    const master = this.#alive.find(({ brokerId }) => brokerId === this.#set.masterBrokerId);
    if (master === undefined || !isUnfit(master)) return undefined;
    return this.#inSync.find((one) => isCurrent(one) && !isUnfit(one) && one.maxOffset >= master.maxOffset)?.brokerId;
  }
}

/** A Java broker doesn't say whether its log is up to date, so it counts as up to date. */
function isCurrent({ gantryTrust = 'current', gantryIncomplete }: BrokerHeartbeat): boolean {
  return gantryTrust === 'current' && gantryIncomplete !== true;
}

function isWaitOver({ gantryTrust }: BrokerHeartbeat): boolean {
  return gantryTrust === 'waited';
}

function isIncomplete({ gantryIncomplete }: BrokerHeartbeat): boolean {
  return gantryIncomplete === true;
}

function isUnfit({ gantryUnfit }: BrokerHeartbeat): boolean {
  return gantryUnfit === true;
}
