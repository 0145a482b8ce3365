// Defines the settings that all kinds of clients share, and their defaults. RocketMQ calls this ClientConfig.

import { homedir, networkInterfaces } from 'node:os';
import {
  attempt,
  type Clock,
  checkFields,
  type FailStop,
  type Findings,
  GantryError,
  guardedClock,
  guardedLogger,
  is,
  type Logger,
  lookupOf,
  ownerReporters,
  type Random,
  type Rule,
  type Rules,
  silentLogger,
  splitEntries,
  systemClock,
  systemRandom,
} from '../../common/index.ts';
import { type Disk, type FileSystem, nodeFileSystem } from '../../io/index.ts';
import { type Zone, zoneIn } from '../../protocol/index.ts';
import type { Network } from '../../remoting/index.ts';
import { NAME } from '../message/validators.ts';
import { stderrLogger } from '../stderr-logger.ts';
import { type ClientSecurity, clientSecurity, SECURITY_RULES, type SecurityOptions } from './client-security.ts';

/** These options say how a client reaches a cluster. */
export interface ClientOptions extends SecurityOptions {
  /**
   * The name servers, as `host:port;host:port`, with or without `http://`. `dns://name:port` stands for all IP
   * addresses of that name. A URL with a path names an address server, which is asked for the list. The default is the
   * environment variable NAMESRV_ADDR.
   */
  namesrvAddr?: string;
  /** The zone in which this client runs. The default is the environment variable ROCKETMQ_ZONE. */
  zone?: string;
  /**
   * If true, the client uses only the brokers of its zone. The default is the environment variable ROCKETMQ_ZONE_MODE.
   */
  zoneMode?: boolean;
  /**
   * The second part of the client id. It must differ between the clients of one machine. The default is the process id
   * and a random number. For broadcast consumers, which find their offsets by this name, it is `DEFAULT`.
   */
  instanceName?: string;
  /** The first part of the client id. The default is the first address of this machine other than the loopback. */
  clientIp?: string;
  /** A request other than a send or a pull fails after this many ms. The default is 3000. */
  requestTimeoutMs?: number;
  /** An attempt to connect fails after this many ms. The default is 3000. */
  connectTimeoutMs?: number;
  /**
   * Routes are refreshed at this interval, in ms. Regardless of this setting, a new master is found within a second.
   * The default is 30000.
   */
  pollNameServerIntervalMs?: number;
  /** Heartbeats are sent at this interval, in ms. The default is 30000. */
  heartbeatBrokerIntervalMs?: number;
  /**
   * All consumer offsets are saved at this interval, in ms. Regardless of this setting, an offset that has changed is
   * sent to its broker within 200 ms. The default is 5000.
   */
  persistConsumerOffsetIntervalMs?: number;
  /**
   * Broadcast consumers keep their offsets in this folder. The default is `.rocketmq_offsets` in the home folder, as
   * for Java clients.
   */
  localOffsetStoreDir?: string;
  /** Gets the client's log lines. By default, warnings and errors go to standard error. */
  logger?: Logger;
  /** @internal */
  readonly findings?: Findings | undefined;
  /** @internal */
  readonly failStop?: FailStop | undefined;
  /** Tests can pass a clock of their own. The default is the system's. */
  clock?: Clock;
  /** Tests can pass a source of random numbers. The default is the system's. */
  random?: Random;
  /** Local offsets and TLS files are read through this file system. The default is the real disk. */
  fs?: Disk;
  /** @internal */
  network?: Network;
}

const INTERVAL: Rule = {
  ...is.number(1),
  allowed: 'a number of milliseconds, at least 1',
  passes: (value) => Number.isFinite(value) && (value as number) >= 1,
};
const LEVELS = ['debug', 'info', 'warn', 'error'] as const;
const LOGGER: Rule = { ...is.orUnset(is.having('a logger', ...LEVELS)), correct: completeLogger };

/** Returns a logger that drops the lines of the levels which `value` lacks, or undefined if `value` is no logger. */
function completeLogger(value: unknown): Logger | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const given = value as Partial<Logger>;
  const methods = LEVELS.flatMap((level) =>
    is.function.passes(given[level]) ? [[level, given[level]!.bind(given)]] : [],
  );
  return methods.length > 0 ? { ...silentLogger, ...Object.fromEntries(methods) } : undefined;
}

export const CLIENT_RULES: Rules<ClientOptions> = {
  ...SECURITY_RULES,
  namesrvAddr: { ...is.text, allowed: 'a string such as "host:port;host:port"' },
  zone: is.harmless(is.text),
  zoneMode: is.boolean,
  instanceName: is.orUnset(NAME),
  clientIp: is.orUnset(NAME),
  requestTimeoutMs: INTERVAL,
  connectTimeoutMs: INTERVAL,
  pollNameServerIntervalMs: INTERVAL,
  heartbeatBrokerIntervalMs: INTERVAL,
  persistConsumerOffsetIntervalMs: INTERVAL,
  localOffsetStoreDir: is.harmless(is.text),
  logger: LOGGER,
  findings: is.orUnset(is.having('the findings of a server', 'raise')),
  failStop: is.orUnset(is.having('the FailStop of a server', 'fail')),
  clock: is.having('a clock', 'now', 'monotonic', 'after', 'every', 'soon'),
  random: is.having('a source of random numbers', 'int'),
  fs: is.harmless(is.having('a FileSystem', 'open', 'rename')),
  network: is.harmless(is.having('a network', 'dial')),
};

/** Returns the logger from options that have not been checked yet, or the default logger. */
export function loggerIn(options: unknown): Logger {
  const logger = (options as ClientOptions | null | undefined)?.logger;
  return LOGGER.passes(logger) ? logger! : (completeLogger(logger) ?? stderrLogger);
}

/** Returns the ClientOptions among the options of a producer or consumer. */
export function clientOptionsIn(options: ClientOptions): ClientOptions {
  return Object.fromEntries(Object.entries(options).filter(([name]) => Object.hasOwn(CLIENT_RULES, name)));
}

/** These options change their form, or may stay unset. All others only get a default. */
type Converted = keyof SecurityOptions | keyof Zone | 'namesrvAddr' | 'instanceName' | 'network';

export interface ClientSettings extends ClientSecurity, Zone, Required<Omit<ClientOptions, Converted>> {
  readonly fs: FileSystem;
  readonly findings: Findings;
  readonly failStop: FailStop;
  /** The entries of `namesrvAddr`. Some may still have to be looked up. */
  namesrvAddrs: string[];
  instanceName: string | undefined;
  network: Network | undefined;
}

/**
 * Splits a name server list.
 * @throws GantryError CONFIG_VALUE when the list is empty or an entry is not `host:port`.
 */
export function parseNamesrvAddr(text: string | undefined): string[] {
  const addresses = splitEntries(text ?? '').map((entry) =>
    lookupOf(entry) ? entry : entry.replace(/^http:\/\//, ''),
  );
  if (addresses.length === 0) {
    throw new GantryError('CONFIG_VALUE', 'no name server: set namesrvAddr ("host:port;host:port") or NAMESRV_ADDR');
  }
  for (const address of addresses) {
    if (lookupOf(address) !== undefined) continue;
    const port = Number(address.slice(address.lastIndexOf(':') + 1));
    if (!address.includes(':') || address.includes('/') || !Number.isInteger(port) || port < 1 || port > 65_535) {
      throw new GantryError('CONFIG_VALUE', `the name server address "${address}" is not host:port`);
    }
  }
  return addresses;
}

/** Returns the first IPv4 address of this machine other than loopback, else 127.0.0.1. */
export function localAddress(): string {
  for (const list of Object.values(networkInterfaces())) {
    for (const item of list ?? []) if (item.family === 'IPv4' && !item.internal) return item.address;
  }
  return '127.0.0.1';
}

/**
 * Fills in the defaults. If the client is given a list of name servers, `namesrvAddr` is not needed.
 * @throws GantryError CONFIG_VALUE
 */
export function clientSettings(given: ClientOptions, hasList = false): ClientSettings {
  const warn = (text: string): void => loggerIn(given).warn(text);
  const options = checkFields(given, CLIENT_RULES, { what: 'the options of a ClientInstance', warn });
  const { logger, findings, failStop } = ownerReporters(options, guardedLogger(options.logger ?? stderrLogger));
  const { zone, zoneMode } = zoneIn(process.env);
  return {
    namesrvAddrs: hasList ? [] : parseNamesrvAddr(options.namesrvAddr ?? process.env['NAMESRV_ADDR']),
    zone: options.zone ?? zone,
    zoneMode: options.zoneMode ?? zoneMode,
    instanceName: options.instanceName,
    clientIp: options.clientIp ?? localAddress(),
    requestTimeoutMs: options.requestTimeoutMs ?? 3000,
    connectTimeoutMs: options.connectTimeoutMs ?? 3000,
    pollNameServerIntervalMs: options.pollNameServerIntervalMs ?? 30_000,
    heartbeatBrokerIntervalMs: options.heartbeatBrokerIntervalMs ?? 30_000,
    persistConsumerOffsetIntervalMs: options.persistConsumerOffsetIntervalMs ?? 5000,
    localOffsetStoreDir: options.localOffsetStoreDir ?? `${attempt(homedir) ?? '.'}/.rocketmq_offsets`,
    logger,
    findings,
    failStop,
    clock: guardedClock(failStop, options.clock ?? systemClock),
    random: options.random ?? systemRandom,
    fs: (options.fs as FileSystem | undefined) ?? nodeFileSystem,
    network: options.network,
    ...clientSecurity(options),
  };
}
