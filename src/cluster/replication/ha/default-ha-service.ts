// Replicates without elections: `brokerRole` says who is the master.
//
// Here no master sends its confirm offset, so a slave must assume that every byte of its log was acknowledged to a
// producer. Still, a master can lose the unsynced end of its log in a power failure, or be a former slave that lagged,
// and the group must still carry on. So a master remembers the offsets at which it resumed writing after such a loss.
// These offsets are called forks. A slave truncates its log only at a fork. A master on an empty or restored store has
// no forks.

import { type Clock, isSlaveRole } from '../../../common/index.ts';
import type { BrokerRole } from '../../../store/index.ts';
import type { Objection } from './follower.ts';
import { type HAOptions, HAService } from './ha-service.ts';
import type { HARuntimeInfo } from './runtime-info.ts';
import type { SlaveFeed } from './slave-feed.ts';

export interface DefaultHAOptions extends HAOptions {
  /** As in RocketMQ, only this mode counts the replicas before it accepts a message. */
  enableSlaveActingMaster?: boolean | undefined;
  /** Asks the master for the `gantryForks` of its `runtimeInfo`. Rejects with a GantryError if it doesn't answer. */
  masterForks?: () => Promise<readonly number[]>;
  /**
   * If true, the constructor does not call `beginToLead`. The owner does, after the master has had the chance to copy
   * its log back from a slave.
   */
  leadsLater?: boolean;
}

const MAX_FORKS = 32;
/** A master that has asked for the log of this slave must connect within this time. */
const LEND_MS = 10_000;

export class DefaultHAService extends HAService {
  /** The number of brokers of this group that the name server knows, this one included. */
  aliveReplicas: number = Number.POSITIVE_INFINITY;
  readonly #countsReplicas: boolean;
  readonly #masterForks: () => Promise<readonly number[]>;
  readonly #clock: Clock;
  #forks: readonly number[] = [];
  #lendsUntil = Number.NEGATIVE_INFINITY;
  /** The configured role of a master that has started as a slave in order to copy its log back. */
  #borrowerRole: BrokerRole | undefined;

  constructor(options: DefaultHAOptions) {
    super(options);
    this.#countsReplicas = options.enableSlaveActingMaster ?? false;
    this.#masterForks = options.masterForks ?? (async () => []);
    this.#clock = options.clock;
    if (this.isMaster && !options.leadsLater) this.beginToLead();
    this.update();
  }

  /** Lets this slave serve its log, to a master that has lost some of it. */
  lend(): void {
    this.#lendsUntil = this.#clock.monotonic() + LEND_MS;
  }

  /**
   * Call this before a master temporarily becomes a slave to copy its log back, so that `setMaster` can name the slave
   * whose log it copies.
   */
  beginToBorrow(): void {
    this.#borrowerRole = this.store.config.brokerRole;
  }

  /** @throws GantryError IO, DISK_FULL. */
  async endBorrowing(): Promise<void> {
    await this.follow(undefined);
    await this.store.replication.prepareToLead();
    this.store.replication.standing.resume();
  }

  /** Records the offset at which this master resumes writing. Call it before the first message. */
  beginToLead(): void {
    const { standing } = this.store.replication;
    const { origin } = standing;
    const { wrote } = this.store.watermarks;
    const { foundAt, forks } = origin ?? { foundAt: wrote, forks: [] };
    const isFork = wrote > foundAt && !(origin?.isMaster && this.store.recovery.clean);
    this.#forks = (isFork ? [...forks, wrote] : forks).slice(-MAX_FORKS);
    standing.becomeCurrent({ isMaster: true, foundAt, forks: this.#forks });
  }

  override runtimeInfo(): HARuntimeInfo {
    return { ...super.runtimeInfo(), ...(this.#forks.length > 0 && { gantryForks: [...this.#forks] }) };
  }

  protected override async objectToCut(offset: number): Promise<Objection | undefined> {
    const { config, watermarks } = this.store;
    const fileSize = config.mappedFileSizeCommitLog;
    // If both logs have a filler at a fork, they differ only from the start of the next file on.
    const isAt = (fork: number): boolean => offset === fork || offset === Math.ceil(fork / fileSize) * fileSize;
    if ((await this.#masterForks()).some(isAt)) return undefined;
    return {
      lacks: `the messages from offset ${offset} to ${watermarks.wrote}`,
      advice:
        'To keep those messages, make this broker the master, and restart the current master as a slave with an ' +
        'empty store. Any newer messages that only the current master has are then lost.',
    };
  }

  override setMaster(address: string | undefined): void {
    void this.follow(this.isMaster ? undefined : address);
  }

  protected override tick(): void {
    super.tick();
    const { standing } = this.store.replication;
    if (this.isFollowing && this.#borrowerRole === undefined && !standing.lacksSnapshot) standing.becomeCurrent();
  }

  protected override get servesLog(): boolean {
    return this.isMaster || this.#clock.monotonic() < this.#lendsUntil;
  }

  protected override get isMaster(): boolean {
    return !isSlaveRole(this.store.config.brokerRole);
  }

  protected override isInSync({ hasAcknowledged, reported }: SlaveFeed): boolean {
    const { minimum, wrote } = this.store.watermarks;
    // The log on disk may be shorter than haMaxGapNotInSync, so the gap alone would count a slave as in sync while it
    // is still fed from the bucket. An empty slave reports 0, but begins with a file on disk.
    const needsBucket = reported > 0 && reported < minimum;
    return hasAcknowledged && !needsBucket && wrote - reported < this.store.config.haMaxGapNotInSync;
  }

  protected override update(): void {
    const { config, replication } = this.store;
    const waits = (this.#borrowerRole ?? config.brokerRole) === 'SYNC_MASTER';
    let copies = waits ? config.inSyncReplicas : 1;
    let shortage: string | undefined;
    if (waits && this.#countsReplicas) {
      const inSync = Math.min(this.aliveReplicas, 1 + this.slaves.filter((slave) => this.isInSync(slave)).length);
      if (config.enableAutoInSyncReplicas) copies = Math.max(Math.min(copies, inSync), config.minInSyncReplicas);
      if (copies > inSync) shortage = `only ${inSync} of the ${copies} needed replicas are in sync`;
    }
    replication.needed = copies - 1;
    replication.shortage = shortage;
    const following = this.isMaster ? this.slaves.filter((slave) => this.isInSync(slave)) : [];
    this.confirmOn(copies - 1, following);
    this.store.replicated(this.slaves.map((slave) => slave.acked));
  }
}
