// Decides who may become the master of a replica set.
//
// The members of the sync state set and the eligible replicas have every acknowledged message, and "in sync" below
// means both. That holds only while a broker keeps running, since a restarted one may be on a restored disk. A
// restarted broker says so in its heartbeats until it has caught up with a master. During that time it can be elected
// only after its log has been compared with the others'. This is unlike RocketMQ, which elects the first member that
// returns.
//
// With `gantryElectionWaitMillis=-1`, one case needs `gantry replicas elect`: all members have restarted, and the
// longest log is on a new replica that has not yet copied the rest of its master's state. `gantry doctor -b HOST:PORT`
// reports that case.

import { isFarSlower } from '../../common/index.ts';
import { electable, yieldAfterMs } from './eligible.ts';
import type { Liveness } from './liveness.ts';
import { lacksMasterLog } from './old-log.ts';
import type { BrokerHeartbeat } from './protocol.ts';
import { eligibleOf, isReplaced, type ReplicaSet } from './replica-set.ts';

export class Candidates {
  readonly #set: ReplicaSet;
  readonly #electable: readonly number[];
  /** The latest heartbeats of the living replicas, the best one first. */
  readonly #alive: BrokerHeartbeat[];
  readonly #inSync: BrokerHeartbeat[];
  /** The lowest offset at which the log of a living replica begins, according to `gantryLacksBefore`. */
  readonly #oldest: number;
  /** The living replicas that lack old messages of the last master. */
  readonly #partial: ReadonlySet<BrokerHeartbeat>;

  constructor(set: ReplicaSet, liveness: Liveness) {
    const isInSync = ({ brokerId }: BrokerHeartbeat): boolean => this.#electable.includes(brokerId);
    this.#set = set;
    this.#electable = electable(set);
    const heard = set.replicas.flatMap(({ id, address }) => {
      const heartbeat = liveness.latest(set.brokerName, id);
      // If the heartbeat comes from another address than the registered one, a clone has taken over this id. The sender
      // may then lack messages that the clone has acknowledged.
      return heartbeat?.brokerAddr === address ? heartbeat : [];
    });
    this.#oldest = Math.min(...heard.map(({ gantryLacksBefore }) => gantryLacksBefore ?? Number.POSITIVE_INFINITY));
    this.#partial = new Set(heard.filter(({ brokerId }) => lacksMasterLog(set, liveness, brokerId)));
    this.#alive = heard.sort(
      (a, b) =>
        b.epoch - a.epoch ||
        b.maxOffset - a.maxOffset ||
        Number(isIncomplete(a)) - Number(isIncomplete(b)) ||
        Number(isInSync(b)) - Number(isInSync(a)) ||
        Number(isUnfit(a)) - Number(isUnfit(b)) ||
        Number(this.#lacksOld(a)) - Number(this.#lacksOld(b)) ||
        Number(isLeaving(a)) - Number(isLeaving(b)) ||
        a.electionPriority - b.electionPriority,
    );
    this.#inSync = this.#alive.filter(isInSync);
  }

  /**
   * Returns a replica that can be elected without losing an acknowledged message or other state, or undefined if none
   * is known yet.
   */
  get clean(): number | undefined {
    return (this.incomplete ?? this.partial) === undefined ? this.#best?.brokerId : undefined;
  }

  /**
   * Returns the replica with the best log, if it is passed over only because it has no snapshot of the primary state
   * yet.
   */
  get incomplete(): number | undefined {
    const best = this.#best;
    return best !== undefined && isIncomplete(best) ? best.brokerId : undefined;
  }

  /**
   * Returns the replica with the best log, if it is passed over only because it lacks old messages of the last master.
   */
  get partial(): number | undefined {
    const best = this.#best;
    return best !== undefined && this.#partial.has(best) ? best.brokerId : undefined;
  }

  /**
   * A replica that has the old messages is preferred to a replica that lacks them, if its log is equally new. That
   * holds even if it has restarted.
   */
  get #best(): BrokerHeartbeat | undefined {
    const newest = this.#newest;
    if (newest === undefined || !this.#partial.has(newest)) return newest;
    const isAsNew = ({ epoch, maxOffset }: BrokerHeartbeat): boolean =>
      (epoch - newest.epoch || maxOffset - newest.maxOffset) >= 0;
    return this.#inSync.find((one) => isAsNew(one) && !this.#partial.has(one) && !isIncomplete(one)) ?? newest;
  }

  get #newest(): BrokerHeartbeat | undefined {
    const current = this.#inSync.filter(isCurrent);
    if (current.length > 0) return this.#firstOf(current);
    if (this.#set.isRelearned) {
      // Nobody knows who was in sync, or how many replicas there are.
      const isEnough = this.#alive.length > 1 && this.#alive.some(({ gantryTrust }) => gantryTrust !== 'waiting');
      return isEnough ? this.#alive[0] : undefined;
    }
    const hasWaited = this.#inSync.some(isWaitOver);
    if (!hasWaited && this.absent.length > 0) return undefined;
    if (!this.#asksAll) {
      // A member can lose its snapshot of the primary state after it has joined the set, and only a master can give it
      // a new snapshot. So once a member that has a snapshot has waited long enough, the other member counts as absent.
      const complete = this.#inSync.filter((one) => !isIncomplete(one));
      return complete.some(isWaitOver) ? complete[0] : this.#inSync[0];
    }
    // A replica without its snapshot has acknowledged nothing. Once the wait is over, it is treated like an absent
    // replica.
    return this.#alive.find((one) => !(hasWaited && isIncomplete(one) && !this.#inSync.includes(one)));
  }

  /**
   * Returns the first of these replicas that has the old messages too, and is not leaving. With allAckInSyncStateSet, a
   * longer log has only messages that nobody has acknowledged or read, so the length of the log matters less.
   */
  #firstOf(current: readonly BrokerHeartbeat[]): BrokerHeartbeat | undefined {
    const isAllAck = current.every(({ gantryMinInSync }) => gantryMinInSync !== undefined);
    const whole = current.filter((one) => isAllAck && !this.#lacksOld(one));
    return whole.find((one) => !isLeaving(one)) ?? whole[0] ?? current[0];
  }

  /** Tells whether another living replica has unexpired messages from before the start of this one's log. */
  #lacksOld({ gantryLacksBefore = 0 }: BrokerHeartbeat): boolean {
    return gantryLacksBefore > this.#oldest;
  }

  /** Returns the living replica with the newest log. */
  get unclean(): number | undefined {
    return this.#alive[0]?.brokerId;
  }

  /** Returns the replicas that an election waits for, if no member of the sync state set has kept running. */
  get absent(): number[] {
    const set = this.#set;
    const needed = this.#asksAll ? set.replicas.map(({ id }) => id) : this.#electable;
    return needed.filter((id) => !isReplaced(set, id) && !this.#alive.some(({ brokerId }) => brokerId === id));
  }

  /**
   * Whether an election compares all replicas. If the sync state set has a single member, only the replicas that left
   * the set can show whether that member has lost older messages.
   */
  get #asksAll(): boolean {
    return this.#electable.length === 1;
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
   * Returns the replica that takes over from a living master whose disk is full, has failed, or hangs. That replica
   * must have every message that the master may have acknowledged. The roles change only if enough replicas have
   * healthy disks to accept sends.
   */
  get relief(): number | undefined {
    const master = this.#alive.find(({ brokerId }) => brokerId === this.#set.masterBrokerId);
    if (master === undefined || !isUnfit(master)) return undefined;
    const { confirmOffset, gantryMinInSync = 1, gantryStalledMs, maxOffset } = master;
    const isBetterOff = (one: BrokerHeartbeat): boolean =>
      !isUnfit(one) && (gantryStalledMs === undefined || isFarSlower(gantryStalledMs, one.gantryDiskMs ?? 0));
    if (this.#alive.filter(isBetterOff).length < gantryMinInSync) return undefined;
    // While syncs hang, the log still grows by messages that are never acknowledged.
    const needed = gantryStalledMs === undefined ? maxOffset : confirmOffset;
    const hasAll = (one: BrokerHeartbeat): boolean => one.maxOffset >= needed && !this.#partial.has(one);
    const fit = this.#inSync.filter((one) => isCurrent(one) && isBetterOff(one) && hasAll(one));
    return (fit.find((one) => !isLeaving(one)) ?? fit[0])?.brokerId;
  }

  /**
   * A master may be alive, and yet have too few slaves to accept sends. This returns the replica that should replace
   * it, which must be reachable for enough of the slaves that are cut off from the master. A replica that has already
   * given up the role in this way is tried last.
   */
  get successor(): number | undefined {
    const set = this.#set;
    const master = this.#alive.find(({ brokerId }) => brokerId === set.masterBrokerId);
    if (master?.gantryMasterEpoch !== set.masterEpoch || (master.gantryShortMs ?? 0) < yieldAfterMs(set)) {
      return undefined;
    }
    const cutOff = this.#alive.filter((one) => one !== master && one.gantryReaches !== undefined && !isUnfit(one));
    const hasFollowers = ({ brokerId, gantryMinInSync = 1 }: BrokerHeartbeat): boolean =>
      1 + cutOff.filter(({ gantryReaches }) => gantryReaches!.includes(brokerId)).length >= gantryMinInSync;
    const eligible = eligibleOf(set).flatMap((id) => cutOff.filter(({ brokerId }) => brokerId === id));
    return this.#firstOf(eligible.filter((one) => isCurrent(one) && hasFollowers(one) && !this.#partial.has(one)))
      ?.brokerId;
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

function isLeaving({ gantryLeaving }: BrokerHeartbeat): boolean {
  return gantryLeaving === true;
}
