// Plans a replicated cluster on several machines: which servers each machine runs, and with which settings. It reads
// and writes nothing. `gantry cluster init` writes the plan as files. The compose file and each pod of the Helm chart
// run that command too.

import { isIP } from 'node:net';
import {
  BROKER_TABLES,
  FAILOVER_TIMES,
  NAMESRV_TABLES,
  nearestName,
  PROXY_TABLES,
  replicaSettings,
  type SettingTexts,
  weakenedSettings,
} from '../../common/config/index.ts';
import { newList } from '../../common/index.ts';
import { formatAddress, isWildcard } from '../../server/advertised-address.ts';
import { folderOf } from '../../server/container/layout.ts';
import { usage } from '../../server/terminal/index.ts';

export interface ClusterSpec {
  /** The machines of the brokers. Neighbours in this list form a group. */
  readonly hosts: readonly string[];
  /** The machines of the name servers, each with a controller inside. The default is the first three of `hosts`. */
  readonly controllers?: readonly string[] | undefined;
  readonly replicas: number;
  /** The folder on each machine below which its servers keep their data. */
  readonly store: string;
  /** The default is each machine's own address. */
  readonly listen?: string | undefined;
  /** `metrics` is the first of three ports: those of broker, name server and proxy. */
  readonly ports: Readonly<Record<ServerKind | 'controller', number>> & { readonly metrics?: number | undefined };
  readonly secrets?:
    | { readonly admin: string; readonly cluster: string; readonly clusterUser?: string | undefined }
    | undefined;
  /** The folder on each machine that holds tls.crt, tls.key and ca.crt. */
  readonly tls?: string | undefined;
  /** The settings of `--set`. Each one is written for every kind of server that has such a setting. */
  readonly settings: SettingTexts;
}

export type ServerKind = 'namesrv' | 'broker' | 'proxy';

export interface PlannedServer {
  readonly kind: ServerKind;
  readonly host: string;
  readonly listen: string;
  readonly port: number;
  readonly settings: SettingTexts;
}

export interface ClusterPlan {
  readonly servers: readonly PlannedServer[];
  readonly namesrvAddr: string;
  readonly warnings: readonly string[];
}

export const ADMIN_USER = 'admin';
const GROUP_LETTERS = 'abcdefghijklmnopqrstuvwxyz';
const MAX_CONTROLLERS = 15;
const HOST_NAME = /^(?=.{1,253}$)(?![\d.]+$)[a-z\d]([\w-]*[a-z\d])?(\.[a-z\d]([\w-]*[a-z\d])?)*$/i;
const TABLES = { namesrv: NAMESRV_TABLES, broker: BROKER_TABLES, proxy: PROXY_TABLES };
/**
 * Matches the settings that identify a server or give its address. `--set` refuses them, because it gives all servers
 * the same value.
 */
const PLACES =
  /^(broker(Name|Id|Role|IP\d)|(ha)?listenPort|bindAddress|namesrvAddr|controller(Addr|DLeger\w+|StorePath)|enableController\w+|storePathRootDir|grpcServerPort|metricsPromExporterPort)$/i;

/** @throws CommandFailure if such a cluster could not work. */
export function planCluster(spec: ClusterSpec): ClusterPlan {
  const { hosts, ports, replicas, store } = spec;
  const controllers = spec.controllers ?? hosts.slice(0, hosts.length < 3 ? 1 : 3);
  checkMachines(spec, controllers);
  checkPorts(ports);
  checkKeys(spec.settings);
  const safe = replicaSettings({ controllers: controllers.map((at) => formatAddress(at, ports.controller)), replicas });
  const namesrvAddr = controllers.map((host) => formatAddress(host, ports.namesrv)).join(';');
  const server = (kind: ServerKind, host: string, own: SettingTexts): PlannedServer => {
    const listen = spec.listen ?? host;
    const place = kind === 'proxy' ? {} : { bindAddress: listen, listenPort: String(ports[kind]) };
    const given = Object.entries(spec.settings).filter(([key]) => keysOf(kind).includes(key) && key !== 'gantryBucket');
    const shared = { ...accessSettings(kind, spec), ...metricsSettings(kind, ports.metrics) };
    return {
      kind,
      host,
      listen,
      port: ports[kind],
      settings: { ...place, ...own, ...shared, ...Object.fromEntries(given) },
    };
  };
  const servers = [
    ...controllers.map((host, at) =>
      server('namesrv', host, {
        kvConfigPath: `${store}/namesrv/kvConfig.json`,
        enableControllerInNamesrv: 'true',
        controllerStorePath: `${store}/controller`,
        ...safe.controllers[at],
        ...FAILOVER_TIMES.controller,
      }),
    ),
    ...hosts.flatMap((host, at) => [
      server('broker', host, {
        ...groupSettings(Math.floor(at / replicas), spec.settings),
        brokerIP1: host,
        haListenPort: String(ports.broker + 1),
        storePathRootDir: `${store}/broker`,
        namesrvAddr,
        ...safe.broker,
        ...FAILOVER_TIMES.broker,
        gantryStopHandoverSeconds: '45',
      }),
      server('proxy', host, {
        namesrvAddr,
        rocketMQClusterName: spec.settings['brokerClusterName'] ?? 'DefaultCluster',
        grpcServerPort: String(ports.proxy),
        remotingListenPort: String(ports.proxy),
      }),
    ]),
  ];
  return { servers, namesrvAddr, warnings: warningsOf(spec, controllers) };
}

/**
 * Returns the name and the bucket of a broker group. Each group needs its own prefix in the bucket. The first gets the
 * given prefix, and the others get `brokers/NAME` below it, as with `gantry start --brokers`.
 */
function groupSettings(index: number, settings: SettingTexts): SettingTexts {
  const brokerName = `broker-${GROUP_LETTERS[index]}`;
  const bucket = settings['gantryBucket']?.trim().replace(/\/+$/, '');
  return { brokerName, ...(bucket ? { gantryBucket: folderOf(bucket, brokerName, index) } : {}) };
}

function checkMachines({ hosts, listen, replicas }: ClusterSpec, controllers: readonly string[]): void {
  for (const [option, list] of [['--hosts', hosts] as const, ['--controllers', controllers] as const]) {
    if (list.length === 0) usage(`${option} names no machine`);
    for (const [at, host] of list.entries()) {
      if (!isHost(host) || isWildcard(host)) usage(`${option}: ${host} is not the address or name of a machine`);
      const first = list.findIndex((other) => other.toLowerCase() === host.toLowerCase());
      if (first < at) usage(`${option} names ${host} twice`);
    }
  }
  if (listen !== undefined && !isHost(listen)) usage(`--listen: ${listen} is not an address`);
  if (hosts.length % replicas !== 0) {
    usage(`--hosts names ${hosts.length}, which makes no whole groups of ${replicas}; --replicas sets another size`);
  }
  if (hosts.length / replicas > GROUP_LETTERS.length) usage(`at most ${GROUP_LETTERS.length} groups are possible`);
  if (controllers.length > MAX_CONTROLLERS) usage(`at most ${MAX_CONTROLLERS} controllers are possible`);
}

function isHost(text: string): boolean {
  return (isIP(text) !== 0 && !text.includes('%')) || HOST_NAME.test(text);
}

/** A broker also listens on its port minus 2 for old clients, and on its port plus 1 for its replicas. */
function checkPorts({ broker, controller, metrics, namesrv, proxy }: ClusterSpec['ports']): void {
  const uses = {
    '--port': [broker, broker - 2, broker + 1],
    '--namesrv-port': [namesrv],
    '--controller-port': [controller],
    '--proxy-port': [proxy],
    '--metrics-port': metrics === undefined ? [] : [metrics, metrics + 1, metrics + 2],
  };
  const users = new Map<number, string>();
  for (const [option, ports] of Object.entries(uses)) {
    for (const port of ports) {
      if (port < 1 || port > 65_535) usage(`${option} needs the port ${port}, but ports go from 1 to 65535`);
      if (users.has(port)) usage(`${users.get(port)} and ${option} both need the port ${port}`);
      users.set(port, option);
    }
  }
}

function keysOf(kind: ServerKind): string[] {
  return TABLES[kind].flatMap((table) => table.settings.map(({ key }) => key));
}

/** Returns the kinds of servers whose file depends on each setting of `--set`. */
export function readersOfSettings(): Map<string, ServerKind[]> {
  const readers = new Map<string, ServerKind[]>();
  for (const kind of ['broker', 'namesrv', 'proxy'] as const) {
    const keys = new Set([...keysOf(kind), ...(kind === 'proxy' ? ['brokerClusterName'] : [])]);
    for (const key of keys) readers.getOrInsertComputed(key, newList).push(kind);
  }
  return readers;
}

function checkKeys(settings: SettingTexts): void {
  const known = [...keysOf('broker'), ...keysOf('namesrv'), ...keysOf('proxy')];
  for (const key of Object.keys(settings)) {
    if (!known.includes(key)) {
      const near = nearestName(key, known);
      usage(`--set: no server has the setting ${key}${near === undefined ? '' : `; did you mean ${near}?`}`);
    }
    if (PLACES.test(key)) usage(`--set: ${key} follows from the other options, and cannot be set for all servers`);
  }
}

function accessSettings(kind: ServerKind, { secrets, tls }: ClusterSpec): SettingTexts {
  const checks = { authenticationEnabled: 'true', authorizationEnabled: 'true' };
  const admin = { initAuthenticationUser: JSON.stringify({ username: ADMIN_USER, password: secrets?.admin }) };
  const guards = {
    namesrv: { gantrySignatureRequired: 'true', ...admin },
    broker: { ...checks, gantryHaLoginRequired: 'true', ...admin },
    proxy: checks,
  };
  return {
    ...(secrets !== undefined && {
      ...guards[kind],
      innerClientAuthenticationCredentials: JSON.stringify({
        accessKey: secrets.clusterUser || 'cluster',
        secretKey: secrets.cluster,
      }),
    }),
    ...(tls !== undefined && {
      'tls.server.mode': 'enforcing',
      'tls.server.certPath': `${tls}/tls.crt`,
      'tls.server.keyPath': `${tls}/tls.key`,
      'tls.client.trustCertPath': `${tls}/ca.crt`,
    }),
  };
}

/**
 * The port for Prometheus answers /healthz and /readyz too. A broker also gets it as its gantryHealthPort, so that the
 * health checks still work if `--set` turns the metrics off.
 */
function metricsSettings(kind: ServerKind, first: number | undefined): SettingTexts {
  if (first === undefined) return {};
  const port = String(first + { broker: 0, namesrv: 1, proxy: 2 }[kind]);
  return {
    metricsExporterType: 'PROM',
    metricsPromExporterPort: port,
    ...(kind === 'broker' && { gantryHealthPort: port }),
  };
}

function warningsOf(spec: ClusterSpec, controllers: readonly string[]): string[] {
  const warnings = weakenedSettings(spec.replicas, spec.settings);
  if (controllers.length < 3) {
    warnings.push('no master is elected while a controller is unavailable; three can spare one');
  }
  if (spec.secrets === undefined) warnings.push('whoever reaches these ports can read and change all; see --acl');
  return [...warnings, ...pathWarnings(spec)];
}

/** These paths can work on a machine that is prepared for them, so they are not refused. */
function pathWarnings({ settings, store, tls }: ClusterSpec): string[] {
  const warnings: string[] = [];
  for (const [option, path] of [['--store', store] as const, ['--tls', tls] as const]) {
    if (path === undefined || /^[/~]/.test(path)) continue;
    warnings.push(
      `${option} ${path} is relative, so it depends on each server's working directory: /var/lib/gantry under the ` +
        'systemd units, and in a container probably a folder outside the volume; use an absolute path',
    );
  }
  if (settings['gantryBucket']?.trim().startsWith('file:')) {
    warnings.push(
      'gantryBucket names a directory: mount the same shared disk there on every machine or container of the brokers. ' +
        'Otherwise each master has a backup of its own, which is lost with its machine or container. s3:// needs no mount',
    );
  }
  return warnings;
}
