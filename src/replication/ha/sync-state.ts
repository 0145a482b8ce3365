// A master's view of the sync state set: the brokers that have every acknowledged message, and so may be elected.
// The controller keeps the set, and the master asks it for changes.
//
// The invariant is that the master waits for every slave that the controller may have in the set.
//
//   joining   keeps up ─► is waited for ─► has all that was written before ─► is proposed ─► is a member
//   leaving   is gone or slow ─► a set without it is proposed ─► the controller agrees ─► is not waited for
//
// This is unlike RocketMQ, which stops waiting for a slave as soon as its connection ends, while the controller may
// still elect it.
//
// Slaves that leave a set which falls below minInSyncReplicas stay eligible (controller/eligible.ts). While the
// controller names any, the master acknowledges and confirms nothing.

import { BackOff, type BaseDependencies, errorText, SeldomWarning } from '../../common/index.ts';
import type { MessageStore } from '../../store/index.ts';
import { PASSING_TROUBLE_MS } from './passing-trouble.ts';
import type { SlaveFeed } from './slave-feed.ts';

/** A slave may begin to join the set when it lags by no more than this time. */
const JOIN_LAG_MS = 250;

/** A slave that has stalled this often, each time soon after the last, is left out of a set that can spare it. */
const MAX_STALLS = 3;
/** Stalls are forgotten after this many times haMaxTimeSlaveNotCatchup without one. A stall lasts half of that setting. */
const STALL_MEMORY = 5;

export interface SyncStateSet {
  /** The broker ids, the master's included. */
  readonly members: readonly number[];
  /** The epoch grows with each change. */
  readonly epoch: number;
  /** The controller may elect these brokers too. */
  readonly eligible?: readonly number[];
}

/**
 * Asks the controller for a change. Resolves with the new set, or with undefined if the controller refused. Rejects if
 * there is no answer.
 */
export type AlterSyncStateSet = (
  masterEpoch: number,
  members: number[],
  setEpoch: number,
) => Promise<SyncStateSet | undefined>;

export interface SyncStateOptions extends BaseDependencies {
  store: MessageStore;
  alterSyncStateSet: AlterSyncStateSet;
  masterEpoch: number;
  brokerId: number;
  /** Called when the controller has answered, or failed to. */
  onAnswer: () => void;
}

class Replica {
  acked = 0;
  isConnected = false;
  /** The slave has everything that the master's log had at this time. */
  caughtUpAt = Number.NEGATIVE_INFINITY;
  /** An earlier end of the log that the slave has not reached yet, and when the log ended there. */
  goal = 0;
  goalAt = Number.NEGATIVE_INFINITY;
  /** While the slave joins, this is where the log ended when the master began to wait for it. */
  joinsAt: number | undefined;
  /** At this time a proposal that named the slave got no answer. The controller may have accepted that proposal. */
  doubtfulSince: number | undefined;
}

export class SyncState {
  readonly #options: SyncStateOptions;
  readonly #seldom: SeldomWarning;
  readonly #replicas = new Map<number, Replica>();
  /** The recent stalls of each slave. They outlive its connections. */
  readonly #stalls = new Map<number, { count: number; atMs: number; isOver: boolean }>();
  #set: SyncStateSet = { members: [], epoch: Number.NEGATIVE_INFINITY };
  /** The members in the request that is under way. */
  #proposed: readonly number[] | undefined;
  readonly #backOff = new BackOff();
  #retryAt = Number.NEGATIVE_INFINITY;
  /** When the current run of failed proposals began. */
  #failingSince: number | undefined;

  constructor(options: SyncStateOptions, set: SyncStateSet) {
    this.#options = options;
    this.#seldom = new SeldomWarning(options.clock, options.logger);
    this.adopt(set);
  }

  get set(): SyncStateSet {
    return this.#set;
  }

  get hasEligible(): boolean {
    return (this.#set.eligible?.length ?? 0) > 0;
  }

  /** All slaves that are waited for have the log up to here; Infinity if there are none. */
  get acked(): number {
    let least = Number.POSITIVE_INFINITY;
    for (const [id, replica] of this.#replicas)
      if (this.#isWaitedFor(id, replica)) least = Math.min(least, replica.acked);
    return least;
  }

  #isWaitedFor(id: number, { joinsAt, doubtfulSince }: Replica): boolean {
    const mayBeMember = this.#proposed?.includes(id) === true || doubtfulSince !== undefined;
    return this.#set.members.includes(id) || mayBeMember || joinsAt !== undefined;
  }

  /** Adopts the controller's version of the set. */
  adopt(set: SyncStateSet): void {
    const { clock, store, logger, brokerId } = this.#options;
    if (set.epoch < this.#set.epoch) return;
    const isNewer = set.epoch > this.#set.epoch;
    const now = clock.monotonic();
    for (const replica of this.#replicas.values()) {
      // The controller refuses proposals for an older set. A proposal that has not arrived there within
      // haMaxTimeSlaveNotCatchup counts as lost.
      const isLost = now - (replica.doubtfulSince ?? now) > store.config.haMaxTimeSlaveNotCatchup;
      if (isNewer || isLost) replica.doubtfulSince = undefined;
    }
    if (!isNewer) return;
    this.#set = set;
    this.#failingSince = undefined;
    logger.info(`the sync state set is now [${set.members.join(', ')}], epoch ${set.epoch}`);
    // A member that is not connected yet gets some time.
    for (const id of set.members) if (id !== brokerId && !this.#replicas.has(id)) this.#add(id).caughtUpAt = now;
  }

  /** Records the progress of the slaves, and proposes a change if one is due. */
  update(slaves: readonly SlaveFeed[]): void {
    const { clock, store, brokerId } = this.#options;
    const now = clock.monotonic();
    for (const { hello } of slaves) {
      if (hello!.brokerId !== brokerId && !this.#replicas.has(hello!.brokerId)) this.#add(hello!.brokerId);
    }
    const { members } = this.#set;
    const wanted = [brokerId];
    // The steady members that are left must suffice for sends, and for a failover.
    let steady = 1;
    for (const [id, replica] of this.#replicas) {
      this.#measure(
        replica,
        slaves.find(({ hello }) => hello!.brokerId === id && !hello!.asyncLearner),
        now,
      );
      const isUnsteady = this.#noteStall(id, now - replica.caughtUpAt, now);
      if (members.includes(id) && !isUnsteady && now - replica.caughtUpAt <= this.#stallMs) steady++;
    }
    const canSpare = steady >= Math.max(2, store.config.minInSyncReplicas, store.config.inSyncReplicas);
    for (const [id, replica] of this.#replicas) {
      const lag = now - replica.caughtUpAt;
      const isLeftOut = canSpare && (this.#stalls.get(id)?.count ?? 0) >= MAX_STALLS;
      const keepsUp = lag <= store.config.haMaxTimeSlaveNotCatchup && !isLeftOut;
      if (members.includes(id) || !keepsUp) replica.joinsAt = undefined;
      else if (lag <= JOIN_LAG_MS) replica.joinsAt ??= store.watermarks.wrote;
      const hasAll = replica.joinsAt !== undefined && replica.acked >= replica.joinsAt;
      if (hasAll || (keepsUp && members.includes(id))) wanted.push(id);
      if (!replica.isConnected && !this.#isWaitedFor(id, replica)) this.#replicas.delete(id);
    }
    // After a change of the settings the set may be large enough as it is. Proposing it again ends the eligibility.
    const { allAckInSyncStateSet, minInSyncReplicas } = store.config;
    const isEnough = this.hasEligible && (!allAckInSyncStateSet || members.length >= minInSyncReplicas);
    const isSame = !isEnough && wanted.length === members.length && wanted.every((id) => members.includes(id));
    if (isSame) this.#failingSince = undefined;
    if (!isSame && this.#proposed === undefined && now >= this.#retryAt) void this.#propose(wanted);
  }

  get #stallMs(): number {
    return this.#options.store.config.haMaxTimeSlaveNotCatchup / 2;
  }

  /**
   * Counts the times that a connected slave has fallen behind, and returns whether they are too many. A slave on a link
   * that keeps failing would otherwise rejoin each time, and hold up all sends again.
   */
  #noteStall(id: number, lagMs: number, now: number): boolean {
    const { logger, store } = this.#options;
    const memoryMs = STALL_MEMORY * store.config.haMaxTimeSlaveNotCatchup;
    let stalls = this.#stalls.get(id);
    if (lagMs > this.#stallMs && Number.isFinite(lagMs)) {
      const count = (stalls?.count ?? 0) + Number(stalls?.isOver !== false);
      if (count === MAX_STALLS && stalls?.isOver)
        logger.warn(
          `the slave ${id} keeps stalling; unless it is needed, it stays out of the sync state set until it has kept up for ${memoryMs} ms`,
        );
      stalls = { count, atMs: now, isOver: false };
      this.#stalls.set(id, stalls);
    } else if (stalls !== undefined) {
      stalls.isOver ||= lagMs <= JOIN_LAG_MS;
      if (now - stalls.atMs > memoryMs) this.#stalls.delete(id);
    }
    return (this.#stalls.get(id)?.count ?? 0) >= MAX_STALLS;
  }

  #add(id: number): Replica {
    const replica = new Replica();
    this.#replicas.set(id, replica);
    return replica;
  }

  #measure(replica: Replica, slave: SlaveFeed | undefined, now: number): void {
    if (slave === undefined && replica.isConnected) replica.caughtUpAt = Number.NEGATIVE_INFINITY;
    replica.isConnected = slave !== undefined;
    if (slave === undefined) return;
    replica.acked = slave.acked;
    if (slave.acked < replica.goal) return;
    const { committed } = this.#options.store.watermarks;
    replica.caughtUpAt = Math.max(replica.caughtUpAt, slave.acked >= committed ? now : replica.goalAt);
    replica.goal = committed;
    replica.goalAt = now;
  }

  async #propose(members: number[]): Promise<void> {
    const { clock, logger, alterSyncStateSet, masterEpoch, onAnswer } = this.#options;
    const askedAt = clock.monotonic();
    const { epoch } = this.#set;
    let failure = 'the controller refused';
    this.#proposed = members;
    try {
      const agreed = await alterSyncStateSet(masterEpoch, members, epoch);
      if (agreed !== undefined) this.adopt(agreed);
    } catch (error) {
      failure = errorText(error);
      for (const [id, replica] of this.#replicas) {
        if (members.includes(id) && this.#set.epoch === epoch) replica.doubtfulSince = clock.monotonic();
      }
    }
    if (this.#set.epoch === epoch) {
      const text = `the sync state set cannot become [${members.join(', ')}] (${failure}); tried again`;
      this.#failingSince ??= askedAt;
      if (clock.monotonic() - this.#failingSince < PASSING_TROUBLE_MS) logger.debug(text);
      else this.#seldom.warn('alter', text);
      this.#retryAt = clock.monotonic() + this.#backOff.failed();
    } else this.#backOff.succeeded();
    this.#proposed = undefined;
    onAnswer();
  }
}
