// Runs a broker under a controller: it gets an id, registers, sends heartbeats, and takes the role that the controller
// gives it. The controller announces each election; the broker also asks regularly, in case that news was lost. Only an
// election with a higher number (epoch) changes anything. RocketMQ calls this ReplicasManager.

import {
  AutoSwitchHAService,
  type HANetwork,
  type HAOptions,
  PASSING_TROUBLE_MS,
  type ReadOlder,
  type SyncStateSet,
} from '../../../../cluster/replication/ha/index.ts';
import { GantryError, type JsonObject, Rounds, type Timer, within } from '../../../../common/index.ts';
import {
  type ExtFields,
  MASTER_ID,
  parseJson,
  type RemotingClient,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  toJsonBytes,
  withBodyLimit,
} from '../../../../remoting/index.ts';
import { readBoolean, readInteger, readList, readObject, readText, toInteger } from '../../../base/json-fields.ts';
import { refused } from '../../../base/name-servers.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import { BrokerIdentityFile } from './broker-identity.ts';
import { Candidacy } from './candidacy.ts';
import { ControllerClient } from './controller-client.ts';
import type { Elector, Replica } from './elector.ts';
import type { Member } from './member.ts';
import { PeerBroker } from './peer-broker.ts';

export type ControllerRoleDependencies = Pick<
  Member,
  | 'config'
  | 'fs'
  | 'heldLog'
  | 'peerClock'
  | 'logger'
  | 'random'
  | 'store'
  | 'role'
  | 'reach'
  | 'brokerAddress'
  | 'findings'
  | 'failStop'
> & { readonly backup: { readonly readOlder: ReadOlder } | undefined };
type Answer = Pick<RemotingResponse, 'ext' | 'body'>;

interface Election {
  readonly epoch: number;
  readonly masterId: number;
  readonly masterAddr: string;
  readonly set: SyncStateSet;
  /** It is undefined if the controller does not say so, as that of RocketMQ. */
  readonly isUnclean: boolean | undefined;
}

/** The time in ms between two requests while the broker has no role, or is a slave that follows no master. */
const UNSETTLED_MS = 250;
/** A promotion waits no longer than this to learn whether its election was clean. */
const MAX_ASK_MS = 500;
const MAX_BODY_BYTES = 64 * 1024;
/**
 * After these answers the sync state set is certainly unchanged. After any other failure, the change may still be made.
 */
const SET_REFUSALS: readonly number[] = [
  ResponseCode.CONTROLLER_FENCED_MASTER_EPOCH,
  ResponseCode.CONTROLLER_INVALID_MASTER,
  ResponseCode.CONTROLLER_INVALID_REPLICAS,
  ResponseCode.CONTROLLER_BROKER_NOT_ALIVE,
];
const CONTROLLER_FORGOT = {
  id: 'controller-forgot',
  severity: 'warning',
  text:
    "The controller has no record of this broker group's last election. " +
    'If the master failed now, the controller could not replace it.',
  advice:
    'A Gantry controller recovers this information from the brokers within seconds. ' +
    "For a RocketMQ controller, restore the controller's store directory.",
} as const;
const IDENTITY_TAKEN = 'identity-taken';

export class ReplicasManager implements Elector {
  readonly kind = 'controller';
  readonly ha: AutoSwitchHAService;
  readonly #deps: ControllerRoleDependencies;
  readonly #controller: ControllerClient;
  readonly #identity: BrokerIdentityFile;
  readonly #polls: Rounds;
  readonly #candidacy: Candidacy;
  /** Tells this process from another on a clone of its store. */
  readonly #runId: number;
  /** Set during the first copy of a new master's tables, which comes before its log and may take long. */
  #copiesTables = false;
  /** The background search for the port on which the current master serves its log. */
  #search: Rounds | undefined;
  #heartbeats: Timer | undefined;
  /**
   * The id that the controller assigned, or -1 until the broker has registered. It is kept while the broker is master.
   */
  #id = -1;

  constructor(
    deps: ControllerRoleDependencies,
    client: RemotingClient,
    network: HANetwork,
    master: Pick<HAOptions, 'ownAddress' | 'witness'> = {},
  ) {
    const { config, fs, logger, failStop, peerClock: clock, role, store } = deps;
    this.#deps = deps;
    this.#controller = new ControllerClient(deps, client);
    this.#identity = new BrokerIdentityFile(deps);
    this.#runId = deps.random.int(2 ** 31);
    this.#candidacy = new Candidacy(deps, {
      isCutOff: () => this.#search !== undefined && !this.ha.isFollowing && !this.#copiesTables,
      replicas: () => this.replicas(),
    });
    role.awaitRoleFrom('election');
    this.ha = new AutoSwitchHAService({
      network,
      store,
      clock,
      logger,
      failStop,
      fs,
      readOlder: deps.backup?.readOlder,
      ...master,
      alterSyncStateSet: (...spec) => this.#alter(...spec),
      electsUnclean: () => this.#electsUnclean(),
    });
    this.#polls = new Rounds({
      clock,
      logger,
      failure: `cannot get a role from the controller ${config.controllerAddr}`,
      quietMs: PASSING_TROUBLE_MS,
      work: () => this.#poll(),
      pauseMs: () => (this.#isUnsettled ? UNSETTLED_MS : config.syncBrokerMetadataPeriod),
    });
  }

  get controllerLostMs(): number {
    return this.#controller.lostMs;
  }

  get controllers(): readonly string[] {
    return this.#controller.addresses;
  }

  get hasSlaves(): boolean {
    return this.ha.runtimeInfo().haConnectionInfo.length > 0;
  }

  get isDisplaced(): boolean {
    return this.#id < 0 && this.#deps.role.isOnline;
  }

  get #isUnsettled(): boolean {
    return this.#deps.role.isSlave && !this.ha.isFollowing;
  }

  start(): Promise<void> {
    const { config, peerClock } = this.#deps;
    this.#heartbeats = peerClock.every(config.brokerHeartbeatInterval, () => {
      this.#heartbeat();
      // The news of an election can be lost with a dead connection, so a slave that has lost its master asks at once.
      if (this.#isUnsettled) void this.#polls.run();
    });
    this.#controller.onReplaced(() => this.#heartbeat());
    this.#candidacy.start();
    return this.#polls.run();
  }

  stop(): void {
    this.#candidacy.stop();
    this.#polls.stop();
    this.#search?.stop();
  }

  close(): void {
    this.#heartbeats?.cancel();
    this.#controller.close();
  }

  register(registry: HandlerRegistry): void {
    const { config, store } = this.#deps;
    registry.register(
      RequestCode.NOTIFY_BROKER_ROLE_CHANGED,
      withBodyLimit((request) => {
        const election = electionOf({ ext: request.header.toObject(), body: request.bodyCopy() });
        if (election !== undefined && election.epoch > this.#deps.role.epoch) this.#controller.noteContact();
        answerLater(request, async (responder) => {
          if (election !== undefined && this.#id >= 0) await this.#obey(election);
          responder.respond(ResponseCode.SUCCESS);
        });
      }, MAX_BODY_BYTES),
    );
    registry.register(RequestCode.GET_BROKER_EPOCH_CACHE, (request) => {
      const { brokerId, brokerName, brokerClusterName: clusterName } = config;
      const maxOffset = store.watermarks.committed;
      const epochList = this.ha.epochEntries.map((entry) => ({
        ...entry,
        endOffset: Math.min(entry.endOffset, maxOffset),
      }));
      request.respond(
        ResponseCode.SUCCESS,
        null,
        null,
        toJsonBytes({ brokerId, brokerName, clusterName, epochList, maxOffset }),
      );
    });
  }

  async replicas(): Promise<Replica[]> {
    const { brokerName } = this.#deps.config;
    const names = toJsonBytes([brokerName]);
    const answer = await this.#controller.invoke(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, names);
    if (answer.code !== ResponseCode.SUCCESS) throw refused(answer, 'the controller does not list the replicas: ');
    const set = readObject(readObject(parseJson(answer.body) as JsonObject, 'replicasInfoTable') ?? {}, brokerName);
    const listed = (name: string, isMember: boolean): Replica[] =>
      ((readList(set ?? {}, name) ?? []) as JsonObject[]).map((replica) => ({
        id: readInteger(replica, 'brokerId') ?? -1,
        address: readText(replica, 'brokerAddress'),
        inSync: isMember && readBoolean(replica, 'alive') !== false,
      }));
    return [...listed('inSyncReplicas', true), ...listed('notInSyncReplicas', false)].filter(
      ({ id }) => id !== this.#id,
    );
  }

  neededReplicas(): number {
    const { allAckInSyncStateSet, inSyncReplicas, minInSyncReplicas } = this.#deps.store.config;
    return Math.max(minInSyncReplicas, allAckInSyncStateSet ? 1 : inSyncReplicas);
  }

  async elect(brokerId: number): Promise<string | undefined> {
    const header = { brokerId, designateElect: true };
    const answer = await this.#controller
      .invoke(RequestCode.CONTROLLER_ELECT_MASTER, header)
      .finally(() => this.refresh());
    return answer.code === ResponseCode.SUCCESS ? undefined : refused(answer).message;
  }

  refresh(): void {
    // The answer to a request that is already under way may date from before the election.
    void this.#polls.run().then(() => this.#polls.run());
  }

  async #poll(): Promise<void> {
    const answer = this.#id < 0 ? await this.#join() : await this.#replicaInfo();
    if (this.#polls.stopped) return;
    const election = electionOf(answer) ?? (await this.#elect());
    this.#deps.store.replication.standing.endWaiting();
    await this.#obey(election);
  }

  async #replicaInfo(): Promise<Answer> {
    const { findings, role } = this.#deps;
    const known = role.epoch;
    const response = await this.#askAs(this.#id, RequestCode.CONTROLLER_GET_REPLICA_INFO);
    const epoch = readInteger(response.ext, 'masterEpoch') ?? Number.POSITIVE_INFINITY;
    const isUnknown = response.code === ResponseCode.CONTROLLER_BROKER_METADATA_NOT_EXIST;
    if (isUnknown || epoch < known) findings.raise(CONTROLLER_FORGOT);
    else findings.clear(CONTROLLER_FORGOT.id);
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, 'it names no master: ');
    return response;
  }

  async #join(): Promise<Answer> {
    const brokerId = await this.#identity.obtain(this.#controller);
    const answer = await this.#askAs(brokerId, RequestCode.CONTROLLER_REGISTER_BROKER);
    if (answer.code !== ResponseCode.SUCCESS) throw refused(answer, 'the registration is refused: ');
    this.#deps.findings.clear(IDENTITY_TAKEN);
    this.#deps.store.replication.standing.restartWait();
    this.#id = brokerId;
    if (!this.#polls.stopped) this.#heartbeat();
    return answer;
  }

  /** Asks as the replica with this id. @throws GantryError if another process has that id. */
  async #askAs(brokerId: number, code: number, ext: ExtFields = {}): Promise<RemotingResponse> {
    const idRequest = { brokerId, brokerAddress: this.#deps.brokerAddress, gantryRunId: this.#runId };
    const response = await this.#controller.invoke(code, { ...idRequest, ...ext });
    if (response.code !== ResponseCode.CONTROLLER_BROKER_ID_INVALID) return response;
    return await this.#giveUpId(response.remark ?? 'its id is invalid');
  }

  /** Leaves the group until a new registration succeeds. */
  async #giveUpId(reason: string): Promise<never> {
    const { findings, role, store } = this.#deps;
    const brokerId = this.#id;
    findings.raise({
      id: IDENTITY_TAKEN,
      severity: 'warning',
      text: `This broker cannot join its broker group: ${reason}.`,
      advice:
        'If the broker was just restarted or moved to another address, this resolves ' +
        'itself. If its store was cloned from another broker, stop the broker and remove ' +
        'the file brokerIdentity, so that it joins as a new replica.',
    });
    if (brokerId >= 0 && !this.#polls.stopped) {
      this.#id = -1;
      role.isInSyncSet = false;
      await role.become({ brokerRole: 'SLAVE', brokerId }, async () => {
        this.#endSearch();
        await this.ha.changeToSlave(this.ha.lastEpoch, brokerId);
      });
      store.replication.standing.doubt();
    }
    throw new GantryError('RESPONSE', reason);
  }

  async #elect(): Promise<Election> {
    if (this.#deps.store.config.asyncLearner) throw new GantryError('RESPONSE', 'the group has no master');
    const response = await this.#askAs(this.#id, RequestCode.CONTROLLER_ELECT_MASTER, { designateElect: false });
    const isElected =
      response.code === ResponseCode.SUCCESS || response.code === ResponseCode.CONTROLLER_MASTER_STILL_EXIST;
    const election = isElected ? electionOf(response) : undefined;
    if (election !== undefined) return election;
    this.#deps.store.replication.standing.sayUnelected(response.remark ?? `code ${response.code}`);
    throw refused(response, 'the group has no master, and none can be elected: ');
  }

  async #electsUnclean(): Promise<boolean> {
    const { body } = await this.#controller.ask(RequestCode.GET_CONTROLLER_CONFIG);
    return /^enableElectUncleanMaster=true\s*$/m.test(Buffer.from(body).toString());
  }

  /** Notes a loss, unless this broker is known to have all that the former master has shown to consumers. */
  async #noteLoss({ isUnclean }: Election): Promise<void> {
    const { store } = this.#deps;
    if (!store.config.allAckInSyncStateSet || store.config.gantryUncleanElections) {
      return void store.lostEnd.note('failover');
    }
    const cause = isUnclean === undefined ? await this.#askForLoss() : isUnclean && 'unclean-election';
    if (cause) store.lostEnd.note(cause);
  }

  /** Returns the cause of a possible loss, or false. Without an answer in time, a loss is assumed. */
  async #askForLoss(): Promise<'unclean-election' | 'failover' | false> {
    const { config, peerClock } = this.#deps;
    const wasUnclean = async (): Promise<boolean> => {
      const names = toJsonBytes([config.brokerName]);
      const { body } = await this.#controller.invoke(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, names);
      const sets = readObject(parseJson(body) as JsonObject, 'replicasInfoTable') ?? {};
      return readInteger(readObject(sets, config.brokerName) ?? {}, 'gantryUncleanAtMs') !== undefined;
    };
    // RocketMQ's controller does not record an unclean election, so its setting must do.
    const answers = Promise.all([wasUnclean(), this.#electsUnclean()]).catch(() => undefined);
    const [isUnclean, mayBeUnclean] = (await within(peerClock, MAX_ASK_MS, answers, undefined)) ?? [false, true];
    return isUnclean ? 'unclean-election' : mayBeUnclean && 'failover';
  }

  async #obey(election: Election): Promise<void> {
    const { epoch, masterId, masterAddr, set } = election;
    if (this.#polls.stopped || this.#id < 0) return;
    const { ha } = this;
    const { brokerAddress, role } = this.#deps;
    const isMine = masterId === this.#id;
    if (isMine && epoch > role.epoch && masterAddr !== brokerAddress) {
      return await this.#giveUpId(`its id ${masterId} was elected for the broker at ${masterAddr}`);
    }
    const assignment = isMine
      ? ({ brokerRole: 'SYNC_MASTER', brokerId: MASTER_ID } as const)
      : ({ brokerRole: 'SLAVE', brokerId: this.#id, masterAddr } as const);
    await role.become({ ...assignment, by: 'election', epoch }, async () => {
      this.#endSearch();
      if (isMine && role.isSlave && epoch > Math.max(1, ha.lastEpoch)) await this.#noteLoss(election);
      if (await (isMine ? ha.changeToMaster(epoch, this.#id, set) : ha.changeToSlave(epoch, this.#id))) return;
      throw new GantryError('RESPONSE', `its epoch ${epoch} cannot follow the epoch ${ha.lastEpoch} of this log`);
    });
    if (role.epoch !== epoch || this.#polls.stopped || this.#id < 0) return;
    role.isInSyncSet = set.members.includes(this.#id);
    if (isMine) return ha.setSyncStateSet(set);
    role.follow(masterAddr);
    if (this.#search === undefined) this.#findLog();
  }

  #endSearch(): void {
    this.#search?.stop();
    this.#search = undefined;
  }

  /**
   * Asks the master where it serves its log. This is unlike RocketMQ, which learns the address from a name server, up
   * to 30 s later.
   */
  #findLog(): void {
    const { logger, peerClock: clock, reach, role } = this.#deps;
    let isFirst = true;
    const work = async (): Promise<void> => {
      if (this.ha.isFollowing || role.masterAddr === undefined) return;
      const haAddress = await new PeerBroker(reach.invoke, role.masterAddr).haAddress();
      if (haAddress === undefined) return;
      // Topics come first: their settings decide which kind of queue is built from the log.
      this.#copiesTables = isFirst;
      await role.synchronized();
      this.#copiesTables = isFirst = false;
      if (!search.stopped) this.ha.setMaster(haAddress);
    };
    const search = new Rounds({
      clock,
      logger,
      failure: 'cannot reach the master',
      quietMs: PASSING_TROUBLE_MS,
      work,
      pauseMs: () => UNSETTLED_MS,
    });
    this.#search = search;
    void search.run();
  }

  #heartbeat(): void {
    if (this.#id < 0) return;
    const { brokerAddress, config, role, store } = this.#deps;
    const { committed, confirmed } = store.watermarks;
    const { standing } = store.replication;
    const set = this.ha.syncStateSet;
    this.#controller.heartbeat({
      clusterName: config.brokerClusterName,
      brokerName: config.brokerName,
      brokerAddr: brokerAddress,
      brokerId: this.#id,
      epoch: this.ha.lastEpoch,
      maxOffset: committed,
      confirmOffset: confirmed,
      heartbeatTimeoutMills: config.controllerHeartBeatTimeoutMills,
      electionPriority: config.brokerElectionPriority,
      gantryRunId: this.#runId,
      ...this.#candidacy.fields(set?.eligible !== undefined),
      gantryTrust: standing.trust,
      gantryUnfit: role.isSlave ? standing.hasDiskFault : standing.isUnfit,
      gantryDiskMs: store.replication.disk.peakMs,
      gantryStalledMs: standing.stalledMs,
      ...(standing.isIncomplete && { gantryIncomplete: true }),
      ...(role.isLeaving() && { gantryLeaving: true }),
      gantryMasterEpoch: role.epoch,
      ...(set && { gantrySyncStateSet: set.members.join(), gantrySyncStateSetEpoch: set.epoch }),
    });
  }

  async #alter(masterEpoch: number, members: readonly number[], setEpoch: number): Promise<SyncStateSet | undefined> {
    const body = toJsonBytes({ syncStateSet: members, syncStateSetEpoch: setEpoch });
    const { allAckInSyncStateSet, minInSyncReplicas } = this.#deps.store.config;
    const gantryMinInSync = allAckInSyncStateSet ? minInSyncReplicas : 0;
    const header = { masterBrokerId: this.#id, masterEpoch, gantryMinInSync };
    const response = await this.#controller.invoke(RequestCode.CONTROLLER_ALTER_SYNC_STATE_SET, header, body);
    if (response.code === ResponseCode.SUCCESS) return setOf(response);
    // This broker's knowledge may be out of date.
    void this.#polls.run();
    if (SET_REFUSALS.includes(response.code)) return undefined;
    throw refused(response);
  }
}

/** Returns undefined if the group has no master. @throws GantryError JSON or CONFIG_FILE for invalid fields. */
function electionOf(answer: Answer): Election | undefined {
  const masterId = readInteger(answer.ext, 'masterBrokerId');
  const masterAddr = readText(answer.ext, 'masterAddress');
  const epoch = readInteger(answer.ext, 'masterEpoch');
  if (masterId === undefined || !masterAddr || epoch === undefined) return undefined;
  return { epoch, masterId, masterAddr, set: setOf(answer), isUnclean: readBoolean(answer.ext, 'gantryUnclean') };
}

function setOf({ ext, body }: Answer): SyncStateSet {
  const json = parseJson(body) as JsonObject;
  const eligible = readList(json, 'gantryEligible')?.map((id) => toInteger(id, 'gantryEligible'));
  return {
    ...(eligible && { eligible }),
    members: (readList(json, 'syncStateSet') ?? []).map((id) => toInteger(id, 'syncStateSet')),
    epoch: readInteger(ext, 'syncStateSetEpoch') ?? readInteger(json, 'syncStateSetEpoch') ?? 0,
  };
}
