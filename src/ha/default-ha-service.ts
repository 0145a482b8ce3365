// Replication without elections: `brokerRole` says who is the master.
//
// Here no master confirms anything, so a slave has to take every byte of its log for acknowledged. Still, a master can
// lose the unsynced end of its log in a power cut, or be a former slave that lagged, and the group must go on then. So a
// master remembers these places, its forks, and a slave cuts its log only at one of them. A master on an empty or
// restored store has none.

import type { Objection } from './follower.ts';
import { type HAOptions, HAService } from './ha-service.ts';
import type { HARuntimeInfo } from './runtime-info.ts';
import type { SlaveFeed } from './slave-feed.ts';

export interface DefaultHAOptions extends HAOptions {
  /** As in RocketMQ, only this mode counts the replicas before it accepts a message. */
  enableSlaveActingMaster?: boolean | undefined;
  /** Asks the master for the `gantryForks` of its `runtimeInfo`. Rejects with a GantryError if it doesn't answer. */
  masterForks?: () => Promise<readonly number[]>;
}

const MAX_FORKS = 32;

export class DefaultHAService extends HAService {
  /** Number of brokers of this group that the name server knows, this one included. */
  aliveReplicas: number = Number.POSITIVE_INFINITY;
  readonly #countsReplicas: boolean;
  readonly #masterForks: () => Promise<readonly number[]>;
  #forks: readonly number[] = [];

  constructor(options: DefaultHAOptions) {
    super(options);
    this.#countsReplicas = options.enableSlaveActingMaster ?? false;
    this.#masterForks = options.masterForks ?? (async () => []);
    if (this.isMaster) this.#beginToLead();
    this.update();
  }

  #beginToLead(): void {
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
        'To keep them, make this broker the master and the other an empty slave; what that one stored since is lost then.',
    };
  }

  override setMaster(address: string | undefined): void {
    void this.follow(this.isMaster ? undefined : address);
  }

  protected override get isMaster(): boolean {
    return this.store.config.brokerRole !== 'SLAVE';
  }

  protected override isInSync(slave: SlaveFeed): boolean {
    return this.store.watermarks.wrote - slave.reported < this.store.config.haMaxGapNotInSync;
  }

  protected override update(): void {
    const { config, replication } = this.store;
    const waits = config.brokerRole === 'SYNC_MASTER';
    let copies = waits ? config.inSyncReplicas : 1;
    let shortage: string | undefined;
    if (waits && this.#countsReplicas) {
      const inSync = Math.min(this.aliveReplicas, 1 + this.slaves.filter((slave) => this.isInSync(slave)).length);
      if (config.enableAutoInSyncReplicas) copies = Math.max(Math.min(copies, inSync), config.minInSyncReplicas);
      if (copies > inSync) shortage = `only ${inSync} of the ${copies} needed replicas are in sync`;
    }
    replication.needed = copies - 1;
    replication.shortage = shortage;
    this.store.replicated(this.slaves.map((slave) => slave.acked));
  }
}
