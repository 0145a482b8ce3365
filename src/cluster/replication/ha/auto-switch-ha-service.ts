// Replicates with elections: a controller says who is the master, and each election begins a new epoch. The caller
// makes one change of the role at a time, in the order of the epochs, and none while `close` runs.

import { assert } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { type EpochEntry, withEnds } from '../../../store/log/history/index.ts';
import { EpochFile, epochFilePath } from './epoch-file.ts';
import type { Objection } from './follower.ts';
import { type HAOptions, HAService } from './ha-service.ts';
import type { SlaveFeed } from './slave-feed.ts';
import { type AlterSyncStateSet, SyncState, type SyncStateSet } from './sync-state.ts';

export interface AutoSwitchOptions extends HAOptions {
  fs: FileSystem;
  alterSyncStateSet: AlterSyncStateSet;
  /** Asks the controller for its enableElectUncleanMaster. Rejects with a GantryError if it doesn't answer. */
  electsUnclean?: () => Promise<boolean>;
}

export class AutoSwitchHAService extends HAService {
  readonly #options: AutoSwitchOptions;
  readonly #epochs: EpochFile;
  /** Set while this broker is the master. */
  #state: SyncState | undefined;
  /** The broker's own id while it is a slave. */
  #slaveId: number | undefined;

  /** @throws GantryError IO, DISK_FULL. */
  constructor(options: AutoSwitchOptions) {
    const { config, watermarks } = options.store;
    assert(config.enableControllerMode, 'elections need a store that was opened with enableControllerMode');
    const epochs = new EpochFile(options.fs, options.logger, options.failStop, epochFilePath(config), watermarks.wrote);
    super(options, epochs);
    this.#options = options;
    this.#epochs = epochs;
  }

  /** Returns undefined unless this broker is the master. */
  get syncStateSet(): SyncStateSet | undefined {
    return this.#state?.set;
  }

  /** Returns the last epoch in the log, or -1 if there is none. */
  get lastEpoch(): number {
    return this.#epochs.lastEpoch;
  }

  get epochEntries(): EpochEntry[] {
    return withEnds(this.#epochs.epochs, this.store.watermarks.wrote);
  }

  /**
   * Makes this broker the master, or keeps it as master in a new epoch. Resolves with false if the log has a newer
   * epoch. A slave's store must refuse messages until this resolves.
   * @throws GantryError IO, DISK_FULL.
   */
  async changeToMaster(masterEpoch: number, brokerId: number, set: SyncStateSet): Promise<boolean> {
    if (masterEpoch < this.lastEpoch) return false;
    const wasMaster = this.isMaster;
    if (wasMaster && masterEpoch === this.lastEpoch) {
      this.setSyncStateSet(set);
      return true;
    }
    this.#slaveId = undefined;
    await this.follow(undefined);
    if (!wasMaster) await this.store.replication.prepareToLead();
    const { minimum, committed } = this.store.watermarks;
    // The first epoch covers what was stored before elections were turned on. Otherwise a Java slave could not copy
    // that part.
    const startOffset = this.lastEpoch < 0 ? minimum : committed;
    // Epochs stay as long as the bucket has their bytes. A Java slave follows only a master that knows its epoch.
    const oldest = this.store.older.minimum;
    if (masterEpoch > this.lastEpoch) this.#epochs.begin({ epoch: masterEpoch, startOffset }, oldest);
    this.#state = new SyncState({ ...this.#options, masterEpoch, brokerId, onAnswer: () => this.update() }, set);
    this.update();
    if (!wasMaster) await this.store.replication.settle();
    this.store.replication.standing.becomeCurrent();
    this.store.replication.standing.resume();
    return true;
  }

  /** Makes this broker a slave that waits for `setMaster`. Its store must refuse messages already. */
  async changeToSlave(masterEpoch: number, brokerId: number): Promise<boolean> {
    if (masterEpoch < this.lastEpoch) return false;
    this.#state = undefined;
    this.store.replication.hold();
    this.dropSlaves('this broker is not the master any more');
    await this.follow(undefined);
    this.#slaveId = brokerId;
    return true;
  }

  override setMaster(address: string | undefined): void {
    if (this.#slaveId !== undefined) void this.follow(address, { epochs: this.#epochs, brokerId: this.#slaveId });
  }

  /**
   * Adopts the controller's sync state set. Call this after every answer from the controller, even if nothing has
   * changed.
   */
  setSyncStateSet(set: SyncStateSet): void {
    this.#state?.adopt(set);
    this.update();
  }

  override async close(): Promise<void> {
    // The slaves stay in the set, so that one of them can be elected.
    this.#state = undefined;
    await super.close();
  }

  protected override tick(): void {
    super.tick();
    this.store.replication.standing.watchDisk();
  }

  /**
   * Without allAckInSyncStateSet, a master confirms messages that no slave has yet. So any failover may truncate
   * confirmed messages.
   */
  protected override async objectToCut(offset: number): Promise<Objection | undefined> {
    const { confirmed } = this.store.watermarks;
    if (!this.store.config.allAckInSyncStateSet || offset >= confirmed) return undefined;
    // After a start, the filler that follows the last confirmed record is treated as confirmed too. A filler holds no
    // message, so it may be truncated.
    const fileSize = this.store.config.mappedFileSizeCommitLog;
    const endsFile = confirmed === offset - (offset % fileSize) + fileSize;
    if (endsFile && (await this.store.recordAt(offset)) === undefined) return undefined;
    if (await this.#options.electsUnclean?.()) return undefined;
    return {
      lacks: `the confirmed messages from offset ${offset} to ${confirmed}`,
      advice:
        'To keep those messages, stop the broker group, and start the other replicas with empty ' +
        'stores. Any newer messages that only those replicas have are then lost.',
    };
  }

  protected override get isMaster(): boolean {
    return this.#state !== undefined;
  }

  protected override isInSync({ hello }: SlaveFeed): boolean {
    return this.#state?.set.members.includes(hello!.brokerId) === true;
  }

  protected override update(): void {
    const state = this.#state;
    if (state === undefined) return;
    state.update(this.slaves);
    const { config, replication } = this.store;
    const { allAckInSyncStateSet, inSyncReplicas, minInSyncReplicas } = config;
    const inSync = state.set.members.length;
    const isShort = inSync < minInSyncReplicas || state.hasEligible;
    replication.shortage = isShort
      ? `the sync state set has ${inSync} of ${minInSyncReplicas} brokers (minInSyncReplicas)`
      : undefined;
    // Below the minimum, a replica outside the set may become master, so nothing more is confirmed.
    if (isShort) this.confirm(0);
    if (!allAckInSyncStateSet) {
      const voters = this.slaves.filter(({ hello }) => !hello!.asyncLearner);
      replication.needed = inSyncReplicas - 1;
      if (!isShort) {
        this.confirmOn(
          replication.needed,
          voters.filter((slave) => this.isInSync(slave)),
        );
      }
      return this.store.replicated(voters.map(({ acked }) => acked));
    }
    const { acked } = state;
    if (!isShort) this.confirm(acked);
    // The store sees the whole sync state set as one replica. If the set has become too small, no message counts as
    // replicated.
    replication.needed = 1;
    this.store.replicated([isShort ? 0 : acked]);
  }
}
