// A cluster with the settings of the manual: a name server, a proxy, one or two broker groups, and controllers if they need any.

import { AdminRequests } from '../../src/client/index.ts';
import { FAILOVER_TIMES, replicaSettings } from '../../src/common/config/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { type Credentials, RemotingClient } from '../../src/remoting/index.ts';
import type { Conf } from '../interop/replicas.ts';
import { DnsServers, NAME, resolveAt } from './dns.ts';
import { cutOff } from './loose-cables.ts';
import { Lan } from './machines.ts';
import type { Plan } from './plan.ts';
import { HOST, OwnProcess, type Server } from './server.ts';
import { Member, SupervisorProcess } from './supervised.ts';

export interface Servers {
  readonly namesrv: Server;
  /** With `--machines`, this lists a name server on each. */
  readonly namesrvAddr: string;
  readonly lan?: Lan | undefined;
  readonly proxy: Server;
  readonly grpcAddr: string;
  /** Returns the settings of a separate proxy on this port. */
  readonly proxyConf?: (port: number) => Conf;
  /** The process of `gantry start`. It is the name server and the proxy too, and has the controller inside. */
  readonly supervisor?: Server;
  readonly controllers: readonly Server[];
  /** Faults hit the first group. A second one shows that they stay there. */
  readonly groups: ReadonlyArray<readonly Server[]>;
  readonly all: readonly Server[];
  /** Only a seed with a fault of the DNS has these. Its servers then know name server and controllers by name. */
  readonly dns?: DnsServers | undefined;
  /** Undefined without ACL. */
  readonly credentials: Credentials | undefined;
  readonly requests: AdminRequests;
}

/** The process of this run, with all its clients. */
export const CLIENTS = 'clients';
export type Link = readonly [Server, Server | typeof CLIENTS];

/** The user of all clients under ACL. A broker creates it at its start, so it is there again after a wipe. */
export const USER = { accessKey: 'admin', secretKey: 'chaos-admin-1' } as const;

const MIB = 1024 * 1024;
export const LOG_FILE_BYTES: number = MIB;
const INNER: Conf = { innerClientAuthenticationCredentials: '{"accessKey":"cluster","secretKey":"chaos-cluster-1"}' };
const CHECKS: Conf = { ...INNER, authenticationEnabled: true, authorizationEnabled: true };
const FIRST_USER = JSON.stringify({ username: USER.accessKey, password: USER.secretKey });

/** Small files, and time limits that a fault of a few seconds exceeds. */
const BROKER: Conf = {
  brokerIP1: HOST,
  mappedFileSizeCommitLog: LOG_FILE_BYTES,
  mappedFileSizeConsumeQueue: 200_000,
  mappedFileSizeTimerLog: MIB,
  maxHashSlotNum: 10_000,
  maxIndexNum: 100_000,
  slaveReadEnable: true,
  transactionTimeOut: 3000,
  transactionCheckInterval: 3000,
  transactionCheckMax: 1000,
};

const ELECTIONS: Conf = {
  controllerHeartBeatTimeoutMills: 4000,
  haMaxTimeSlaveNotCatchup: 4000,
  checkSyncStateSetPeriod: 1000,
};

/** On machines, the servers are known by the names of those. */
const hostOf = (lan: Lan | undefined, at: number): string => lan?.machines[at]?.name ?? HOST;

function roleOf(
  { mode }: Plan,
  lan: Lan | undefined,
  name: string,
  ports: readonly number[],
  at: number,
  controllers: string[],
): Conf {
  if (mode === 'dledger') {
    const dLegerPeers = ports.map((port, n) => `n${n}-${hostOf(lan, n)}:${port + 1}`).join(';');
    return { enableDLegerCommitLog: true, dLegerGroup: name, dLegerSelfId: `n${at}`, dLegerPeers };
  }
  const ha = { brokerIP2: hostOf(lan, at), haListenPort: ports[at]! + 1, totalReplicas: ports.length };
  if (mode === 'controller') {
    // These runs cut no power, and a sync for each send would only slow them. The mode `start` has it.
    // A member of an earlier release has another default.
    const safe = { allAckInSyncStateSet: true, ...replicaSettings({ controllers, replicas: ports.length }).broker };
    return { ...ha, ...(lan === undefined ? ELECTIONS : FAILOVER_TIMES.broker), ...safe, flushDiskType: 'ASYNC_FLUSH' };
  }
  return at === 0
    ? { ...ha, brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 }
    : { ...ha, brokerRole: 'SLAVE', brokerId: 1 };
}

type Processes = Omit<Servers, 'credentials' | 'requests'>;

export async function startServers(dir: string, plan: Plan, portRange: string): Promise<Servers> {
  const processes = await (plan.mode === 'start' ? startTogether : startApart)(dir, plan, portRange);
  const credentials = plan.acl ? USER : undefined;
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger, credentials });
  return { ...processes, credentials, requests: new AdminRequests((...request) => client.invoke(...request)) };
}

/** What the seed asks of all brokers. */
function settingsOf(plan: Plan): Conf {
  // Removing files makes no room on the simulated full disk, so a broker would remove its whole log.
  const withFullDisk = { gantrySegments: 'buffered', cleanFileForciblyEnable: false };
  return {
    ...(plan.faults.some((name) => name.startsWith('full-')) && withFullDisk),
    ...(plan.faults.includes('hang-disk') && { flushDiskType: 'SYNC_FLUSH' }),
    ...(plan.acl && { ...CHECKS, initAuthenticationUser: FIRST_USER }),
    // Off the loopback address, `doctor` warns of a replication port without a login.
    ...(plan.acl && plan.hasMachines && { gantryHaLoginRequired: true }),
    ...plan.settings,
  };
}

/** Runs `gantry start --brokers GROUPS --replicas 3`. */
async function startTogether(dir: string, plan: Plan, portRange: string): Promise<Processes> {
  // Replicas are a thousand ports apart. The next range begins a hundred later, so their ports don't meet.
  const first = Number.parseInt(portRange, 10);
  const ports = { namesrv: first + 2, proxy: first + 7, broker: first + 12 };
  const conf = { ...BROKER, ...ELECTIONS, ...settingsOf(plan), brokerName: 'broker-a' };
  const supervisor = new SupervisorProcess(dir, ports, plan.groups, conf);
  const groups = ['broker-a', 'broker-b'].slice(0, plan.groups).map((brokerName, group) =>
    [0, 1, 2].map((at) => {
      const name = at === 0 ? brokerName : `${brokerName}#${at}`;
      const folder = at > 0 ? `/replicas/${brokerName}-${at}` : group > 0 ? `/brokers/${name}` : '';
      return new Member(dir, name, ports.broker + 10 * group + 1000 * at, supervisor, supervisor.store + folder);
    }),
  );
  await supervisor.start();
  const grpcAddr = `${HOST}:${ports.proxy}`;
  const all = [supervisor, ...groups.flat()];
  return {
    namesrv: supervisor,
    namesrvAddr: supervisor.addr,
    proxy: supervisor,
    supervisor,
    grpcAddr,
    controllers: [],
    groups,
    all,
  };
}

async function startApart(dir: string, plan: Plan, portRange: string): Promise<Processes> {
  const ports = new Ports(portRange, 0);
  const take = (count: number): Promise<number[]> => Promise.all(Array.from({ length: count }, () => ports.take()));
  const [namesrvPort, proxyPort] = (await take(2)) as [number, number];
  const signed = plan.acl ? { ...INNER, gantrySignatureRequired: true } : {};
  const lan = plan.hasMachines ? await Lan.start(dir) : undefined;
  const nameServers = (lan?.machines ?? [undefined]).map((machine) => {
    const conf = (store: string): Conf => ({
      ...signed,
      listenPort: namesrvPort,
      kvConfigPath: `${store}/kvConfig.json`,
    });
    return new OwnProcess(dir, machine ? `namesrv-${machine.name}` : 'namesrv', 'namesrv', namesrvPort, conf, machine);
  });
  const dns = plan.faults.some((name) => name.includes('dns')) ? await new DnsServers().start() : undefined;
  const named = ({ addr }: Server): string => (dns === undefined ? addr : addr.replace(HOST, NAME));
  // `doctor` runs in this process, and follows the names in the servers' settings.
  if (lan === undefined) resolveAt([]);
  const namesrvAddr = nameServers.map(named).join(';');
  const proxyConf = (port: number): Conf => ({
    namesrvAddr,
    ...(plan.acl && CHECKS),
    rocketMQClusterName: 'DefaultCluster',
    grpcServerPort: port,
    remotingListenPort: port - 1,
  });
  const proxy = new OwnProcess(dir, 'proxy', 'proxy', proxyPort, () => proxyConf(proxyPort));
  const controllers = (await take(plan.mode === 'controller' ? 3 : 0)).map(
    (port, at, all) =>
      new OwnProcess(
        dir,
        `controller-${at}`,
        'controller',
        port,
        (controllerStorePath) => ({
          ...signed,
          ...replicaSettings({ controllers: all.map((peer, n) => `${hostOf(lan, n)}:${peer}`), replicas: 3 })
            .controllers[at],
          ...(lan && FAILOVER_TIMES.controller),
          controllerStorePath,
        }),
        lan?.machines[at],
      ),
  );
  const controllerAddrs = controllers.map(named);
  const groups: OwnProcess[][] = [];
  for (const brokerName of ['broker-a', 'broker-b'].slice(0, plan.groups)) {
    const members = (await take(plan.mode === 'pair' ? 2 : 3)).map(
      (listenPort, at, all) =>
        new OwnProcess(
          dir,
          `${brokerName}${at}`,
          'broker',
          listenPort,
          (storePathRootDir) => ({
            ...BROKER,
            brokerIP1: hostOf(lan, at),
            ...roleOf(plan, lan, brokerName, all, at, controllerAddrs),
            ...settingsOf(plan),
            brokerName,
            listenPort,
            namesrvAddr,
            storePathRootDir,
          }),
          lan?.machines[at],
        ),
    );
    groups.push(members);
  }
  const all = [...nameServers, proxy, ...controllers, ...groups.flat()];
  for (const server of all) server.trouble({ dnsPorts: dns?.ports ?? [] });
  for (const server of all) server.hasPreload = lan === undefined;
  for (const server of all) server.program = plan.firstProgram ?? server.program;
  await Promise.all([...nameServers, ...controllers].map((server) => server.start()));
  await Promise.all([...groups.flat(), proxy].map((server) => server.start()));
  const found = { namesrv: nameServers[0]!, namesrvAddr: nameServers.map(({ addr }) => addr).join(';') };
  return { ...found, proxy, proxyConf, grpcAddr: proxy.addr, controllers, groups, all, dns, lan };
}

/** Cuts these links in both directions, and mends all others. */
export function cutLinks({ all }: Servers, links: readonly Link[]): void {
  const portsAwayFrom = (end: Link[1]): number[] =>
    links.flatMap(([a, b]) => (b === end ? a.ports : a === end && b !== CLIENTS ? b.ports : []));
  for (const server of all) server.trouble({ cutPorts: portsAwayFrom(server) });
  cutOff(portsAwayFrom(CLIENTS));
}

export async function leadingController({ controllers, requests }: Servers): Promise<Server | undefined> {
  const ask = (addr: string) => requests.ask(addr, 'CONTROLLER_GET_METADATA_INFO', null);
  // These connections are idle between two faults, so only a request shows that a firewall has forgotten one.
  const answers = await Promise.all(controllers.map(({ addr }) => ask(addr).catch(() => ask(addr))));
  return controllers[answers.findIndex(({ ext }) => ext['isLeader'] === 'true')];
}
