// Runs a controller, with one port for brokers, mqadmin and the other controllers of its group.

import { guardChanges, listedMembers, securityPolicy } from '../../auth/index.ts';
import type { Settings } from '../../common/config/index.ts';
import {
  type Clock,
  errorText,
  guarded,
  guardedClock,
  type Logger,
  ownerReporters,
  type Random,
  type Reporters,
  type SharedReporters,
  type Timer,
  toJsonBytes,
} from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  addressText,
  type Channel,
  clientOptionsOf,
  confirmExit,
  expiryFields,
  type Network,
  RemotingClient,
  RemotingServer,
  type Request,
  RequestCode,
  ResponseCode,
  serverOptionsOf,
  splitAddress,
  withBodyLimit,
} from '../../remoting/index.ts';
import { NamesrvSettings } from '../namesrv/index.ts';
import type { Envelope, Saved } from '../raft/index.ts';
import { PASSING_TROUBLE_MS } from '../replication/ha/index.ts';
import { Bootstrap, checkMembers } from './bootstrap.ts';
import { listConfig, updateConfig } from './config-requests.ts';
import { ControllerCore, type Decision } from './controller-core.ts';
import { DecisionQueue } from './decision-queue.ts';
import { electable } from './eligible.ts';
import { ELECTION_TICKS, GroupMember } from './group-member.ts';
import { folderOf, type GroupPlan, planGroup } from './group-plan.ts';
import { importJavaLog } from './java-log.ts';
import type { Suspect } from './liveness.ts';
import type { ControllerMetadata } from './protocol.ts';
import { RaftFile, readRaftFile } from './raft-file.ts';
import { CONTROLLER_RAFT_MESSAGE, decodeRaftMessage } from './raft-wire.ts';
import { electionHeaderOf, type ReplicaSet, syncStateSetOf } from './replica-set.ts';
import { type Decide, LEADER_REQUESTS, readHeartbeat } from './requests.ts';
import type { ControllerEvents, ControllerStatistics, ElectionResult } from './statistics.ts';

export interface ControllerOptions {
  /** These come from `readNamesrvSettings`, because a controller has the same file as a name server. */
  readonly settings: Settings;
  /** The tls.* settings are read from here. The default is `settings`. */
  readonly tlsSettings?: Settings | undefined;
  readonly storePath: string;
  /** The address to listen on. The default is the controller's own address in the list of peers. */
  readonly host?: string | undefined;
  /** A listener for requests, appends and elections. */
  readonly events?: ControllerEvents | undefined;
  readonly deps: SharedReporters & {
    readonly fs: FileSystem;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly random: Random;
  };
  readonly network?: Network | undefined;
}

const MAX_BODY_BYTES = 1 << 20;
/**
 * While more than this many bytes are waiting to be sent to a peer, new messages to it are dropped. Raft sends them
 * again.
 */
const MAX_UNSENT_BYTES = 1 << 20;
const STOP_GRACE_MS = 1_000;
/** These answers to a request for an election change nothing. The other results come with a new epoch. */
const REFUSED_ELECTIONS = new Map<number, ElectionResult>([
  [ResponseCode.CONTROLLER_MASTER_STILL_EXIST, 'keep_current_master'],
  [ResponseCode.CONTROLLER_MASTER_NOT_AVAILABLE, 'no_master_elected'],
  [ResponseCode.CONTROLLER_ELECT_MASTER_FAILED, 'no_master_elected'],
]);

export class Controller {
  /** `host:port` for the `controllerAddr` of brokers. */
  readonly address: string;
  readonly #options: ControllerOptions & { readonly deps: Pick<Reporters, 'failStop'> };
  readonly #plan: GroupPlan;
  readonly #server: RemotingServer;
  readonly #client: RemotingClient;
  readonly #core: ControllerCore;
  readonly #member: GroupMember;
  readonly #bootstrap: Bootstrap;
  readonly #queue: DecisionQueue;
  /** The connection on which each peer's latest message arrived. */
  readonly #peerChannels = new Map<string, Channel>();
  /**
   * When each group lost its master, by broker name. An entry is removed after PASSING_TROUBLE_MS, with a warning if
   * the group still has no master.
   */
  readonly #masterlessSince = new Map<string, number>();
  readonly #timer: Timer;
  #stopped: Promise<void> | undefined;

  /** @throws GantryError CONFIG_VALUE, STORE_DAMAGED, PORT_TAKEN, ADDRESS or IO. */
  static async start(given: ControllerOptions): Promise<Controller> {
    const { logger, findings, failStop } = ownerReporters(given.deps);
    const clock = guardedClock(failStop, given.deps.clock);
    const options = { ...given, deps: { ...given.deps, clock, logger, findings, failStop } };
    const { fs } = given.deps;
    const plan = planGroup(options.settings);
    const folder = folderOf(options.storePath, plan);
    const { host, port } = splitAddress(plan.peers[plan.selfId]!);
    const policy = securityPolicy(options.settings, options.deps, options.tlsSettings);
    const server = new RemotingServer({
      clock,
      logger,
      findings,
      failStop,
      network: options.network,
      tls: policy.tls,
      ...serverOptionsOf(options.settings),
    });
    const listenHost = options.host ?? host;
    guardChanges(server, {
      policy,
      host: listenHost,
      raft: { code: CONTROLLER_RAFT_MESSAGE, members: listedMembers(plan.peers, plan.selfId) },
      users: { fs, folder },
      clock,
      logger,
    });
    const client = new RemotingClient({
      clock,
      logger,
      findings,
      failStop,
      connectTimeoutMs: 1_000,
      network: options.network,
      tls: server.tls,
      credentials: policy.inner,
      ...clientOptionsOf(options.settings),
    });
    const bound = await server.listen(listenHost, port);
    try {
      const peers = { ...plan.peers, [plan.selfId]: addressText(host, bound) };
      const saved = readRaftFile(fs, folder, logger) ?? importJavaLog(fs, options.storePath, { ...plan, peers });
      const members = saved.entries.findLast((entry) => entry.members)?.members ?? saved.snapshot.members;
      await checkMembers({ plan, client, clock, logger }, members);
      const controller = new Controller(
        options,
        { ...plan, peers },
        { client, server },
        saved,
        new RaftFile(fs, folder, saved),
      );
      await controller.#member.catchUp();
      return controller;
    } catch (error) {
      await Promise.all([server.close(0), client.close()]);
      throw error;
    }
  }

  private constructor(
    options: ControllerOptions & { readonly deps: Pick<Reporters, 'failStop'> },
    plan: GroupPlan,
    { client, server }: { client: RemotingClient; server: RemotingServer },
    saved: Saved,
    file: RaftFile,
  ) {
    const { events, settings } = options;
    const { clock, logger, failStop } = options.deps;
    const rules = {
      get enableElectUncleanMaster() {
        return settings.value('enableElectUncleanMaster') === true;
      },
    };
    this.address = plan.peers[plan.selfId]!;
    this.#options = options;
    this.#plan = plan;
    this.#server = server;
    this.#client = client;
    this.#core = new ControllerCore(rules, clock);
    const send = (envelope: Envelope) => this.#sendToPeer(envelope);
    this.#member = new GroupMember({ ...options.deps, id: plan.selfId, saved, file, core: this.#core, events, send });
    this.#bootstrap = new Bootstrap({ plan, client, clock, logger }, this.#member);
    this.#queue = new DecisionQueue(this.#core, this.#member, failStop, (set, before) =>
      this.#announceMaster(set, before),
    );
    this.#timer = this.#startTicks(settings.number('jRaftElectionTimeoutMs') / ELECTION_TICKS);
    this.#serveBrokersAndPeers();
    this.#serveConfig();
  }

  /** The name of this controller in its group. */
  get tls(): RemotingServer['tls'] {
    return this.#server.tls;
  }

  get id(): string {
    return this.#plan.selfId;
  }

  get statistics(): ControllerStatistics {
    const { deps, storePath } = this.#options;
    const folder = folderOf(storePath, this.#plan);
    const sizes = deps.fs.list(folder).map((name) => deps.fs.stat(`${folder}/${name}`)?.size ?? 0);
    const living = [...this.#core.names].flatMap((brokerName) => {
      const alive = this.#core.liveness.alive(brokerName);
      const cluster = this.#core.sets.get(brokerName)?.clusterName ?? alive[0]?.heartbeat.clusterName;
      return cluster === undefined ? [] : { cluster, brokerName, count: alive.length };
    });
    return { role: this.#member.role, storeBytes: sizes.reduce((sum, size) => sum + size, 0), living };
  }

  /** Says why this controller decides nothing until a restart. */
  get failure(): string | undefined {
    return this.#member.failure;
  }

  get metadata(): ControllerMetadata {
    const { leader, isLeader, members } = this.#member;
    const peers = Object.keys(members).map((id) => `${id}:${this.#addressOf(id)};`);
    const controllerLeaderAddress = leader === undefined ? undefined : this.#addressOf(leader);
    return {
      group: this.#plan.group,
      controllerLeaderId: leader,
      controllerLeaderAddress,
      isLeader,
      peers: peers.join(''),
    };
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#timer.cancel();
    // The Raft member closes first, or the closing connections would look like dying masters.
    await this.#member.close();
    await Promise.all([this.#server.close(STOP_GRACE_MS), this.#client.close()]);
  }

  #startTicks(tickMs: number): Timer {
    const { clock } = this.#options.deps;
    let last = clock.monotonic();
    return clock.every(tickMs, () => {
      const late = clock.monotonic() - last - tickMs;
      last = clock.monotonic();
      if (late > tickMs) this.#core.liveness.paused(late);
      this.#core.liveness.noteLeader(this.#member.leader !== undefined);
      this.#core.liveness.forgetDead();
      this.#bootstrap.tick();
      this.#member.tick();
      this.#queue.decideOverdue();
      this.#warnOfMasterless();
    });
  }

  #warnOfMasterless(): void {
    const { clock, logger } = this.#options.deps;
    for (const [brokerName, since] of this.#masterlessSince) {
      if (clock.monotonic() - since < PASSING_TROUBLE_MS) continue;
      this.#masterlessSince.delete(brokerName);
      const set = this.#core.sets.get(brokerName);
      if (set !== undefined && set.masterBrokerId === undefined) {
        logger.warn(`${brokerName} has no master: ${this.#core.whyNoMaster(set)}`);
      }
    }
  }

  #serveBrokersAndPeers(): void {
    const server = this.#server;
    for (const [code, read] of Object.entries(LEADER_REQUESTS)) {
      this.#serve(Number(code), (request) => this.#decide(request, read));
    }
    this.#serveAtOnce(RequestCode.CONTROLLER_GET_METADATA_INFO, (request) => {
      const gantryHistory = request.header.bool('gantryHistory', false) ? this.#member.hasHistory : undefined;
      request.respond(ResponseCode.SUCCESS, null, { ...this.metadata, gantryHistory });
    });
    this.#serveAtOnce(RequestCode.BROKER_HEARTBEAT, (request) => {
      const isBack = this.#core.heartbeat(readHeartbeat(request.header), request.channel.id);
      request.respond(ResponseCode.SUCCESS);
      if (isBack) this.#queue.decideOverdue();
    });
    server.register(CONTROLLER_RAFT_MESSAGE, (request) => this.#receiveFromPeer(request));
    server.onDisconnect(guarded(this.#options.deps.failStop, (channel) => this.#disconnected(channel)));
  }

  #serveConfig(): void {
    const { fs, logger } = this.#options.deps;
    const settings = new NamesrvSettings(this.#options.settings, fs, logger);
    const isReachable = (address: string) => this.#client.connect(address).then(Boolean, () => false);
    this.#serveAtOnce(RequestCode.GET_CONTROLLER_CONFIG, (request) => {
      request.respond(
        ResponseCode.SUCCESS,
        null,
        expiryFields(this.tls, this.#options.deps.clock),
        Buffer.from(listConfig(settings, this.#member)),
      );
    });
    this.#serve(RequestCode.UPDATE_CONTROLLER_CONFIG, (request) =>
      updateConfig(Buffer.from(request.bodyCopy()).toString(), settings, this.#member, isReachable),
    );
  }

  #decide(request: Request, read: (request: Request) => Decide): Promise<Decision> {
    const decide = read(request);
    if (request.code !== RequestCode.CONTROLLER_ELECT_MASTER) return this.#queue.decide(decide);
    const brokerName = request.header.required('brokerName');
    return this.#queue.decide((core) => {
      const decision = decide(core);
      const result = REFUSED_ELECTIONS.get(decision.code);
      const set = core.sets.get(brokerName);
      if (result && set) this.#options.events?.electionEnded(set.clusterName, brokerName, result);
      return decision;
    });
  }

  #serve(requestCode: number, decide: (request: Request) => Promise<Decision>): void {
    const handle = this.#counted(requestCode, (request, ended) => {
      const decided = decide(request);
      const responder = request.defer();
      decided.then(
        ({ code, remark, header, body }) => {
          ended(true);
          responder.respond(code, remark, header, body && toJsonBytes(body));
        },
        (error) => {
          ended(false);
          responder.respond(ResponseCode.SYSTEM_ERROR, errorText(error));
        },
      );
    });
    this.#server.register(requestCode, withBodyLimit(handle, MAX_BODY_BYTES));
  }

  #serveAtOnce(requestCode: number, answer: (request: Request) => void): void {
    const handle = this.#counted(requestCode, (request, ended) => {
      answer(request);
      ended(true);
    });
    this.#server.register(requestCode, handle);
  }

  /** Returns a handler that reports its requests to `events`. `handle` must either call `ended` or throw. */
  #counted(code: number, handle: (request: Request, ended: (succeeded: boolean) => void) => void) {
    const { deps, events } = this.#options;
    return (request: Request): void => {
      const began = deps.clock.monotonic();
      const ended = (succeeded: boolean): void =>
        events?.requestHandled(code, succeeded, deps.clock.monotonic() - began);
      try {
        handle(request, ended);
      } catch (error) {
        ended(false);
        throw error;
      }
    };
  }

  #disconnected(channel: Channel): void {
    for (const [id, peerChannel] of this.#peerChannels) {
      if (peerChannel !== channel) continue;
      this.#peerChannels.delete(id);
      this.#examine({
        address: this.#addressOf(id) ?? '',
        isOpen: () => this.#member.leader === id && !this.#peerChannels.has(id),
        exited: () => this.#member.suspect(id),
      });
    }
    for (const suspect of this.#core.liveness.disconnected(channel.id)) this.#examine(suspect);
  }

  /**
   * A master or a leader whose connection has closed is replaced before its time-out only if its process is known to
   * have ended.
   */
  #examine({ address, exited, isOpen }: Suspect): void {
    const { clock, failStop } = this.#options.deps;
    const act = (hasExited: boolean): void => {
      if (!hasExited) return;
      exited();
      this.#queue.decideOverdue();
    };
    void confirmExit(this.#client, clock, address, isOpen).then(guarded(failStop, act));
  }

  #receiveFromPeer(request: Request): void {
    const { header, channel } = request;
    const { group, selfId } = this.#plan;
    const from = header.required('from');
    request.respond(ResponseCode.SUCCESS);
    if (header.get('group') !== group || header.get('to') !== selfId || from === selfId) {
      channel.close(`its Raft message is not for ${selfId} of the group ${group}`);
    } else if (this.#addressOf(from) !== undefined) {
      this.#member.receive(from, decodeRaftMessage(request.bodyCopy()));
      this.#peerChannels.set(from, channel);
    }
  }

  #sendToPeer({ from, to, message }: Envelope): void {
    const address = this.#addressOf(to);
    if (address === undefined || (this.#client.channel(address)?.unsentBytes ?? 0) > MAX_UNSENT_BYTES) return;
    this.#client
      .invokeOneway(address, CONTROLLER_RAFT_MESSAGE, { group: this.#plan.group, from, to }, toJsonBytes(message))
      .catch((error) => this.#options.deps.logger.debug(`controller ${to}: ${errorText(error)}`));
  }

  /** An address in the settings overrides the one in the Raft log, so that a member can move to another address. */
  #addressOf(id: string): string | undefined {
    const { peers } = this.#plan;
    const known = Object.hasOwn(peers, id) ? peers : this.#member.members;
    return Object.hasOwn(known, id) ? known[id] : undefined;
  }

  #announceMaster(set: ReplicaSet, before: ReplicaSet | undefined): void {
    const { logger } = this.#options.deps;
    const { brokerName, masterBrokerId, masterEpoch } = set;
    const result = masterBrokerId === undefined ? 'no_master_elected' : 'new_master_elected';
    this.#options.events?.electionEnded(set.clusterName, brokerName, result);
    const [epochBefore, inSync] = before === undefined ? [0, []] : [before.masterEpoch, electable(before)];
    if (masterEpoch > epochBefore + 1) {
      logger.warn(
        `${brokerName}: this controller had lost its state, and continues from the epochs that the brokers know`,
      );
    } else if (masterBrokerId !== undefined && inSync.length > 0 && !inSync.includes(masterBrokerId)) {
      logger.warn(
        `${brokerName}: broker ${masterBrokerId} is elected from outside the sync state set [${inSync}]. What only those brokers had is lost: see "gantry doctor"`,
      );
    } else if (set.uncleanAtMs !== before?.uncleanAtMs) {
      logger.warn(
        `${brokerName}: broker ${masterBrokerId} is elected although it lacks old messages: see "gantry doctor"`,
      );
    } else if ((set.eligible?.yields ?? 0) > (before?.eligible?.yields ?? 0)) {
      logger.warn(
        `${brokerName}: broker ${before?.masterBrokerId} yields, because its slaves reach each other but not it`,
      );
    }
    if (masterBrokerId === undefined) {
      logger.info(`${brokerName} waits for a master in epoch ${masterEpoch}`);
      this.#masterlessSince.set(brokerName, this.#options.deps.clock.monotonic());
      return;
    }
    const header = electionHeaderOf(set);
    logger.info(`${brokerName}: broker ${masterBrokerId} at ${header.masterAddress} is master in epoch ${masterEpoch}`);
    if (this.#options.settings.value('notifyBrokerRoleChanged') !== true) return;
    for (const { address } of set.replicas.filter(({ id }) => this.#core.liveness.isAlive(brokerName, id))) {
      this.#client
        .invokeOneway(address, RequestCode.NOTIFY_BROKER_ROLE_CHANGED, header, toJsonBytes(syncStateSetOf(set)))
        .catch((error) => logger.warn(`${address} learns of its master at its next poll: ${errorText(error)}`));
    }
  }
}
