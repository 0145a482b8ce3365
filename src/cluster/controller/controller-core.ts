// Makes the controller's decisions, without sockets, files or timers. A method only decides. The caller makes the
// decision's change durable, calls `apply`, and only then answers or asks for the next decision on the same replica
// set. Only what is not durable, such as `liveness`, is changed immediately.

import type { Clock } from '../../common/index.ts';
import { type ExtFields, ResponseCode } from '../../remoting/index.ts';
import { Candidates } from './candidates.ts';
import { afterYield, electable, withEligible } from './eligible.ts';
import { losesTo, Rivals } from './id-ownership.ts';
import { Liveness } from './liveness.ts';
import { lacksMasterLog, withMasterLog } from './old-log.ts';
import type {
  AlterSyncStateSetRequest,
  ApplyBrokerIdRequest,
  BrokerHeartbeat,
  CleanBrokerDataRequest,
  ElectMasterBody,
  ElectMasterRequest,
  GetNextBrokerIdRequest,
  IdRequest,
  RegisterBrokerRequest,
  SyncStateSet,
} from './protocol.ts';
import { beyondForgotten, forgottenSet, isAhead, relearned, withForgotten } from './relearn.ts';
import {
  assertSuccessor,
  type Change,
  electionHeaderOf,
  eligibleOf,
  emptySet,
  FIRST_BROKER_ID,
  isAddressReused,
  isReplaced,
  MAX_REPLICAS,
  masterHeaderOf,
  type ReplicaSet,
  replicaOf,
  syncStateSetOf,
  withMaster,
  withNewStore,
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
const MAX_BROKER_ID = 2 ** 31 - 1;
const MAX_REPLICA_SETS = 10_000;
/**
 * A forgotten replica set is rebuilt this long after its first heartbeats. By then every running broker has sent one.
 */
const RELEARN_MS = 3000;
const IF_LOST =
  'If the replicas in sync are lost for good, set enableElectUncleanMaster=true on the controller until there is a master, which gives up the messages that only they had';

export class ControllerCore {
  readonly liveness: Liveness;
  readonly #rules: ElectionRules;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #rivals: Rivals;
  readonly #sets = new Map<string, ReplicaSet>();

  constructor(rules: ElectionRules, clock: Pick<Clock, 'monotonic' | 'now'>) {
    this.#clock = clock;
    this.#rules = rules;
    this.liveness = new Liveness(clock);
    this.#rivals = new Rivals(clock);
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

  /** Returns true if the broker was not known to be alive before. */
  heartbeat(heartbeat: BrokerHeartbeat, connection: number): boolean {
    return this.liveness.heartbeat(heartbeat, connection, this.#addressOf(heartbeat.brokerName, heartbeat.brokerId));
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
    if (this.#isBehind(brokerName)) return stillLearning(brokerName);
    const holder = replicaOf(set, id);
    if (holder?.registerCheckCode === registerCheckCode) return granted;
    if (holder !== undefined) return refuse(`id ${id} of ${brokerName} belongs to ${holder.address}`);
    if (id < FIRST_BROKER_ID || id > set.nextBrokerId) return refuse(`the next id is ${set.nextBrokerId}, not ${id}`);
    if (set.replicas.length >= MAX_REPLICAS) return refuse(`${brokerName} has the limit of ${MAX_REPLICAS} replicas`);
    if (set.replicas.length === 0 && this.#sets.size >= MAX_REPLICA_SETS) {
      return refuse(`the controller has the limit of ${MAX_REPLICA_SETS} broker names`);
    }
    const address = registerCheckCode.split(';', 1)[0]!;
    return { ...granted, change: this.#changeTo(withNewStore(set, { id, address, registerCheckCode })) };
  }

  registerBroker(request: RegisterBrokerRequest): Decision {
    const { clusterName, brokerName, brokerId, brokerAddress } = request;
    const before = this.#sets.get(brokerName);
    const refused = this.#refuseRival(brokerName, request);
    if (refused !== undefined) return refused;
    this.#rivals.delete(brokerName, request);
    const replica = before && replicaOf(before, brokerId);
    let set = before ?? forgottenSet(clusterName, brokerName);
    if (replica === undefined) {
      const added = this.#mayLearn(clusterName, brokerName, brokerId) && withForgotten(set, brokerId, brokerAddress);
      if (!added) return notRegistered(`${brokerName} with id ${brokerId}`);
      set = added;
    } else if (replica.address !== brokerAddress || replica.replacedBy !== undefined) {
      set = withReplica(set, { id: brokerId, address: brokerAddress, registerCheckCode: replica.registerCheckCode });
    }
    this.liveness.restarted(brokerName, brokerId);
    // A master that registers has restarted, and may have lost the end of its log. Its epoch ends here. This is unlike
    // RocketMQ, which lets the master continue if it is back before its heartbeat expires.
    if (set.masterBrokerId === brokerId) set = this.#elected(set, this.#winner(set));
    return {
      code: SUCCESS,
      header: { clusterName, brokerName, ...(this.#hasMaster(set) ? electionHeaderOf(set) : {}) },
      body: syncStateSetOf(set),
      change: set === before ? undefined : this.#changeTo(set),
    };
  }

  /** Returns a refusal if the id under which this process has registered has passed to another since. */
  refuseDisplaced(brokerName: string, idRequest: IdRequest): Decision | undefined {
    if (this.#isBehind(brokerName)) return undefined;
    const registered = this.#addressOf(brokerName, idRequest.brokerId) ?? idRequest.brokerAddress;
    if (registered === idRequest.brokerAddress) return this.#refuseRival(brokerName, idRequest);
    return refusal(
      'CONTROLLER_BROKER_ID_INVALID',
      `id ${idRequest.brokerId} of ${brokerName} has passed to ${registered}`,
    );
  }

  #refuseRival(brokerName: string, idRequest: IdRequest): Decision | undefined {
    const { brokerId } = idRequest;
    const holder = this.liveness.holder(brokerName, brokerId, idRequest.brokerAddress);
    if (holder === undefined || !losesTo(holder, idRequest, this.#addressOf(brokerName, brokerId))) return undefined;
    this.#rivals.add(brokerName, idRequest, holder.brokerAddr);
    const remark = `id ${brokerId} of ${brokerName} belongs to the broker at ${holder.brokerAddr}, whose heartbeats have not ended`;
    return refusal('CONTROLLER_BROKER_ID_INVALID', remark);
  }

  #addressOf(brokerName: string, id: number): string | undefined {
    const set = this.#sets.get(brokerName);
    return set && replicaOf(set, id)?.address;
  }

  getReplicaInfo(brokerName: string): Decision {
    const set = this.#sets.get(brokerName);
    if (set === undefined) return refusal('CONTROLLER_BROKER_METADATA_NOT_EXIST', `${brokerName} is not registered`);
    if (this.#isBehind(brokerName)) return stillLearning(brokerName);
    return { code: SUCCESS, header: electionHeaderOf(set), body: syncStateSetOf(set) };
  }

  electMaster({ brokerName, brokerId, designateElect }: ElectMasterRequest): Decision {
    const set = this.#sets.get(brokerName);
    if (set === undefined) return notRegistered(brokerName);
    if (this.#isBehind(brokerName)) return stillLearning(brokerName);
    if (this.#hasMaster(set) && (!designateElect || brokerId === set.masterBrokerId)) {
      const remark = `broker ${set.masterBrokerId} is the master of ${brokerName} and alive`;
      return { ...electionAnswer(set), ...refusal('CONTROLLER_MASTER_STILL_EXIST', remark) };
    }
    const isFirst = set.masterEpoch === 0 && !set.isRelearned;
    const winner = isFirst || designateElect ? this.#named(set, brokerId, isFirst) : this.#winner(set);
    if (winner === undefined) {
      const code = brokerId === -1 ? 'CONTROLLER_MASTER_NOT_AVAILABLE' : 'CONTROLLER_ELECT_MASTER_FAILED';
      const notInSync = `broker ${brokerId} is not both alive and in sync${this.#hasMaster(set) ? '' : `. ${IF_LOST}`}`;
      const why = designateElect ? notInSync : this.whyNoMaster(set);
      return refusal(code, `${brokerName}: ${why}`);
    }
    const next = this.#elected(set, winner);
    return { ...electionAnswer(next), change: this.#changeTo(next) };
  }

  whyNoMaster(set: ReplicaSet): string {
    const force = '"gantry replicas elect" ends the wait, and may lose messages';
    if (set.isRelearned) return `the controller has forgotten who is in sync, and waits for more replicas (${force})`;
    const { absent, incomplete, partial } = new Candidates(set, this.liveness);
    if (incomplete !== undefined) {
      return `broker ${incomplete} has the newest log, but has not copied the rest of its master's state (${force})`;
    }
    if (partial !== undefined) {
      return `broker ${partial} has the newest log, but lacks old messages that broker ${set.masterLog?.id} has (${force})`;
    }
    const inSync = electable(set).filter((id) => this.liveness.isAlive(set.brokerName, id));
    if (inSync.length === 0) {
      return `no replica is both alive and in sync; one of the brokers [${electable(set)}] must come back. ${IF_LOST}`;
    }
    return `the brokers [${inSync}] have restarted, and their logs must be compared with those of [${absent}] (${force})`;
  }

  /** Returns the names of the replica sets in which `failover` may have something to do. */
  get names(): Set<string> {
    return new Set([...this.#sets.keys(), ...this.liveness.names]);
  }

  /**
   * Returns a change that the controller makes by itself: it adopts newer state from the brokers' heartbeats, or elects
   * a master. Returns undefined if there is none.
   */
  failover(brokerName: string): Change | undefined {
    const set = this.#sets.get(brokerName);
    const heard = this.#heardOf(brokerName);
    const news = heard.filter(({ heartbeat }) => isAhead(set, heartbeat) || this.#isMissing(set, heartbeat));
    if (news.length > 0) {
      if (!heard.some(({ forMs }) => forMs >= RELEARN_MS)) return undefined;
      // This change adopts what the brokers report, so the rules for the controller's own decisions are not asserted.
      const heartbeats = heard.map(({ heartbeat }) => heartbeat);
      return { brokerName, set: relearned(set, heartbeats) };
    }
    if (set === undefined || (set.masterEpoch === 0 && !set.isRelearned)) return undefined;
    if (!this.#hasMaster(set)) {
      const winner = this.#winner(set);
      return winner === set.masterBrokerId ? undefined : this.#changeTo(this.#elected(set, winner));
    }
    const { relief, successor } = new Candidates(set, this.liveness);
    if (relief !== undefined) return this.#changeTo(this.#elected(set, relief));
    const next =
      successor === undefined ? withMasterLog(set, this.liveness) : afterYield(this.#elected(set, successor));
    return next && this.#changeTo(next);
  }

  alterSyncStateSet(request: AlterSyncStateSetRequest, wanted: SyncStateSet): Decision {
    const failed = (remark: string) => refusal('CONTROLLER_ALTER_SYNC_STATE_SET_FAILED', remark);
    const { brokerName, masterBrokerId, masterEpoch, gantryMinInSync } = request;
    const set = this.#sets.get(brokerName);
    if (set === undefined) return failed(`${brokerName} is not registered`);
    if (this.#isBehind(brokerName)) return stillLearning(brokerName);
    const ids = [...new Set(wanted.syncStateSet)].sort((a, b) => a - b);
    // If minInSyncReplicas has been lowered, the master proposes its unchanged set. That ends the eligibility of the
    // replicas outside the set.
    const isSame = ids.join() === set.syncStateSet.join();
    if (isSame && gantryMinInSync === undefined) return failed('the sync state set is already as asked');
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
    for (const id of ids) if (!set.syncStateSet.includes(id)) this.liveness.caughtUp(brokerName, id);
    // A broker whose store was emptied never uses its old id again. That id is dropped, so that it is not mistaken for
    // a missing replica.
    const replicas = set.replicas.filter(({ id }) => !isReplaced(set, id) || !this.liveness.isDead(brokerName, id));
    const next = withEligible(set, withSyncStateSet({ ...set, replicas }, ids), gantryMinInSync);
    const header = { newSyncStateSetEpoch: next.syncStateSetEpoch };
    return { code: SUCCESS, header, body: syncStateSetOf(next), change: this.#changeTo(next) };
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
      const hidden = set.replicas.filter(
        (one) => this.liveness.isDead(brokerName, one.id) && isAddressReused(set, one),
      );
      const rivals = this.#rivals.of(brokerName);
      replicasInfoTable.set(brokerName, {
        ...masterHeaderOf(set),
        gantryUncleanAtMs: set.uncleanAtMs,
        gantryEligible: syncStateSetOf(set).gantryEligible,
        ...(rivals.length > 0 && { gantryRivals: rivals }),
        ...(hidden.length > 0 && { gantryAddressReused: hidden.map(({ id }) => id) }),
        inSyncReplicas: replicas.filter(({ brokerId }) => set.syncStateSet.includes(brokerId)),
        notInSyncReplicas: replicas.filter(({ brokerId }) => !set.syncStateSet.includes(brokerId)),
      });
    }
    return { code: SUCCESS, body: { replicasInfoTable } };
  }

  /**
   * Removes replicas from a set. If ids are given, only those replicas are removed, even with `isCleanLivingBroker`.
   * With that flag, RocketMQ ignores the ids and removes the whole set.
   */
  cleanBrokerData({ brokerName, brokerControllerIdsToClean, isCleanLivingBroker }: CleanBrokerDataRequest): Decision {
    const refuse = (remark: string) => refusal('CONTROLLER_INVALID_CLEAN_BROKER_METADATA', remark);
    const set = this.#sets.get(brokerName);
    if (set === undefined) return refuse(`${brokerName} is not registered`);
    const named = brokerControllerIdsToClean.split(';').filter((id) => id.trim() !== '');
    if (!named.every((id) => /^\s*\d+\s*$/.test(id))) return refuse('broker ids are numbers, separated by semicolons');
    const ids = named.length > 0 ? named.map(Number) : set.replicas.map(({ id }) => id);
    const living = ids.find((id) => replicaOf(set, id) !== undefined && !this.liveness.isDead(brokerName, id));
    if (living !== undefined && !isCleanLivingBroker) return refuse(`broker ${living} of ${brokerName} is still alive`);
    for (const id of ids) this.liveness.dismiss(brokerName, id);
    const replicas = set.replicas.filter(({ id }) => !ids.includes(id));
    if (replicas.length === 0) return { code: SUCCESS, change: { brokerName } };
    let next: ReplicaSet = { ...set, replicas };
    const inSync = set.syncStateSet.filter((id) => !ids.includes(id));
    if (electable(set).some((id) => ids.includes(id))) {
      const staysShort = eligibleOf(set).length > 0;
      next = withEligible(set, withSyncStateSet(next, inSync), staysShort ? Number.POSITIVE_INFINITY : undefined);
    }
    if (ids.some((id) => id === set.masterBrokerId)) next = this.#elected(next, this.#winner(next));
    return { code: SUCCESS, change: this.#changeTo(next) };
  }

  acknowledgeUnclean(brokerName: string): Decision {
    const set = this.#sets.get(brokerName);
    if (set === undefined) return notRegistered(brokerName);
    return { code: SUCCESS, change: this.#changeTo({ ...set, uncleanAtMs: undefined }) };
  }

  #elected(set: ReplicaSet, winner: number | undefined): ReplicaSet {
    if (set.isRelearned) return withMaster(beyondForgotten(set), winner);
    const next = withMaster(set, winner);
    if (winner === undefined || set.masterEpoch === 0) return next;
    const unclean = { ...next, uncleanAtMs: set.uncleanAtMs ?? this.#clock.now() };
    if (!electable(set).includes(winner)) return unclean;
    const elected = lacksMasterLog(set, this.liveness, winner) ? unclean : next;
    return withEligible(set, elected, this.liveness.latest(set.brokerName, winner)?.gantryMinInSync);
  }

  #changeTo(set: ReplicaSet): Change {
    const { clusterName, brokerName } = set;
    assertSuccessor(this.#sets.get(brokerName) ?? emptySet(clusterName, brokerName), set);
    return { brokerName, set };
  }

  #hasMaster(set: ReplicaSet): boolean {
    return set.masterBrokerId !== undefined && !this.liveness.isDead(set.brokerName, set.masterBrokerId);
  }

  #winner(set: ReplicaSet): number | undefined {
    const candidates = new Candidates(set, this.liveness);
    return candidates.clean ?? (this.#rules.enableElectUncleanMaster ? candidates.unclean : undefined);
  }

  /**
   * In the first election of a set, the broker that asks wins. In a later election, a request can name the replica that
   * it wants as master.
   */
  #named(set: ReplicaSet, id: number, isFirst: boolean): number | undefined {
    const isUnclean = this.#rules.enableElectUncleanMaster && this.liveness.isAlive(set.brokerName, id);
    const isAllowed = isFirst || isUnclean || new Candidates(set, this.liveness).allows(id, this.#hasMaster(set));
    return isAllowed ? replicaOf(set, id)?.id : undefined;
  }

  /** Returns those living brokers of this name that could be replicas of the set. */
  #heardOf(brokerName: string): Array<{ heartbeat: BrokerHeartbeat; forMs: number }> {
    const heard = this.liveness.alive(brokerName);
    return heard.filter(({ heartbeat }) => this.#mayLearn(heartbeat.clusterName, brokerName, heartbeat.brokerId));
  }

  #mayLearn(clusterName: string, brokerName: string, id: number): boolean {
    const set = this.#sets.get(brokerName);
    if (id < FIRST_BROKER_ID || id > MAX_BROKER_ID) return false;
    return set === undefined ? this.#sets.size < MAX_REPLICA_SETS : set.clusterName === clusterName;
  }

  #isMissing(set: ReplicaSet | undefined, { brokerId }: BrokerHeartbeat): boolean {
    return set !== undefined && set.replicas.length < MAX_REPLICAS && replicaOf(set, brokerId) === undefined;
  }

  /**
   * Tells whether a broker reports newer state than the controller has. The controller then decides nothing about that
   * group until it has adopted that state.
   */
  #isBehind(brokerName: string): boolean {
    const set = this.#sets.get(brokerName);
    return this.#heardOf(brokerName).some(({ heartbeat }) => isAhead(set, heartbeat));
  }
}

function stillLearning(brokerName: string): Decision {
  const remark = `the controller has forgotten ${brokerName}, and is learning it again from the brokers`;
  return refusal('CONTROLLER_BROKER_METADATA_NOT_EXIST', remark);
}

function electionAnswer(set: ReplicaSet): Decision {
  const brokerAddrs = Object.fromEntries(set.replicas.map(({ id, address }) => [id, address]));
  const brokerMemberGroup = { cluster: set.clusterName, brokerName: set.brokerName, brokerAddrs };
  const { syncStateSetEpoch: _, ...members } = syncStateSetOf(set);
  const body: ElectMasterBody = { ...members, brokerMemberGroup };
  return { code: SUCCESS, header: electionHeaderOf(set), body };
}

function notRegistered(who: string): Decision {
  return refusal('CONTROLLER_BROKER_NEED_TO_BE_REGISTERED', `${who} is not registered`);
}

export function refusal(code: keyof typeof ResponseCode, remark: string): Decision {
  return { code: ResponseCode[code], remark };
}
