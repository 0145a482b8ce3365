// Collects the state of every server of a cluster. It asks the name servers, then the brokers that they know, then the
// controllers that those brokers name, and last the replicas that only the controllers know. Only RocketMQ's own
// requests are needed, so any of the servers may be a Java one.

import type { Finding } from '../../broker/index.ts';
import {
  type AdminRequests,
  type BrokerPlace,
  type Routes as KnownBrokers,
  possiblyWaiting,
  routesIn,
} from '../../client/index.ts';
import type { Rival } from '../../cluster/controller/index.ts';
import type { Conflict, MissingTopic } from '../../cluster/namesrv/index.ts';
import { type Clock, errorText, isSlaveRole, pause } from '../../common/index.ts';
import { consumedHoursIn, type LogExtent, lacksOldLog, logExtentOf } from '../../protocol/index.ts';
import { parseJson } from '../../remoting/index.ts';
import { type BrokerGroups, byKey, clusterLag } from './cluster-lag.ts';
import { definitionFindings } from './definition-checks.ts';
import { moveFindings } from './move-checks.ts';
import { PROMPT_MS, promptReport, type Reported, reportOf } from './reports.ts';
import { type Unanswered, unanswered } from './silence.ts';

export interface SurveyOptions {
  readonly requests: AdminRequests;
  readonly clock: Clock;
  /** The survey begins at these name servers, or at one broker. In the second case it covers that broker's group. */
  readonly start: { nameServers: readonly string[] } | { broker: string };
  /** Reads all tables of all masters, which costs too much for a survey that is repeated. */
  readonly comparesDefinitions?: boolean;
  /** Limits the survey to some broker groups. */
  readonly covers?: (broker: BrokerPlace) => boolean;
}

/** The first certificate of a server to expire, and that server's time. */
export interface CertificateState {
  readonly path: string;
  readonly atMs: number;
  readonly nowMs: number;
}

export interface NameServerState extends Unanswered {
  readonly address: string;
  /** False if only a broker has named the server. Its address may then mean nothing outside that broker's network. */
  readonly isGiven: boolean;
  readonly routes?: Routes;
  readonly settings?: ReadonlyMap<string, string> | undefined;
  readonly certificate?: CertificateState;
}

export interface MemberState extends BrokerPlace, Reported {
  /** Empty if the broker has not answered. */
  readonly settings: ReadonlyMap<string, string>;
  /** The settings that the user has written. It is undefined if the broker does not say. */
  readonly written?: ReadonlySet<string> | undefined;
  readonly isMaster: boolean;
  /**
   * How many bytes a slave is short of the point where its master's log ended `CATCH_UP_MS` earlier. It is absent if
   * the slave has reached that point.
   */
  readonly missingBytes?: number;
  /** The unexpired log that the member at `holder` has before this one's begins. It is absent if there is none. */
  readonly missingOld?: { readonly bytes: number; readonly holder: string };
  /** How many bytes a slave's log has beyond its master's, in a group with fixed roles. It is absent if there are none. */
  readonly surplusBytes?: number;
  /** The address that the broker advertises, if the broker can't be reached at that address from this machine. */
  readonly deadAddress?: string;
}

export interface ControllerState extends Unanswered {
  readonly address: string;
  /** The name of the group of controllers. */
  readonly group?: string | undefined;
  readonly peers: readonly string[];
  readonly isLeader: boolean;
  readonly knowsLeader: boolean;
  readonly settings?: ReadonlyMap<string, string> | undefined;
  readonly certificate?: CertificateState;
}

/** What the leading controller knows of a broker group. */
export interface ReplicaSet {
  readonly masterAddress?: string;
  readonly masterBrokerId?: number;
  readonly masterEpoch?: number;
  readonly syncStateSetEpoch?: number;
  /** The time of the first unclean election that no operator has acknowledged. Only Gantry's controller sends it. */
  readonly gantryUncleanAtMs?: number;
  /** These replicas outside the sync state set have every acknowledged message. */
  readonly gantryEligible?: readonly number[];
  /** These replicas are down, and another one has their last address. */
  readonly gantryAddressReused?: readonly number[];
  readonly gantryRivals?: readonly Rival[];
  readonly inSyncReplicas: ReadonlyArray<{ brokerId: number; brokerAddress: string; alive?: boolean }>;
  readonly notInSyncReplicas: ReplicaSet['inSyncReplicas'];
}

/** The controllers of one `controllerAddr`. */
export interface ControllerGroup {
  readonly members: readonly ControllerState[];
  readonly brokerNames: readonly string[];
  /** The sets are keyed by broker name. They are undefined if no leader has answered. */
  readonly sets: Readonly<Record<string, ReplicaSet>> | undefined;
}

type ControlledBroker = Pick<MemberState, 'address' | 'brokerName' | 'settings'>;

export interface Survey {
  readonly nameServers: readonly NameServerState[];
  readonly controllers: readonly ControllerGroup[];
  readonly members: readonly MemberState[];
  /** The lag comes from the masters that have answered, and from a slave where a broker group has no master. */
  readonly lag: readonly BrokerGroups[];
  /** Why `lag` is empty although brokers have answered. */
  readonly lagError?: string;
  /** Where the masters differ in topics, groups, users or quotas. */
  readonly definitions?: readonly Finding[];
}

export const CATCH_UP_MS = 1200;
const CATCH_UP_POLL_MS = 200;
const LOOPBACK = /^(127\.[\d.]+|localhost|\[::1\]):/;

/** @throws GantryError if none of the given name servers answers. */
export async function surveyCluster(options: SurveyOptions): Promise<Survey> {
  const { clock, requests, start } = options;
  const quick = requests.within(PROMPT_MS);
  const members = new Map<string, MemberState>();
  let covers = options.covers ?? (() => true);
  const asked = new Map<string, Promise<MemberState>>();
  const ask = (place: BrokerPlace): Promise<MemberState> | MemberState => {
    const state = members.get(place.address) ?? asked.get(place.address) ?? askMember(requests, place).then(lookAhead);
    asked.set(place.address, Promise.resolve(state));
    return state;
  };
  // Each server is asked as soon as any other has named it, and the steps below find the answers under way. So the waits
  // for servers that hang overlap, and don't add up.
  const once = quick.remembering();
  const ends = new Map<string, Promise<LogRange>>();
  const askEarly = (places: readonly BrokerPlace[]): void => places.filter(covers).forEach(ask);
  const askNames = async (address: string, isGiven: boolean, failures?: unknown[]): Promise<NameServerState> => {
    const state = await askNameServer(once, address, isGiven, failures);
    askEarly(placesIn([state]));
    return state;
  };
  const lookAhead = (member: MemberState): MemberState => {
    for (const address of nameServersOf(member)) void askNames(address, false);
    for (const address of controllersOf(member)) {
      void askController(once, address).then(async ({ isLeader }) => {
        if (isLeader) askEarly(replicaPlaces([{ sets: await setsAt(once, address, [member.brokerName]) }], [member]));
      });
    }
    if (member.isMaster) ends.set(member.address, logOf(quick, clock, member));
    return member;
  };
  const visit = async (places: readonly BrokerPlace[]): Promise<void> => {
    for (const state of await Promise.all(places.filter(covers).map(ask))) {
      if (![...members.values()].includes(state)) members.set(state.address, state);
    }
  };

  const nameServers: NameServerState[] = [];
  if ('broker' in start) {
    const first = await askMember(requests, { cluster: '', brokerName: '', address: start.broker });
    // The others know this broker by the address that it advertises.
    members.set(first.report?.broker.address ?? first.address, first);
    covers = ({ brokerName }) => brokerName === first.brokerName;
    lookAhead(first);
  } else {
    const failures: unknown[] = [];
    nameServers.push(...(await Promise.all(start.nameServers.map((address) => askNames(address, true, failures)))));
    if (failures.length > 0 && failures.length === nameServers.length) throw failures[0];
    const gone = nameServers.flatMap(({ routes }) => (routes === undefined ? [] : possiblyWaiting(routes)));
    const states = await Promise.all(gone.filter(covers).map(ask));
    await visit([...placesIn(nameServers), ...states.filter(isElected)]);
  }
  const named = new Set([...members.values()].flatMap(nameServersOf));
  for (const { address } of nameServers) named.delete(address);
  const [more, controllers] = await Promise.all([
    Promise.all([...named].map((address) => askNames(address, false))),
    askControllerGroups(once, [...members.values()]),
  ]);
  nameServers.push(...more);
  await visit([...placesIn(nameServers), ...replicaPlaces(controllers, [...members.values()])]);
  // A master that has withdrawn is in no route, and without a leading controller only its slaves name it.
  const followed = await Promise.all(followedMasters([...members.values()]).map(ask));
  await visit(followed.filter(({ error }) => error === undefined));

  const current = [...members.values()].filter((member) => !isFormerAddress(member, controllers, nameServers));
  const groups = byKey(current, ({ brokerName }) => brokerName);
  const masters = groups.flatMap((group) => group.find(({ isMaster }) => isMaster) ?? []);
  const answering = nameServers.filter(({ error }) => error === undefined).map(({ address }) => address);
  const [compared, lag, differences, moves] = await Promise.all([
    Promise.all(groups.map((group) => compareLogs(quick, clock, group, ends))),
    lagOf(requests, groups, clock.now()),
    options.comparesDefinitions ? definitionFindings(quick, masters) : [],
    options.comparesDefinitions ? moveFindings(quick, masters, answering) : [],
  ]);
  return { nameServers, controllers, members: compared.flat(), definitions: [...differences, ...moves], ...lag };
}

/** Returns the masters that slaves follow under a controller, in the groups in which none was found. */
function followedMasters(members: readonly MemberState[]): BrokerPlace[] {
  return members.flatMap(({ brokerName, cluster, report, settings }) => {
    const address = report?.broker.replication.master?.address;
    if (address === undefined || settings.get('enableControllerMode') !== 'true') return [];
    const isFound = members.some(
      (one) => one.brokerName === brokerName && (one.isMaster || advertised(one) === address),
    );
    return isFound ? [] : { cluster, brokerName, address };
  });
}

/** Name servers remember a broker that has gone, but its controller knows whether it has moved, or was a clone. */
function isFormerAddress(
  { address, brokerName, error }: MemberState,
  controllers: readonly ControllerGroup[],
  nameServers: readonly NameServerState[],
): boolean {
  if (error === undefined) return false;
  const replicas = replicaPlaces(controllers, []).filter((place) => place.brokerName === brokerName);
  const routed = nameServers.flatMap(({ routes }) => routes?.brokers ?? []);
  return replicas.length > 0 && ![...replicas, ...routed].some((place) => place.address === address);
}

/** Whether a broker stays out of its group because another has its id. It then neither copies nor registers. */
export function isRefused({ report }: MemberState): boolean {
  return report?.findings.some(({ id }) => id === 'identity-taken') === true;
}

/** The address by which name servers, controllers and clients know a broker. */
export function advertised({ address, report }: MemberState): string {
  return report?.broker.address ?? address;
}

async function askNameServer(
  requests: AdminRequests,
  address: string,
  isGiven: boolean,
  failures: unknown[] = [],
): Promise<NameServerState> {
  try {
    const routes = await routesAt(requests, address);
    const config = await configOf(requests, address, 'GET_NAMESRV_CONFIG');
    return { address, isGiven, routes, ...config };
  } catch (error) {
    failures.push(error);
    return { address, isGiven, ...unanswered(error) };
  }
}

async function configOf(
  requests: AdminRequests,
  address: string,
  request: 'GET_NAMESRV_CONFIG' | 'GET_CONTROLLER_CONFIG',
): Promise<Pick<NameServerState, 'certificate' | 'settings'>> {
  const answer = await requests.ask(address, request, null).catch(() => undefined);
  if (answer === undefined) return { settings: undefined };
  const { gantryCertificate: path, gantryCertificateExpiry: atMs, gantryNow: nowMs } = answer.ext;
  const lines = Buffer.from(answer.body)
    .toString()
    .matchAll(/^([^=\n]+)=(.*)$/gm);
  const settings = new Map(Array.from(lines, ([, key, value]) => [key!, value!]));
  return { settings, ...(path !== undefined && { certificate: { path, atMs: Number(atMs), nowMs: Number(nowMs) } }) };
}

function placesIn(nameServers: readonly NameServerState[]): BrokerPlace[] {
  return nameServers.flatMap(({ routes }) => (routes === undefined ? [] : [...routes.brokers, ...routes.lost]));
}

async function askMember(requests: AdminRequests, place: BrokerPlace): Promise<MemberState> {
  const { address } = place;
  try {
    const { values: settings, written } = await requests.within(PROMPT_MS).brokerSettings(address);
    const reported = await reportOf(requests, address);
    const own = reported.report?.broker;
    const state = {
      ...reported,
      cluster: own?.cluster ?? settings.get('brokerClusterName') ?? place.cluster,
      brokerName: own?.name ?? settings.get('brokerName') ?? place.brokerName,
      settings,
      written,
      isMaster: !isSlaveRole(own?.replication.role ?? settings.get('brokerRole')),
    };
    if (own === undefined || own.address === address) return state;
    const there = await promptReport(requests, own.address).catch(() => undefined);
    return there?.report?.broker.bootMs === own.bootMs ? state : { ...state, deadAddress: own.address };
  } catch (error) {
    const { cluster, brokerName } = place;
    return { cluster, brokerName, address, settings: new Map(), isMaster: false, ...unanswered(error) };
  }
}

export function nameServersOf(member: MemberState): string[] {
  const own = member.report?.broker.network.nameServers.map(({ address }) => address);
  return (own ?? listed(member.settings.get('namesrvAddr'))).map((address) => seenFromHere(address, member.address));
}

function listed(addresses: string | undefined): string[] {
  return addresses?.match(/[^\s;]+:\d+/g) ?? [];
}

/** A loopback address in the settings of a server on another machine means that machine. */
function seenFromHere(address: string, server: string): string {
  if (!LOOPBACK.test(address) || LOOPBACK.test(server)) return address;
  return server.slice(0, server.lastIndexOf(':')) + address.slice(address.lastIndexOf(':'));
}

function controllersOf({ address, settings }: ControlledBroker): string[] {
  if (settings.get('enableControllerMode') !== 'true') return [];
  return listed(settings.get('controllerAddr')).map((one) => seenFromHere(one, address));
}

/**
 * Asks the controllers that these brokers name. Each group of controllers is asked about the broker names in `names`,
 * or by default about the brokers that named it.
 */
export function askControllerGroups(
  requests: AdminRequests,
  members: readonly ControlledBroker[],
  names?: readonly string[],
): Promise<ControllerGroup[]> {
  const controlled = members.filter(({ settings }) => settings.get('enableControllerMode') === 'true');
  return Promise.all(
    byKey(controlled, (member) => controllersOf(member).sort().join()).map((brokers) =>
      askControllers(
        requests,
        controllersOf(brokers[0]!),
        names ?? [...new Set(brokers.map(({ brokerName }) => brokerName))],
      ),
    ),
  );
}

export async function askControllers(
  requests: AdminRequests,
  addresses: readonly string[],
  brokerNames: readonly string[],
): Promise<ControllerGroup> {
  const members = await Promise.all(addresses.map((address) => askController(requests, address)));
  // The controllers may know members that the brokers' settings leave out. The two lists may spell a host differently,
  // so the controllers' list is used only if it is longer.
  const peers = members.find((member) => member.peers.length > addresses.length)?.peers ?? [];
  const others = peers.filter((peer) => !addresses.includes(peer));
  members.push(...(await Promise.all(others.map((address) => askController(requests, address)))));
  for (const { address } of members.filter(({ isLeader }) => isLeader)) {
    const sets = await setsAt(requests, address, brokerNames);
    if (sets !== undefined) return { members, brokerNames, sets };
  }
  return { members, brokerNames, sets: undefined };
}

function setsAt(requests: AdminRequests, leader: string, names: readonly string[]): Promise<ControllerGroup['sets']> {
  return requests
    .ask(leader, 'CONTROLLER_GET_SYNC_STATE_DATA', null, { body: JSON.stringify(names) })
    .then(({ body }) => (parseJson(body) as { replicasInfoTable?: ControllerGroup['sets'] }).replicasInfoTable ?? {})
    .catch(() => undefined);
}

async function askController(requests: AdminRequests, address: string): Promise<ControllerState> {
  try {
    const { ext } = await requests.ask(address, 'CONTROLLER_GET_METADATA_INFO', null);
    // The list has the form n0:host:port;n1:host:port.
    const peers = listed(ext['peers']).map((peer) => seenFromHere(peer.replace(/^[^:[]+:(?=.+:)/, ''), address));
    const config = await configOf(requests, address, 'GET_CONTROLLER_CONFIG');
    const isLeader = ext['isLeader'] === 'true';
    const knowsLeader = Boolean(ext['controllerLeaderAddress']);
    return { address, group: ext['group'], peers, isLeader, knowsLeader, ...config };
  } catch (error) {
    return { address, peers: [], isLeader: false, knowsLeader: false, ...unanswered(error) };
  }
}

/**
 * Returns all replicas that the controllers know, including those that are down. Their cluster names are taken from
 * `members`.
 */
export function replicaPlaces(
  controllers: ReadonlyArray<Pick<ControllerGroup, 'sets'>>,
  members: readonly BrokerPlace[],
): BrokerPlace[] {
  return controllers.flatMap(({ sets = {} }) =>
    Object.entries(sets).flatMap(([brokerName, { inSyncReplicas = [], notInSyncReplicas = [] }]) => {
      const cluster = members.find((member) => member.brokerName === brokerName)?.cluster ?? '';
      const replicas = [...inSyncReplicas, ...notInSyncReplicas];
      return replicas.map(({ brokerAddress: address }) => ({ cluster, brokerName, address }));
    }),
  );
}

export function isElected({ settings }: MemberState): boolean {
  return settings.get('enableControllerMode') === 'true' || settings.get('enableDLegerCommitLog') === 'true';
}

interface LogRange extends LogExtent {
  readonly atMs: number;
}

async function logOf(requests: AdminRequests, clock: Clock, { address }: MemberState): Promise<LogRange> {
  type Info = { table?: Record<string, string> };
  const { table } = (await requests.json<Info>(address, 'GET_BROKER_RUNTIME_INFO').catch(() => undefined)) ?? {};
  return { ...logExtentOf(table), atMs: clock.monotonic() };
}

/**
 * Finds the slaves that are behind. A busy master is always ahead, so comparing the ends of two logs says little.
 * Instead, the master's end is noted once, and each slave gets `CATCH_UP_MS` to reach it. A member that stops answering
 * meanwhile is not reported as behind.
 */
async function compareLogs(
  requests: AdminRequests,
  clock: Clock,
  group: MemberState[],
  ends: ReadonlyMap<string, Promise<LogRange>>,
): Promise<MemberState[]> {
  const masters = group.filter(({ isMaster }) => isMaster);
  if (masters.length !== 1 || group.length === 1) return group;
  const target = await ends.get(masters[0]!.address)!;
  const logs = new Map([[masters[0]!, target]]);
  const follow = async (slave: MemberState): Promise<MemberState> => {
    for (;;) {
      const askedMs = clock.monotonic();
      const log = await logOf(requests, clock, slave);
      const missingBytes = target.end - log.end;
      // The master is asked after the slave, so that its log has all that the slave can have copied from it.
      const isAhead = missingBytes < 0 && !isElected(slave);
      const surplusBytes = isAhead ? log.end - (await logOf(requests, clock, masters[0]!)).end : 0;
      if (surplusBytes > 0) return { ...slave, surplusBytes };
      // A slave that does not follow its master may have the better log, and must not be advised to give that up.
      const isApart = slave.report?.broker.replication.master?.connected === false;
      if (missingBytes <= 0 && !isApart) logs.set(slave, log);
      // Just after an election, a follower has yet to learn its master's address from the name servers.
      const isSearching = isApart && isElected(slave);
      const isOver = askedMs - target.atMs >= CATCH_UP_MS;
      if (!(missingBytes > 0) && (!isSearching || isOver || Number.isNaN(missingBytes))) return slave;
      if (isOver) return { ...slave, missingBytes };
      await pause(clock, CATCH_UP_POLL_MS);
      if (isSearching) slave = { ...slave, ...(await reportOf(requests, slave.address).catch(() => undefined)) };
    }
  };
  const followed = await Promise.all(group.map((one) => (one.isMaster || one.error !== undefined ? one : follow(one))));
  return followed.map((member) => withMissingOld(member, masters[0]!, logs, clock.now()));
}

/** Compares a member's log with the one that begins first. `logs` has the master, then the slaves that have caught up. */
function withMissingOld(one: MemberState, master: MemberState, logs: Map<MemberState, LogRange>, nowMs: number) {
  const log = logs.get(one);
  // With a bucket, the members remove their files at different times, and the backup has the older log. A master reads
  // from there even while it does not upload, as just after its election.
  const bucket = master.report?.broker.bucket;
  const sources = [...logs].filter(([other, { begin }]) => begin >= 0 && (other === master || !bucket));
  const [holder, oldest] = sources.sort(([, a], [, b]) => a.begin - b.begin)[0] ?? [];
  if (log === undefined || oldest === undefined || bucket?.state === 'uploading') return one;
  const limit = (setting: string): number => Number(master.settings.get(setting));
  const heldFrom = logs.get(master)?.heldFrom ?? Number.POSITIVE_INFINITY;
  const keptFrom = logs.get(master)?.keptFrom ?? Number.POSITIVE_INFINITY;
  const hours = consumedHoursIn(master.settings, master.written);
  const kept = { hours, bytes: limit('gantryLocalReservedBytes'), heldFrom, keptFrom };
  if (!lacksOldLog(log, oldest.begin, kept, nowMs)) return one;
  if (Math.min(log.begin, log.keptFrom) > keptFrom) {
    const bytes = Math.max(0, log.begin - logs.get(master)!.begin) + (master.report?.broker.retention.kept?.bytes ?? 0);
    return { ...one, missingOld: { bytes, holder: advertised(master) } };
  }
  return { ...one, missingOld: { bytes: log.begin - oldest.begin, holder: advertised(holder!) } };
}

async function lagOf(
  requests: AdminRequests,
  groups: readonly MemberState[][],
  nowMs: number,
): Promise<Pick<Survey, 'lag' | 'lagError'>> {
  const serving = groups.flatMap(
    (group) => group.find(({ isMaster }) => isMaster) ?? group.find(({ error }) => error === undefined) ?? [],
  );
  try {
    return { lag: await clusterLag(requests, serving, nowMs) };
  } catch (error) {
    return { lag: [], lagError: errorText(error) };
  }
}

/** A Java name server reports neither missing topics nor conflicts. */
interface Routes extends KnownBrokers {
  /** Consumers ask for these topics, which no broker has registered. */
  readonly missingTopics?: readonly MissingTopic[];
  readonly conflicts?: readonly Conflict[] | undefined;
}

async function routesAt(requests: AdminRequests, nameServer: string): Promise<Routes> {
  type Info = { gantryMissingTopics?: MissingTopic[]; gantryConflicts?: Conflict[] };
  const info = await requests.json<Info>(nameServer, 'GET_BROKER_CLUSTER_INFO', { gantryLost: true });
  return { ...routesIn(info), missingTopics: info?.gantryMissingTopics ?? [], conflicts: info?.gantryConflicts };
}
