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

import {
  BackOff,
  type BaseDependencies,
  errorText,
  isFarSlower,
  Latencies,
  RateLimitedWarning,
} from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { Laggards } from './laggards.ts';
import { PASSING_TROUBLE_MS } from './passing-trouble.ts';
import type { SlaveFeed } from './slave-feed.ts';

/**
 * A slave may begin to join the set when it lags by no more than this, in addition to the usual latency of the set's
 * members.
 */
const JOIN_LAG_MS = 250;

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
  /** How long it has needed to reach each goal. */
  readonly latencies = new Latencies();
  acked = 0;
  isConnected = false;
  /** The slave has everything that the master's log had at this time. */
  caughtUpAt = Number.NEGATIVE_INFINITY;
  /** An earlier end of the log that the slave has not reached yet, and when the log ended there. */
  goal = 0;
  goalAt = Number.NEGATIVE_INFINITY;
  /**
   * The slave's latency is measured from this time. That is before `goalAt` if the goal's last byte was written
   * earlier. Otherwise, the second of two close sends would make a slow slave seem fast, since it is acknowledged soon
   * after the first.
   */
  lacksGoalSince = Number.NEGATIVE_INFINITY;
  /** While the slave joins, this is where the log ended when the master began to wait for it. */
  joinsAt: number | undefined;
  /** At this time a proposal that named the slave got no answer. The controller may have accepted that proposal. */
  doubtfulSince: number | undefined;
}

export class SyncState {
  readonly #options: SyncStateOptions;
  readonly #warnings: RateLimitedWarning;
  readonly #replicas = new Map<number, Replica>();
  readonly #laggards: Laggards;
  #set: SyncStateSet = { members: [], epoch: Number.NEGATIVE_INFINITY };
  /** The members in the request that is under way. */
  #proposed: readonly number[] | undefined;
  readonly #backOff = new BackOff();
  #retryAt = Number.NEGATIVE_INFINITY;
  /** When the current run of failed proposals began. */
  #failingSince: number | undefined;
  /** Where the written log ends, and when it was first seen to end there. */
  readonly #end = { offset: 0, sinceMs: 0 };

  constructor(options: SyncStateOptions, set: SyncStateSet) {
    this.#options = options;
    this.#warnings = new RateLimitedWarning(options.clock, options.logger);
    this.#laggards = new Laggards(options.store.config, options.logger);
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
    for (const [id, replica] of this.#replicas) {
      if (this.#isWaitedFor(id, replica)) least = Math.min(least, replica.acked);
    }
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
    const laggards = this.#laggards;
    let steady = 1;
    for (const [id, replica] of this.#replicas) {
      this.#measure(
        replica,
        slaves.find(({ hello }) => hello!.brokerId === id && !hello!.asyncLearner),
        now,
      );
      const lag = now - replica.caughtUpAt;
      laggards.noteLag(id, lag, lag <= JOIN_LAG_MS, now);
      if (replica.latencies.notedAt === now) this.#compare(id, replica, now);
      if (members.includes(id) && !laggards.has(id, now) && lag <= laggards.stallMs) steady++;
    }
    for (const [id, replica] of this.#replicas) {
      const lag = now - replica.caughtUpAt;
      const isLeftOut = steady >= this.#neededMembers && laggards.has(id, now);
      const keepsUp = lag <= store.config.haMaxTimeSlaveNotCatchup && !isLeftOut;
      if (members.includes(id) || !keepsUp) replica.joinsAt = undefined;
      else if (lag <= this.#joinLagMs) replica.joinsAt ??= store.watermarks.wrote;
      const hasAll = replica.joinsAt !== undefined && replica.acked >= replica.joinsAt;
      if (hasAll || (keepsUp && members.includes(id))) wanted.push(id);
      if (!replica.isConnected && !this.#isWaitedFor(id, replica)) this.#replicas.delete(id);
    }
    // After a change of the settings the set may be large enough as it is. Proposing it again makes the controller drop
    // the eligible replicas outside the set.
    const { allAckInSyncStateSet, minInSyncReplicas } = store.config;
    const isEnough = this.hasEligible && (!allAckInSyncStateSet || members.length >= minInSyncReplicas);
    const isSame = !isEnough && wanted.length === members.length && wanted.every((id) => members.includes(id));
    if (isSame) this.#failingSince = undefined;
    if (!isSame && this.#proposed === undefined && now >= this.#retryAt) void this.#propose(wanted);
  }

  /** A lagging slave leaves the set only if this many members remain, which is enough for sends and for a failover. */
  get #neededMembers(): number {
    const { inSyncReplicas, minInSyncReplicas } = this.#options.store.config;
    return Math.max(2, minInSyncReplicas, inSyncReplicas);
  }

  /**
   * If all disks or links are slow, every slave lags by at least twice that latency while messages arrive, so the limit
   * grows with it.
   */
  get #joinLagMs(): number {
    const { config, replication } = this.#options.store;
    let usualMs = replication.disk.slowMs ?? 0;
    for (const id of this.#set.members) {
      usualMs = Math.max(usualMs, this.#replicas.get(id)?.latencies.slowMs(config.gantryDiskStallMillis) ?? 0);
    }
    return JOIN_LAG_MS + 2 * usualMs;
  }

  /** Marks a slave as slow if sends would be far faster without it. A slave that is still catching up is not judged. */
  #compare(id: number, { latencies }: Replica, now: number): void {
    const { config, replication } = this.#options.store;
    const windowMs = config.gantryDiskStallMillis;
    const ms = latencies.slowMs(windowMs);
    if (ms === undefined || !config.allAckInSyncStateSet) return;
    const { members } = this.#set;
    if (!members.includes(id) && !this.#laggards.isSlow(id, now)) return;
    if (config.flushDiskType === 'SYNC_FLUSH' && !isFarSlower(ms, replication.disk.peakMs)) return;
    const faster = members
      .flatMap((member) => this.#replicas.get(member) ?? [])
      .filter(
        (other) => other.isConnected && isFarSlower(ms, Math.max(other.latencies.peakMs(windowMs), now - other.goalAt)),
      );
    if (1 + faster.length >= this.#neededMembers) this.#laggards.noteSlow(id, ms, now);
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
    const hasAdvanced = slave.acked > replica.acked;
    const { committed } = this.#options.store.watermarks;
    const end = this.#end;
    if (committed !== end.offset) end.sinceMs = now;
    end.offset = committed;
    replica.acked = slave.acked;
    if (slave.acked < replica.goal) return;
    if (hasAdvanced && Number.isFinite(replica.goalAt)) replica.latencies.note(now - replica.lacksGoalSince, now);
    replica.caughtUpAt = Math.max(replica.caughtUpAt, slave.acked >= committed ? now : replica.goalAt);
    replica.goal = committed;
    replica.lacksGoalSince = slave.acked < committed && Number.isFinite(replica.goalAt) ? end.sinceMs : now;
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
      else this.#warnings.warn('alter', text);
      this.#retryAt = clock.monotonic() + this.#backOff.failed();
    } else this.#backOff.succeeded();
    this.#proposed = undefined;
    onAnswer();
  }
}
