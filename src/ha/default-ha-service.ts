// Replication without elections: `brokerRole` says who is the master.

import { type HAOptions, HAService } from './ha-service.ts';
import type { SlaveFeed } from './slave-feed.ts';

export interface DefaultHAOptions extends HAOptions {
  /** As in RocketMQ, only this mode counts the replicas before it accepts a message. */
  enableSlaveActingMaster?: boolean | undefined;
}

export class DefaultHAService extends HAService {
  /** Number of brokers of this group that the name server knows, this one included. */
  aliveReplicas: number = Number.POSITIVE_INFINITY;
  readonly #countsReplicas: boolean;

  constructor(options: DefaultHAOptions) {
    super(options);
    this.#countsReplicas = options.enableSlaveActingMaster ?? false;
    this.update();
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
