// Runs `gantry cluster init`: turns the plan of a cluster into configuration files and systemd units. Before any file
// is written, each configuration is checked with the code that its server uses at a start.

import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { escapeValue, readBrokerSettings, readNamesrvSettings, readProxySettings } from '../../common/config/index.ts';
import { makeDirectorySync } from '../../io/index.ts';
import { formatAddress } from '../../server/advertised-address.ts';
import type { EnvironmentVariables } from '../../server/server-settings.ts';
import { CommandFailure, print, printJson, table, usage } from '../../server/terminal/index.ts';
import {
  ADMIN_USER,
  type ClusterPlan,
  type ClusterSpec,
  type PlannedServer,
  planCluster,
  type ServerKind,
} from './cluster-plan.ts';

export interface InitOptions extends Omit<ClusterSpec, 'ports' | 'secrets' | 'settings'> {
  out: string;
  only?: string;
  force?: boolean;
  port: number;
  namesrvPort: number;
  controllerPort: number;
  proxyPort: number;
  metricsPort?: number;
  acl?: boolean;
  set?: Record<string, string>;
  json?: boolean;
}

interface HostFile {
  readonly host: string;
  readonly name: string;
  readonly text: string;
}

/** The units expect the files here. */
const CONF_FOLDER = '/etc/gantry';
/** This leaves a minute for the wait for other replicas. */
const STOP_HANDOVER_SECONDS = 105;
/** These match the settings that name a folder or file of a server's data, and those among them that name several. */
const DATA_PATH = /^(storePath\w+|readOnlyCommitLogStorePaths|controllerStorePath|kvConfigPath)$/;
const PATH_LIST = /^(storePathCommitLog|readOnlyCommitLogStorePaths)$/;
const CLIENT_FILE = 'client.env';
const SERVERS = {
  namesrv: { file: 'namesrv.conf', title: 'name server and controller', read: readNamesrvSettings },
  broker: { file: 'broker.conf', title: 'broker', read: readBrokerSettings },
  proxy: { file: 'rmq-proxy.json', title: 'proxy', read: readProxySettings },
} satisfies Record<ServerKind, unknown>;

export function initCluster(options: InitOptions, environment: EnvironmentVariables): void {
  const { only, out } = options;
  const { port: broker, namesrvPort: namesrv, controllerPort: controller, proxyPort: proxy } = options;
  const spec: ClusterSpec = {
    ...options,
    ports: { broker, namesrv, controller, proxy, metrics: options.metricsPort },
    secrets: options.acl ? secretsOf(options, environment) : undefined,
    settings: options.set ?? {},
  };
  const plan = planCluster(spec);
  const servers = plan.servers.filter(({ host }) => only === undefined || host === only);
  if (servers.length === 0) {
    usage(`--only: ${only} is in neither --hosts nor --controllers`);
  }
  const hosts = [...new Set(servers.map(({ host }) => host))];
  const warnings = new Set(plan.warnings);
  const files = [
    ...servers.flatMap((server) => [configurationOf(server, warnings), unitOf(server, spec)]),
    ...hosts.map((host) => ({ host, name: CLIENT_FILE, text: clientEnvironment(plan, spec) })),
  ];
  const folderOf = (host: string): string => (only === undefined ? join(out, host) : out);
  if (options.force !== true && existsSync(out) && readdirSync(out).length > 0) {
    throw new CommandFailure(`${out} is not empty; name another directory with --out, or overwrite it with --force`);
  }
  for (const { host, name, text } of files) {
    const path = join(folderOf(host), name);
    makeDirectorySync(dirname(path));
    // Remove any old file first, because overwriting it would keep its old permissions.
    rmSync(path, { force: true });
    writeFileSync(path, text, { mode: spec.secrets === undefined || name.endsWith('.service') ? 0o644 : 0o600 });
  }
  for (const warning of warnings) process.stderr.write(`gantry: ${warning}\n`);
  const rows = servers.map(({ host, kind, port, settings }) => ({
    kind,
    brokerName: settings['brokerName'],
    address: formatAddress(host, port),
    file: join(folderOf(host), SERVERS[kind].file),
  }));
  if (options.json) return printJson({ namesrvAddr: plan.namesrvAddr, servers: rows, warnings: [...warnings] });
  print(
    table(rows, [
      { title: 'SERVER', text: (row) => row.brokerName ?? SERVERS[row.kind].title },
      { title: 'ADDRESS', text: (row) => row.address },
      { title: 'FILE', text: (row) => row.file },
    ]),
  );
  if (only === undefined) print(nextSteps(plan, spec));
}

/**
 * All machines must have the same passwords. So random ones are generated only by a first run that writes the files of
 * all machines. With `--only` or `--force`, they must come from the environment.
 */
function secretsOf({ force, only }: InitOptions, environment: EnvironmentVariables): ClusterSpec['secrets'] {
  const secret = (name: string): string => {
    const given = environment[name];
    // client.env could not hold such a password. The usual cause is the line break at the end of a secret's file.
    if (given && /[\p{Cc}]/u.test(given)) throw new CommandFailure(`${name} holds a line break or control character`);
    if (given) return given;
    if (only === undefined && force !== true) return randomBytes(18).toString('base64url');
    const option = only === undefined ? '--force' : '--only';
    throw new CommandFailure(`--acl with ${option} needs ${name}, so that all machines keep the same passwords`);
  };
  const clusterUser = environment['GANTRY_CLUSTER_USER'];
  if (clusterUser === ADMIN_USER) throw new CommandFailure(`GANTRY_CLUSTER_USER must not be ${ADMIN_USER}`);
  return { admin: secret('GANTRY_ADMIN_PASSWORD'), cluster: secret('GANTRY_CLUSTER_SECRET'), clusterUser };
}

/** @throws GantryError if the server would refuse the file. */
function configurationOf({ host, kind, settings }: PlannedServer, warnings: Set<string>): HostFile {
  const { file: name, read, title } = SERVERS[kind];
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${escapeValue(value)}\n`);
  const text =
    kind === 'proxy'
      ? `${JSON.stringify(settings, null, 2)}\n`
      : `# The ${title} on ${host}. "gantry config explain KEY" says what a setting does.\n${lines.join('')}`;
  for (const warning of read({ file: { path: name, text }, strict: true }).warnings) warnings.add(warning);
  return { host, name, text };
}

function unitOf(server: PlannedServer, { settings }: ClusterSpec): HostFile {
  const { host, kind, listen } = server;
  const { file, title } = SERVERS[kind];
  // All units of a machine share the state directory, so they must agree on its mode.
  const isOpen = /^true$/i.test(settings['gantryStoreReadableByOthers'] ?? '');
  const listens = kind === 'proxy' ? ` --host ${listen}` : '';
  // systemd stops units in the reverse of their order, so a stopping broker can still reach the controller on its
  // machine.
  const after = kind === 'namesrv' ? '' : ' gantry-namesrv.service';
  const stopSeconds = Number(settings['gantryStopHandoverSeconds'] ?? STOP_HANDOVER_SECONDS);
  const handover = `# At SIGTERM a broker waits while its group needs it, and a master hands over, within this time.
Environment=GANTRY_STOP_HANDOVER_SECONDS=${stopSeconds}
`;
  const text = `[Unit]
Description=Gantry ${title}
Wants=network-online.target
After=network-online.target${after}
${requiredMounts(server)}# With the default dependencies, multi-user.target would wait until this server is ready. These lines keep the rest.
DefaultDependencies=no
Requires=sysinit.target
After=sysinit.target basic.target
Conflicts=shutdown.target
Before=shutdown.target

[Service]
# A start ends when the server is ready, which a replica is once it has caught up.
Type=notify
TimeoutStartSec=infinity
User=gantry
StateDirectory=gantry
StateDirectoryMode=${isOpen ? '0755' : '0750'}
UMask=${isOpen ? '0022' : '0027'}
WorkingDirectory=/var/lib/gantry
ExecStart=/usr/bin/env gantry ${kind} -c ${CONF_FOLDER}/${file}${listens} --log-json
${kind === 'broker' ? handover : ''}Restart=on-failure
RestartSec=2
# A server whose event loop is blocked for this long is restarted. Its log has the stack, so no core dump is needed.
WatchdogSec=60
WatchdogSignal=SIGKILL
NotifyAccess=all
TimeoutStopSec=${120 + (kind === 'broker' ? stopSeconds : 0)}
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
`;
  return { host, name: `gantry-${kind}.service`, text };
}

/** Returns the lines of a unit that require the file systems of the server's data. */
function requiredMounts({ settings }: PlannedServer): string {
  const paths = Object.entries(settings)
    .filter(([key]) => DATA_PATH.test(key))
    .flatMap(([key, value]) => (PATH_LIST.test(key) ? value.split(',').map((path) => path.trim()) : value))
    // A relative path lies in the working directory, which systemd requires by itself.
    .filter((path) => path.startsWith('/'))
    // systemd ignores a path with `..`.
    .map((path) => posix.normalize(path));
  if (paths.length === 0) return '';
  const quoted = paths.map((path) => (/^[\w./-]+$/.test(path) ? path : JSON.stringify(path).replaceAll('%', '%%')));
  return `# Without its disk, the server would start on an empty folder.\nRequiresMountsFor=${quoted.join(' ')}\n`;
}

/**
 * Returns the text of client.env: the variables with which commands reach the cluster. The values are quoted in a way
 * that both a shell and systemd understand.
 */
function clientEnvironment({ namesrvAddr }: ClusterPlan, { secrets, tls }: ClusterSpec): string {
  return Object.entries({
    NAMESRV_ADDR: namesrvAddr,
    ...(secrets !== undefined && { ROCKETMQ_ACCESS_KEY: ADMIN_USER, ROCKETMQ_SECRET_KEY: secrets.admin }),
    ...(tls !== undefined && { GANTRY_TLS: 'true', GANTRY_TLS_CA: `${tls}/ca.crt` }),
  })
    .map(([name, value]) => `${name}="${value.replace(/["$\\`]/g, '\\$&')}"\n`)
    .join('');
}

function nextSteps({ namesrvAddr }: ClusterPlan, { secrets, store, tls }: ClusterSpec): string {
  const notes = [
    ...(store === '/var/lib/gantry' ? [] : [`The user gantry must be able to write to ${store}.`]),
    ...(tls === undefined
      ? []
      : [`Each machine needs tls.crt, tls.key and ca.crt in ${tls}. Its certificate must name the machine.`]),
    ...(secrets === undefined ? [] : [`The password of the user ${ADMIN_USER} is in ${CLIENT_FILE}.`]),
  ];
  return `
Copy each folder to its machine, which needs gantry on its PATH. There, as root and in that folder:

  useradd --system --user-group gantry
  install -d -o gantry ${CONF_FOLDER} && cp * ${CONF_FOLDER} && chown gantry ${CONF_FOLDER}/*
  cp *.service /etc/systemd/system && systemctl enable --now --no-block *.service

${[...notes, `Then check the cluster: gantry doctor -n '${namesrvAddr}'`].join('\n')}`;
}
