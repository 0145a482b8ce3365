// Prints the banner of a server that is ready. It says where everything is, and what to try next.

import { type Build, buildText } from '../common/index.ts';
import type { AdvertisedAddress } from './advertised-address.ts';
import type { DashboardFacts } from './start-dashboard.ts';

export interface BrokerFacts {
  readonly name: string;
  readonly cluster: string;
  readonly listening: string;
  /** The host:port that clients are told to connect to. */
  readonly advertised: string;
  readonly address: AdvertisedAddress;
  readonly store: string;
  readonly flush: string;
  /** Only a broker in a broker group has a role. */
  readonly role?: string | undefined;
  /** The name servers that the broker registers with, except the one in this process. */
  readonly namesrvAddrs: readonly string[];
  /** Why no name server knows the broker. It is undefined if one does. */
  readonly whyUnregistered?: string | undefined;
  readonly zone?: string | undefined;
}

/** A broker that runs in a child process. */
export interface MemberLine {
  readonly name: string;
  readonly pid: number;
  readonly address: string;
  readonly store: string;
}

export interface ServerFacts extends Build {
  readonly seconds: number;
  /** The host:port of the name server in this process. */
  readonly namesrv: string | undefined;
  /** The address that it listens on. */
  readonly namesrvHost?: string | undefined;
  readonly controller?: string | undefined;
  /** The only broker, or the first of `members`. */
  readonly broker: BrokerFacts | undefined;
  readonly members?: readonly MemberLine[];
  /** With `--replicas`, the process id of the first group's master. */
  readonly masterPid?: number | undefined;
  /** The host:port of a broker container. */
  readonly container?: string;
  /** The host:port for gRPC clients. */
  readonly grpc?: string | undefined;
  readonly dashboard?: DashboardFacts | undefined;
  /** The store of an earlier start without a configuration file, if this start uses another by default. */
  readonly unusedStore?: string | undefined;
}

/** Returns the banner's text. `gantry` is the command that runs this program. */
export function banner(facts: ServerFacts, gantry: string): string {
  const { namesrv, broker, grpc } = facts;
  const but = broker?.whyUnregistered === undefined ? '' : ', but no name server knows this broker';
  const lines = [`Gantry ${facts.version} is ready after ${facts.seconds.toFixed(2)} s${but} (${buildText(facts)})`];
  const add = (label: string, text: string): void => void lines.push(`  ${label.padEnd(14)}${text}`);
  if (namesrv !== undefined) add('name server', namesrv + listening(facts.namesrvHost));
  // What a user must configure comes before the addresses that clients find by themselves.
  const nameServers = namesrv ?? broker?.namesrvAddrs.join(';');
  if (nameServers) add('remoting', `configure remoting clients and "gantry -n" with ${nameServers}`);
  if (grpc !== undefined) {
    const target = grpc.replace(/^(0\.0\.0\.0|\[::\]):(\d+)$/, 'port $2 of this machine');
    add('gRPC', `RocketMQ 5 clients connect to ${target}`);
  }
  if (facts.controller !== undefined) add('controller', facts.controller);
  if (facts.container !== undefined) add('container', facts.container);
  for (const { address, name, pid } of facts.members ?? []) add('broker', `${name} at ${address}, process ${pid}`);
  if (broker !== undefined) {
    const isAlone = facts.members === undefined;
    if (isAlone) add('broker', `${broker.name} in ${broker.cluster}, listening on ${broker.listening}`);
    if (isAlone && broker.role !== undefined) add('role', broker.role);
    if (broker.zone !== undefined) add('zone', broker.zone);
    const advertised = isAlone ? broker.advertised : broker.address.host;
    add('clients', `connect to ${advertised}, ${broker.address.why}`);
    add('', "(this is the broker's address, which clients find by themselves)");
    add('store', `${broker.store} (${broker.flush})`);
    const { unusedStore } = facts;
    if (unusedStore !== undefined)
      add('not in use', `${unusedStore} has other data; to use it, add --store ${unusedStore}`);
    if (broker.namesrvAddrs.length > 0) add('registers', `with ${broker.namesrvAddrs.join(', ')}`);
    if (broker.whyUnregistered !== undefined) add('unregistered', broker.whyUnregistered);
  }
  const kill = process.platform === 'win32' ? 'taskkill /F /PID' : 'kill -9';
  if (facts.masterPid !== undefined) add('failover', `to see one, end the master: ${kill} ${facts.masterPid}`);
  if (facts.dashboard !== undefined) {
    const { host, url, password } = facts.dashboard;
    add('dashboard', url + (password === undefined ? '' : ` (log in with ${password})`) + listening(host));
  }
  lines.push(`Try:  ${suggestion(facts, gantry)}`, 'Ctrl-C stops it.');
  return `${lines.join('\n')}\n`;
}

/** A server that listens on all addresses is shown with the loopback, where it can be tried. That must not look closed. */
function listening(host: string | undefined): string {
  return host === '0.0.0.0' || host === '::' ? `, listening on all addresses (${host})` : '';
}

/** Returns the banner's facts as one line of JSON, for a program that has started the server. */
export function readyLine(server: ServerFacts): string {
  const { version, container, controller, dashboard, namesrv, broker, grpc, members } = server;
  const { advertised, store, whyUnregistered } = broker ?? {};
  const facts = {
    version,
    commit: server.commit,
    storeFormat: server.storeFormat,
    pid: process.pid,
    namesrvAddr: namesrv,
    controllerAddr: controller,
    brokerAddr: advertised,
    grpcAddr: grpc,
    dashboardUrl: dashboard?.url,
    dashboardPassword: dashboard?.password,
    store,
    unusedStore: server.unusedStore,
    whyUnregistered,
    containerAddr: container,
    members,
  };
  return `${JSON.stringify(facts)}\n`;
}

function suggestion({ container, controller, namesrv, broker, grpc }: ServerFacts, gantry: string): string {
  if (container !== undefined) return `mqadmin addBroker -c ${container} -b FILE`;
  if (controller !== undefined && namesrv === undefined) {
    return `brokers with enableControllerMode=true and controllerAddr=${controller}`;
  }
  if (grpc !== undefined && broker === undefined) {
    return 'a producer of rocketmq-client-nodejs, with this address as its endpoints';
  }
  if (broker === undefined) return `${gantry} broker -n ${namesrv}`;
  const address = namesrv ?? broker.namesrvAddrs[0];
  if (address === undefined) return `${gantry} broker -n HOST:9876, since no name server knows of this broker`;
  const option = address === '127.0.0.1:9876' ? '' : ` -n ${address}`;
  return `${gantry} produce greetings "hello"${option}`;
}
