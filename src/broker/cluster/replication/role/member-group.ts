// Watches which brokers of the group are registered. With enableSlaveActingMaster, the slave with the lowest id stands
// in while the master is away. At its start, a broker talks to the others before it registers. That lets a returning
// master take back the progress of the slave that stood in for it. RocketMQ calls this syncBrokerMemberGroup and
// BrokerPreOnlineService.
//
// When a master returns for which a slave has acted, it copies the slave's progress before it registers with the name
// servers, unless `skipPreOnline=true`. If the slave's log lacked an operator's last administrative change, the master
// copies only the progress of timed and delayed messages, and logs a warning. Consumers, retries and transactions then
// repeat what the slave had already done.
//
// A timed message stays with the slave until it is due, so that a recall still finds it after the master has returned.
// A message that is due beyond `timerRollWindowSlot`, by default two days, must be stored again on its way, which only
// the master can do. If that step falls due while the slave acts, the master takes it when it returns. The master then
// repeats the timed messages that the slave has delivered since the step was due, but only if the slave has restarted
// meanwhile, or if one of the two runs RocketMQ.
//
// A new slave acts as master only after it has copied the master's topics, offsets and other state once.

import { type AutoSwitchHAService, DefaultHAService } from '../../../../cluster/replication/ha/index.ts';
import { GantryError, Rounds, type Timer, waitFor } from '../../../../common/index.ts';
import { SYNC_BROKER_MEMBER_PREFIX } from '../../../../protocol/index.ts';
import { MASTER_ID, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { type NameServers, topicRoute } from '../../../base/name-servers.ts';
import type { HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import type { Member, Registration } from './member.ts';
import { PeerBroker } from './peer-broker.ts';
import { registeredMembers } from './registered-members.ts';
import type { StateFollower } from './role.ts';

export type MemberGroupDependencies = Pick<
  Member,
  'config' | 'peerClock' | 'logger' | 'store' | 'role' | 'reach' | 'brokerAddress'
> & {
  readonly state: Pick<StateFollower, 'replay' | 'takeProgress'> & { readonly lacksSnapshot: boolean };
};

/** The part of the broker that copies the log. The class Replication implements it. */
interface Streams {
  readonly ha: DefaultHAService | AutoSwitchHAService;
  readonly haAddress: string | undefined;
  follow(masterAddr: string, haAddress: string): Promise<void>;
}

const TIMEOUT_MS = 3000;
/** A start waits at most CONNECT_MS for master and slave to connect, and checks every POLL_INTERVAL_MS. */
const CONNECT_MS = 10_000;
const POLL_INTERVAL_MS = 50;
/** After a master has announced its return, a slave waits this long before standing in for it again. */
const RETURN_MS = 20_000;

export class MemberGroup {
  readonly #deps: MemberGroupDependencies;
  readonly #registration: Registration;
  readonly #streams: Streams;
  readonly #rounds: Rounds;
  #heartbeats: Timer | undefined;
  #expectedUntil = Number.NEGATIVE_INFINITY;

  constructor(deps: MemberGroupDependencies, registration: Registration, streams: Streams) {
    const { config, logger, peerClock: clock, role, store } = deps;
    this.#deps = deps;
    this.#registration = registration;
    this.#streams = streams;
    this.#rounds = new Rounds({
      clock,
      logger,
      failure: `cannot agree with the other brokers of ${config.brokerName}`,
      work: () => this.#poll(),
      pauseMs: () => config.syncBrokerMemberGroupPeriod,
    });
    const checksGroup = config.enableSlaveActingMaster && config.totalReplicas > 1 && !config.skipPreOnline;
    if (checksGroup && !store.config.enableControllerMode) role.awaitRoleFrom('group-check');
  }

  start(): Promise<void> {
    const { config, peerClock } = this.#deps;
    this.#heartbeats = peerClock.every(config.brokerHeartbeatInterval, () => {
      this.#registration.heartbeat(config.compatibleWithOldNameSrv);
    });
    return this.#rounds.run();
  }

  stop(): void {
    this.#heartbeats?.cancel();
    this.#rounds.stop();
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.NOTIFY_MIN_BROKER_ID_CHANGE, (request) => {
      if (this.#heartbeats !== undefined) void this.#rounds.run();
      request.respond(ResponseCode.SUCCESS);
    });
  }

  /**
   * Stops acting as master. The returning master is about to fetch this slave's progress, which must not change
   * afterwards.
   */
  expectMaster(): Promise<void> {
    this.#expectedUntil = this.#deps.peerClock.monotonic() + RETURN_MS;
    return this.#deps.role.act(false);
  }

  async #poll(): Promise<void> {
    const { brokerAddress, config, peerClock, role, state, store } = this.#deps;
    const registered = await this.#members();
    if (this.#rounds.stopped) return;
    const others = new Map([...registered].filter(([id, at]) => id !== config.brokerId && at !== brokerAddress));
    role.members = others;
    if (!config.enableSlaveActingMaster) return;
    const { ha } = this.#streams;
    if (ha instanceof DefaultHAService) ha.aliveReplicas = others.size + 1;
    if (!role.isOnline) return store.config.enableControllerMode ? undefined : this.#goOnline(others);
    if (others.has(MASTER_ID)) this.#expectedUntil = Number.NEGATIVE_INFINITY;
    // A name server that has just started may not know the master yet, although this slave still receives its log.
    const isAway = registered.size > 0 && !role.hasMaster;
    const isFirst = [...others.keys()].every((id) => id > config.brokerId);
    // Without its master's progress, a slave would deliver all delayed and timed messages of its log again.
    const isNeeded = isAway && isFirst && !state.lacksSnapshot;
    // The slave first applies the operator's changes that only its log has. Otherwise it would serve without them, and
    // the returning master would reject its offsets.
    if (isNeeded && role.isSlave && !role.isActing) await state.replay();
    await role.act(isNeeded && peerClock.monotonic() >= this.#expectedUntil);
  }

  async #goOnline(others: ReadonlyMap<number, string>): Promise<void> {
    const { config, reach, role, store } = this.#deps;
    const master = others.get(MASTER_ID);
    if (!role.isSlave) await this.#takeBack([...others.values()]);
    else if (master !== undefined) {
      const haAddress = await new PeerBroker(reach.invoke, master).haAddress();
      if (haAddress === undefined) throw new GantryError('RESPONSE', `the master ${master} has no port for slaves`);
      await this.#streams.follow(master, haAddress);
      await this.#until(() => this.#streams.ha.isFollowing, `the log of ${haAddress} does not arrive`);
    }
    if (this.#rounds.stopped) return;
    const { brokerRole } = store.config;
    await role.become({ brokerRole, brokerId: config.brokerId, by: 'group-check', masterAddr: master });
  }

  async #takeBack(slaves: readonly string[]): Promise<void> {
    const { brokerAddress: masterAddress, logger, reach, state, store } = this.#deps;
    const { ha, haAddress: masterHaAddress } = this.#streams;
    const own = { masterAddress, masterHaAddress, masterFlushOffset: store.watermarks.flushed };
    for (const address of slaves) await new PeerBroker(reach.invoke, address).ask('EXCHANGE_BROKER_HA_INFO', own);
    const isConnected = (): boolean => ha.runtimeInfo().haConnectionInfo.length >= slaves.length;
    await this.#until(isConnected, `not all of the slaves ${slaves.join(', ')} connect to ${masterHaAddress}`);
    for (const address of slaves) {
      if (this.#rounds.stopped || (await state.takeProgress(address))) continue;
      logger.warn(
        `the slave ${address} lacks a change by an operator, so its offsets are not taken, and more may be repeated`,
      );
    }
  }

  async #until(condition: () => boolean, failure: string): Promise<void> {
    const limits = { limitMs: CONNECT_MS, everyMs: POLL_INTERVAL_MS, isCancelled: () => this.#rounds.stopped };
    if (await waitFor(this.#deps.peerClock, condition, limits)) return;
    throw new GantryError('REMOTING_TIMEOUT', `${failure} (skipPreOnline=true starts without this check)`);
  }

  async #members(): Promise<Map<number, string>> {
    const { config, reach, role } = this.#deps;
    const { brokerName } = config;
    const all = (): string[] => this.#registration.states().map(({ address }) => address);
    const servers: NameServers = role.isOnline ? reach : { invoke: reach.invoke, nameServers: all };
    if (config.compatibleWithOldNameSrv) {
      const route = await topicRoute(servers, SYNC_BROKER_MEMBER_PREFIX + brokerName);
      const { brokerAddrs = {} } = route?.brokerDatas.find((broker) => broker.brokerName === brokerName) ?? {};
      return new Map(Object.entries(brokerAddrs).map(([id, address]) => [Number(id), address]));
    }
    return await registeredMembers(servers, config, TIMEOUT_MS);
  }
}
