// A controller's core with one group, whose requests and heartbeats the test makes up.

import assert from 'node:assert/strict';
import { FakeClock } from '../../common/index.ts';
import { ControllerCore, type Decision } from './controller-core.ts';
import type { BrokerHeartbeat } from './protocol.ts';
import type { ReplicaSet } from './replica-set.ts';

export const NAMES = { clusterName: 'c', brokerName: 'b' };
export type Beat = Partial<BrokerHeartbeat>;

/** Brokers 1 to 3, of which the first is master in epoch 1. */
export class Scene {
  readonly clock: FakeClock = new FakeClock();
  core: ControllerCore = new ControllerCore({ enableElectUncleanMaster: false }, this.clock);

  constructor(inSync: number[]) {
    for (const id of [1, 2, 3]) this.join(id, `host${id}`);
    this.elect(1, false);
    this.alter(inSync);
  }

  get set(): ReplicaSet {
    return this.core.sets.get('b')!;
  }

  /** Returns the master after all decisions that are due. */
  get master(): number | undefined {
    for (let change = this.core.failover('b'); change !== undefined; change = this.core.failover('b')) {
      this.core.apply(change);
    }
    return this.core.sets.get('b')?.masterBrokerId;
  }

  take({ change, code }: Decision): number {
    if (change !== undefined) this.core.apply(change);
    return code;
  }

  join(id: number, address: string, beat: Beat = {}): void {
    this.take(this.core.applyBrokerId({ ...NAMES, appliedBrokerId: id, registerCheckCode: `${address};0` }));
    this.take(this.core.registerBroker({ ...NAMES, brokerId: id, brokerAddress: address }));
    this.beat(id, { brokerAddr: address, epoch: -1, maxOffset: 0, ...beat });
  }

  restart(brokerId: number, beat: Beat): void {
    assert.equal(this.take(this.core.registerBroker({ ...NAMES, brokerId, brokerAddress: `host${brokerId}` })), 0);
    this.beat(brokerId, { gantryTrust: 'waiting', ...beat });
  }

  beat(brokerId: number, beat: Beat = {}): void {
    const usual = { epoch: 1, maxOffset: 100, confirmOffset: 0, heartbeatTimeoutMills: 1e9, electionPriority: 0 };
    this.core.heartbeat({ ...NAMES, brokerId, brokerAddr: `host${brokerId}`, ...usual, ...beat }, brokerId);
  }

  elect(brokerId: number, designateElect: boolean): number {
    return this.take(this.core.electMaster({ ...NAMES, brokerId, designateElect }));
  }

  alter(syncStateSet: number[], gantryMinInSync?: number): number {
    const { masterBrokerId = 0, masterEpoch, syncStateSetEpoch } = this.set;
    return this.take(
      this.core.alterSyncStateSet(
        { ...NAMES, masterBrokerId, masterEpoch, gantryMinInSync },
        { syncStateSet, syncStateSetEpoch },
      ),
    );
  }

  kill(id: number): void {
    for (const suspect of this.core.liveness.disconnected(id)) suspect.exited();
  }

  killAll(): this {
    for (const id of [1, 2, 3]) this.kill(id);
    assert.equal(this.master, undefined);
    return this;
  }

  loseStore(): this {
    this.core = new ControllerCore({ enableElectUncleanMaster: false }, this.clock);
    return this;
  }
}
