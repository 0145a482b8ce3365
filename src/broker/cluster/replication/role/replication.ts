// Sets up replication between a master and its slaves: serves the log to slaves, copies it from the master and, in
// controller mode, takes this broker's role from the controller. This file is loaded only if the broker has a
// replication port.

import type { ReplicaAccess } from '../../../../auth/index.ts';
import {
  type AutoSwitchHAService,
  DefaultHAService,
  guardedNetwork,
  type Witness,
} from '../../../../cluster/replication/ha/index.ts';
import { errorText, Rounds, waitFor } from '../../../../common/index.ts';
import {
  addressText,
  type ExtFields,
  type RemotingClient,
  type Request,
  RequestCode,
  ResponseCode,
  toJsonBytes,
} from '../../../../remoting/index.ts';
import type { EpochEntry } from '../../../../store/log/history/index.ts';
import { readInteger, readList, readObject, toInteger } from '../../../base/json-fields.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import type { Elector } from './elector.ts';
import { tokenFields, witnessOf } from './link-tokens.ts';
import type { Registration } from './member.ts';
import { MemberGroup, type MemberGroupDependencies } from './member-group.ts';
import { type OwnAddressDependencies, OwnAddresses } from './own-address.ts';
import { PeerBroker } from './peer-broker.ts';
import { type ControllerRoleDependencies, ReplicasManager } from './replicas-manager.ts';
import { watchRoute } from './route-watch.ts';
import { withdrawWhenCutOff } from './withdrawal.ts';

export type ReplicationDependencies = ControllerRoleDependencies &
  MemberGroupDependencies &
  OwnAddressDependencies & {
    readonly settings: { onChange(keys: ['lockInStrictMode'], listener: () => void): void };
    readonly topics: { readonly size: number };
  };

/** Copies the log of a starting master with a fixed role back from a slave that has more. */
export interface MasterStart {
  /** The address of the slave whose log is being copied. */
  readonly lender: string | undefined;
  /** Keeps the broker offline if a slave has, or may have, a longer log. */
  check(): Promise<void>;
  /** Calls `then` once the broker is master. */
  start(then: () => Promise<void>): Promise<void>;
  stop(): void;
}

/** While a slave has no master, it registers with the name servers at this interval, plus 1 ms for each topic. */
const FIND_MASTER_MS = 1000;
/** How long a stopping master waits at most for its slaves to catch up, and how often it checks. */
const DRAIN_MS = 2000;
const DRAIN_POLL_MS = 20;

export class Replication {
  readonly ha: DefaultHAService | AutoSwitchHAService;
  /** `ip:port` that slaves connect to; undefined if the port could not be opened. */
  haAddress: string | undefined;
  readonly #deps: ReplicationDependencies;
  readonly #registration: Registration;
  readonly #replicas: ReplicasManager | undefined;
  #group: MemberGroup | undefined;
  /** How far the master had synced its log. Only the HA status uses it. 0 means that it is not known. */
  #masterFlushOffset = 0;
  /** Only a master with a fixed role has this. */
  readonly #copyBack: MasterStart | undefined;
  readonly #ownAddresses: OwnAddresses | undefined;
  readonly #search: Rounds;
  #endRouteWatch: (() => void) | undefined;
  #endCutOffWatch: (() => void) | undefined;

  /** @throws GantryError CONFIG_FILE if the store belongs to another group. */
  constructor(
    deps: ReplicationDependencies,
    registration: Registration,
    client: RemotingClient,
    access: ReplicaAccess,
    copyBack: (ha: DefaultHAService) => MasterStart,
    ownHosts?: () => readonly string[],
  ) {
    const network = guardedNetwork(access, client.network);
    const { config, logger, failStop, peerClock: clock, role, store } = deps;
    const { enableSlaveActingMaster } = config;
    this.#deps = deps;
    this.#registration = registration;
    this.#ownAddresses = ownHosts && new OwnAddresses(deps, ownHosts);
    const ways = {
      ownAddress: (haAddress: string) => this.#ownAddressOf(haAddress),
      witness: (haAddress: string) => this.#witnessOf(haAddress),
    };
    const isElected = store.config.enableControllerMode;
    this.#replicas = isElected ? new ReplicasManager(deps, client, network, ways) : undefined;
    const master = { masterForks: () => this.#masterForks(), masterMinimum: () => this.#masterMinimum() };
    const fixed = { store, network, clock, logger, failStop, enableSlaveActingMaster, ...ways, ...master };
    this.ha =
      this.#replicas?.ha ?? new DefaultHAService({ ...fixed, readOlder: deps.backup?.readOlder, leadsLater: true });
    if (this.ha instanceof DefaultHAService && !role.isSlave) this.#copyBack = copyBack(this.ha);
    if (enableSlaveActingMaster || config.lockInStrictMode) this.#group = new MemberGroup(deps, registration, this);
    deps.settings.onChange(['lockInStrictMode'], () => {
      if (this.#group !== undefined || !config.lockInStrictMode) return;
      this.#group = new MemberGroup(deps, registration, this);
      void this.#group.start();
    });
    registration.whenMasterNamed((masterAddr, haAddress) => void this.follow(masterAddr, haAddress));
    this.#search = new Rounds({
      clock,
      logger,
      failure: 'cannot find the master',
      // The answer to a slave's registration names its master.
      work: async () => (role.isOnline && !role.hasMaster ? registration.registerAll() : undefined),
      pauseMs: () => FIND_MASTER_MS + deps.topics.size,
    });
  }

  /** Undefined unless a controller elects the master. */
  get elector(): Elector | undefined {
    return this.#replicas;
  }

  /** The epochs of this log, the oldest first. Only a controller's elections make any. */
  get epochs(): EpochEntry[] {
    return this.#replicas?.ha.epochEntries ?? [];
  }

  /**
   * Opens the replication port. A master with a fixed role also finds out whether a slave has a longer log.
   * @throws GantryError if the port can't be opened, in controller mode or on a SYNC_MASTER with inSyncReplicas > 1.
   * Any other broker only logs a warning.
   */
  async listen(host: string, port: number): Promise<void> {
    const { config, logger, store } = this.#deps;
    try {
      this.haAddress = addressText(config.brokerIP2 || config.brokerIP1, await this.ha.listen(host, port));
    } catch (error) {
      if (
        this.#replicas !== undefined ||
        (store.config.brokerRole === 'SYNC_MASTER' && store.config.inSyncReplicas > 1)
      ) {
        throw error;
      }
      logger.warn(`${errorText(error)}; no slave can copy this broker until haListenPort names a free port`);
    }
    await this.#copyBack?.check();
  }

  /** Resolves after the first try to join the group. If that fails, further tries follow in the background. */
  async start(): Promise<void> {
    const { role, store } = this.#deps;
    this.#endRouteWatch = watchRoute(this.#deps, this.#registration, this.#replicas !== undefined);
    this.#endCutOffWatch = this.#replicas && withdrawWhenCutOff(this.#deps, this.#replicas, this.#registration);
    if (this.#copyBack !== undefined) return await this.#copyBack.start(async () => this.#group?.start());
    if (this.#replicas !== undefined) await this.#replicas.start();
    else if (role.isSlave) {
      this.ha.setMaster(store.config.haMasterAddress || undefined);
      void this.#search.run();
    }
    await this.#group?.start();
  }

  /** If this broker is a slave, starts copying from the given master. Does nothing in controller mode. */
  async follow(masterAddr: string, haAddress: string): Promise<void> {
    const { brokerAddress, role, store } = this.#deps;
    if (this.#replicas !== undefined || !role.isSlave || masterAddr === brokerAddress || this.#search.stopped) return;
    if (role.masterAddr !== masterAddr) {
      role.follow(masterAddr);
      // Topics come first: their settings decide which kind of queue is built from the log.
      await role.synchronized();
    }
    if (role.masterAddr === masterAddr) this.ha.setMaster(store.config.haMasterAddress || haAddress);
    if (store.config.syncMasterFlushOffsetWhenStartup && this.#masterFlushOffset === 0) {
      await this.#noteFlushOffset(masterAddr);
    }
  }

  async #noteFlushOffset(masterAddr: string): Promise<void> {
    const { logger, reach } = this.#deps;
    try {
      const { ext } = await new PeerBroker(reach.invoke, masterAddr).ask('EXCHANGE_BROKER_HA_INFO');
      this.#masterFlushOffset = Number(ext['masterFlushOffset']) || 0;
    } catch (error) {
      logger.warn(`the master ${masterAddr} did not say how far it has flushed: ${errorText(error)}`);
    }
  }

  /** Registers the handlers for replication requests, replacing the defaults used without replication. */
  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.GET_BROKER_HA_STATUS, (request) => {
      const info = this.ha.runtimeInfo();
      info.haClientRuntimeInfo.masterFlushOffset = this.#masterFlushOffset;
      request.respond(ResponseCode.SUCCESS, null, null, toJsonBytes(info));
    });
    registry.register(RequestCode.RESET_MASTER_FLUSH_OFFSET, (request) => {
      if (this.#deps.role.isSlave) this.#masterFlushOffset = Number(request.header.get('masterFlushOffset')) || 0;
      request.respond(ResponseCode.SUCCESS);
    });
    registry.register(RequestCode.EXCHANGE_BROKER_HA_INFO, (request) => this.#exchange(request));
    this.#group?.register(registry);
    this.#replicas?.register(registry);
  }

  /** Stops role changes. Replication continues until `close`, because pending responses may be waiting for it. */
  stop(): void {
    this.#search.stop();
    this.#endRouteWatch?.();
    this.#endCutOffWatch?.();
    this.#copyBack?.stop();
    this.#group?.stop();
    this.#replicas?.stop();
  }

  /** Called once nothing more is being appended, before the store closes. */
  async close(): Promise<void> {
    const { peerClock, store } = this.#deps;
    this.stop();
    const haveAll = (): boolean =>
      this.ha.runtimeInfo().haConnectionInfo.every((slave) => slave.slaveAckOffset >= store.watermarks.wrote);
    await waitFor(peerClock, haveAll, { limitMs: DRAIN_MS, everyMs: DRAIN_POLL_MS });
    this.#replicas?.close();
    await this.ha.close();
  }

  /** Tells a starting master where this slave's log ends, and serves the log if the master asks for it. */
  #offerLog({ header }: Request): ExtFields | null {
    if (!(this.ha instanceof DefaultHAService) || this.haAddress === undefined) return null;
    if (header.bool('gantryLend', false)) this.ha.lend();
    const { state, store } = this.#deps;
    const gantryIncomplete = state.lacksSnapshot || undefined;
    return { gantryLogEnd: store.watermarks.committed, gantryHaAddress: this.haAddress, gantryIncomplete };
  }

  /** The address for clients of the broker whose log this one copies. */
  get #source(): string | undefined {
    return this.#copyBack?.lender ?? this.#deps.role.masterAddr;
  }

  #witnessOf(haAddress: string): Witness | undefined {
    const { reach, store } = this.#deps;
    // With haMasterAddress, the operator has said whose log to copy.
    if (this.#source === undefined || haAddress === store.config.haMasterAddress) return undefined;
    return witnessOf(new PeerBroker(reach.invoke, this.#source));
  }

  async #ownAddressOf(haAddress: string): Promise<string | undefined> {
    const peer = this.#source;
    return peer === undefined ? undefined : await this.#ownAddresses?.find(peer, haAddress);
  }

  async #masterForks(): Promise<number[]> {
    const { reach, role } = this.#deps;
    if (role.masterAddr === undefined) return [];
    const status = await new PeerBroker(reach.invoke, role.masterAddr).json('GET_BROKER_HA_STATUS');
    return (readList(status, 'gantryForks') ?? []).map((fork) => toInteger(fork, 'gantryForks'));
  }

  async #masterMinimum(): Promise<number | undefined> {
    const { reach, role } = this.#deps;
    if (role.masterAddr === undefined) return undefined;
    const info = await new PeerBroker(reach.invoke, role.masterAddr).json('GET_BROKER_RUNTIME_INFO');
    const minimum = readInteger(readObject(info, 'table') ?? {}, 'commitLogMinOffset') ?? -1;
    return minimum < 0 ? undefined : minimum;
  }

  /** A request with `masterHaAddress` announces that the master is back. One without it asks for that address. */
  #exchange(request: Request): void {
    const { brokerAddress, random, role, store } = this.#deps;
    const haAddress = request.header.get('masterHaAddress');
    if (haAddress === undefined) {
      const own = {
        masterAddress: brokerAddress,
        masterFlushOffset: store.watermarks.flushed,
        masterHaAddress: this.haAddress,
      };
      const fields = { ...(role.isSlave ? this.#offerLog(request) : own), ...this.#ownAddresses?.fieldsFor(request) };
      return request.respond(ResponseCode.SUCCESS, null, { ...fields, ...tokenFields(request, random, this.ha) });
    }
    const masterAddr = request.header.get('masterAddress');
    answerLater(request, async (responder) => {
      if (role.isSlave && this.#replicas === undefined) {
        await this.#group?.expectMaster();
        // The master may have returned at another address. A request for its tables would wait long at the old address.
        if (role.masterAddr !== undefined && masterAddr !== undefined) role.follow(masterAddr);
        this.ha.setMaster(store.config.haMasterAddress || haAddress);
      }
      responder.respond(ResponseCode.SUCCESS);
    });
  }
}
