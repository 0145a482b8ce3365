// The controller's decisions, without sockets, files or timers. A method only decides. The caller makes the decision's
// change durable, calls `apply`, and only then answers or asks for the next decision on the same replica set.

import type { Clock } from '../common/index.ts';
import { type ExtFields, ResponseCode } from '../remoting/index.ts';
import { Liveness } from './liveness.ts';
import type {
  AlterSyncStateSetRequest,
  ApplyBrokerIdRequest,
  BrokerHeartbeat,
  CleanBrokerDataRequest,
  ElectMasterBody,
  ElectMasterRequest,
  GetNextBrokerIdRequest,
  RegisterBrokerRequest,
  SyncStateSet,
} from './protocol.ts';
import {
  type Change,
  emptySet,
  FIRST_BROKER_ID,
  masterHeaderOf,
  type ReplicaSet,
  replicaOf,
  syncStateSetOf,
  withMaster,
  withReplica,
  withSyncStateSet,
} from './replica-set.ts';

export interface Decision {
  readonly code: number;
  readonly remark?: string;
  readonly header?: ExtFields;
  readonly body?: object;
  readonly change?: Change | undefined;
}

export interface ElectionRules {
  readonly enableElectUncleanMaster: boolean;
}

const { SUCCESS } = ResponseCode;
const MAX_REPLICAS = 256;
const MAX_REPLICA_SETS = 10_000;

export class ControllerCore {
  readonly liveness: Liveness;
  readonly #rules: ElectionRules;
  readonly #sets = new Map<string, ReplicaSet>();

  constructor(rules: ElectionRules, clock: Pick<Clock, 'monotonic'>) {
    this.#rules = rules;
    this.liveness = new Liveness(clock);
  }

  get sets(): ReadonlyMap<string, ReplicaSet> {
    return this.#sets;
  }

  apply({ brokerName, set }: Change): void {
    if (set === undefined) this.#sets.delete(brokerName);
    else this.#sets.set(brokerName, set);
  }

  restore(sets: readonly ReplicaSet[]): void {
    this.#sets.clear();
    for (const set of sets) this.#sets.set(set.brokerName, set);
  }

  getNextBrokerId({ clusterName, brokerName }: GetNextBrokerIdRequest): Decision {
    const nextBrokerId = this.#sets.get(brokerName)?.nextBrokerId ?? FIRST_BROKER_ID;
    return { code: SUCCESS, header: { clusterName, brokerName, nextBrokerId } };
  }

  applyBrokerId({ clusterName, brokerName, appliedBrokerId: id, registerCheckCode }: ApplyBrokerIdRequest): Decision {
    const refuse = (remark: string) => refusal('CONTROLLER_BROKER_ID_INVALID', remark);
    const set = this.#sets.get(brokerName) ?? emptySet(clusterName, brokerName);
    const granted = { code: SUCCESS, header: { clusterName, brokerName } };
    if (set.clusterName !== clusterName) return refuse(`${brokerName} belongs to the cluster ${set.clusterName}`);
    const holder = replicaOf(set, id);
    if (holder?.registerCheckCode === registerCheckCode) return granted;
    if (holder !== undefined) return refuse(`id ${id} of ${brokerName} belongs to ${holder.address}`);
    if (id < FIRST_BROKER_ID || id > set.nextBrokerId) return refuse(`the next id is ${set.nextBrokerId}, not ${id}`);
    if (set.replicas.length >= MAX_REPLICAS) return refuse(`${brokerName} has the limit of ${MAX_REPLICAS} replicas`);
    if (set.replicas.length === 0 && this.#sets.size >= MAX_REPLICA_SETS) {
      return refuse(`the controller has the limit of ${MAX_REPLICA_SETS} broker names`);
    }
    const address = registerCheckCode.split(';', 1)[0]!;
    return { ...granted, change: changeTo(withReplica(set, { id, address, registerCheckCode })) };
  }

  registerBroker({ clusterName, brokerName, brokerId, brokerAddress }: RegisterBrokerRequest): Decision {
    const before = this.#sets.get(brokerName);
    const replica = before && replicaOf(before, brokerId);
    if (before === undefined || replica === undefined) return notRegistered(`${brokerName} with id ${brokerId}`);
    let set = replica.address === brokerAddress ? before : withReplica(before, { ...replica, address: brokerAddress });
    // A master that registers has restarted, and may have lost the end of its log. Its epoch ends here.
    // RocketMQ: lets it continue if it is back before its heartbeat expires.
    if (set.masterBrokerId === brokerId) {
      const others = set.syncStateSet.filter((id) => id !== brokerId);
      set = withMaster(set, this.#best(set, others));
    }
    return {
      code: SUCCESS,
      header: { clusterName, brokerName, ...(this.#hasMaster(set) ? masterHeaderOf(set) : {}) },
      body: syncStateSetOf(set),
      change: set === before ? undefined : changeTo(set),
    };
  }

  getReplicaInfo(brokerName: string): Decision {
    const set = this.#sets.get(brokerName);
    if (set === undefined) return refusal('CONTROLLER_BROKER_METADATA_NOT_EXIST', `${brokerName} is not registered`);
    return { code: SUCCESS, header: masterHeaderOf(set), body: syncStateSetOf(set) };
  }

  electMaster({ brokerName, brokerId, designateElect }: ElectMasterRequest): Decision {
    const set = this.#sets.get(brokerName);
    if (set === undefined) return notRegistered(brokerName);
    if (this.#hasMaster(set) && (!designateElect || brokerId === set.masterBrokerId)) {
      const remark = `broker ${set.masterBrokerId} is the master of ${brokerName} and alive`;
      return { ...electionAnswer(set), ...refusal('CONTROLLER_MASTER_STILL_EXIST', remark) };
    }
    const winner =
      set.masterEpoch === 0 ? replicaOf(set, brokerId)?.id : this.#winner(set, designateElect ? brokerId : undefined);
    if (winner === undefined) {
      const who = designateElect ? `broker ${brokerId} is not` : 'no replica is';
      const code = brokerId === -1 ? 'CONTROLLER_MASTER_NOT_AVAILABLE' : 'CONTROLLER_ELECT_MASTER_FAILED';
      return refusal(code, `${brokerName}: ${who} both alive and in sync`);
    }
    const next = withMaster(set, winner);
    return { ...electionAnswer(next), change: changeTo(next) };
  }

  /** The election that is due because the master is dead or missing; undefined if there is nothing to do. */
  failover(brokerName: string): Change | undefined {
    const set = this.#sets.get(brokerName);
    if (set === undefined || set.masterEpoch === 0 || this.#hasMaster(set)) return undefined;
    const winner = this.#winner(set, undefined);
    return winner === set.masterBrokerId ? undefined : changeTo(withMaster(set, winner));
  }

  alterSyncStateSet(request: AlterSyncStateSetRequest, wanted: SyncStateSet): Decision {
    const failed = (remark: string) => refusal('CONTROLLER_ALTER_SYNC_STATE_SET_FAILED', remark);
    const { brokerName, masterBrokerId, masterEpoch } = request;
    const set = this.#sets.get(brokerName);
    if (set === undefined) return failed(`${brokerName} is not registered`);
    const ids = [...new Set(wanted.syncStateSet)].sort((a, b) => a - b);
    if (ids.join() === set.syncStateSet.join()) return failed('the sync state set is already as asked');
    if (masterBrokerId !== set.masterBrokerId) {
      return refusal('CONTROLLER_INVALID_MASTER', `broker ${masterBrokerId} is not the master`);
    }
    if (masterEpoch !== set.masterEpoch) {
      return refusal('CONTROLLER_FENCED_MASTER_EPOCH', `the master epoch is ${set.masterEpoch}, not ${masterEpoch}`);
    }
    if (wanted.syncStateSetEpoch !== set.syncStateSetEpoch) {
      const remark = `the epoch of the sync state set is ${set.syncStateSetEpoch}, not ${wanted.syncStateSetEpoch}`;
      return refusal('CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH', remark);
    }
    for (const id of ids) {
      if (replicaOf(set, id) === undefined) return refusal('CONTROLLER_INVALID_REPLICAS', `broker ${id} is unknown`);
      if (!this.liveness.isAlive(brokerName, id)) return refusal('CONTROLLER_BROKER_NOT_ALIVE', `broker ${id} is dead`);
    }
    if (!ids.includes(masterBrokerId)) return failed('the sync state set must contain the master');
    const next = withSyncStateSet(set, ids);
    const header = { newSyncStateSetEpoch: next.syncStateSetEpoch };
    return { code: SUCCESS, header, body: syncStateSetOf(next), change: changeTo(next) };
  }

  getSyncStateData(brokerNames: readonly string[]): Decision {
    const replicasInfoTable = new Map<string, object>();
    for (const brokerName of brokerNames) {
      const set = this.#sets.get(brokerName);
      if (set === undefined) continue;
      const replicas = set.replicas.map(({ id, address }) => ({
        brokerName,
        brokerId: id,
        brokerAddress: address,
        alive: this.liveness.isAlive(brokerName, id),
      }));
      replicasInfoTable.set(brokerName, {
        ...masterHeaderOf(set),
        inSyncReplicas: replicas.filter(({ brokerId }) => set.syncStateSet.includes(brokerId)),
        notInSyncReplicas: replicas.filter(({ brokerId }) => !set.syncStateSet.includes(brokerId)),
      });
    }
    return { code: SUCCESS, body: { replicasInfoTable } };
  }

  /** RocketMQ: with `isCleanLivingBroker` it ignores the ids and removes the whole set. */
  cleanBrokerData({ brokerName, brokerControllerIdsToClean, isCleanLivingBroker }: CleanBrokerDataRequest): Decision {
    const refuse = (remark: string) => refusal('CONTROLLER_INVALID_CLEAN_BROKER_METADATA', remark);
    const set = this.#sets.get(brokerName);
    if (set === undefined) return refuse(`${brokerName} is not registered`);
    const named = brokerControllerIdsToClean.split(';').filter((id) => id.trim() !== '');
    if (!named.every((id) => /^\s*\d+\s*$/.test(id))) return refuse('broker ids are numbers, separated by semicolons');
    const ids = named.length > 0 ? named.map(Number) : set.replicas.map(({ id }) => id);
    const living = ids.find((id) => replicaOf(set, id) !== undefined && !this.liveness.isDead(brokerName, id));
    if (living !== undefined && !isCleanLivingBroker) return refuse(`broker ${living} of ${brokerName} is still alive`);
    const replicas = set.replicas.filter(({ id }) => !ids.includes(id));
    if (replicas.length === 0) return { code: SUCCESS, change: { brokerName } };
    let next: ReplicaSet = { ...set, replicas };
    const inSync = set.syncStateSet.filter((id) => !ids.includes(id));
    if (inSync.length < set.syncStateSet.length) next = withSyncStateSet(next, inSync);
    if (ids.some((id) => id === set.masterBrokerId)) next = withMaster(next, this.#winner(next, undefined));
    return { code: SUCCESS, change: changeTo(next) };
  }

  #hasMaster(set: ReplicaSet): boolean {
    return set.masterBrokerId !== undefined && !this.liveness.isDead(set.brokerName, set.masterBrokerId);
  }

  #winner(set: ReplicaSet, designated: number | undefined): number | undefined {
    const allowed = (id: number) => designated === undefined || id === designated;
    const clean = this.#best(set, set.syncStateSet.filter(allowed));
    if (clean !== undefined || !this.#rules.enableElectUncleanMaster) return clean;
    return this.#best(set, set.replicas.map(({ id }) => id).filter(allowed));
  }

  #best(set: ReplicaSet, ids: readonly number[]): number | undefined {
    return ids.flatMap((id) => this.liveness.latest(set.brokerName, id) ?? []).sort(longestLogFirst)[0]?.brokerId;
  }
}

function longestLogFirst(a: BrokerHeartbeat, b: BrokerHeartbeat): number {
  return b.epoch - a.epoch || b.maxOffset - a.maxOffset || a.electionPriority - b.electionPriority;
}

function electionAnswer(set: ReplicaSet): Decision {
  const brokerAddrs = Object.fromEntries(set.replicas.map(({ id, address }) => [id, address]));
  const brokerMemberGroup = { cluster: set.clusterName, brokerName: set.brokerName, brokerAddrs };
  const body: ElectMasterBody = { syncStateSet: set.syncStateSet, brokerMemberGroup };
  return { code: SUCCESS, header: masterHeaderOf(set), body };
}

function changeTo(set: ReplicaSet): Change {
  return { brokerName: set.brokerName, set };
}

function notRegistered(who: string): Decision {
  return refusal('CONTROLLER_BROKER_NEED_TO_BE_REGISTERED', `${who} is not registered`);
}

export function refusal(code: keyof typeof ResponseCode, remark: string): Decision {
  return { code: ResponseCode[code], remark };
}
