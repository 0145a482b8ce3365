// Combines the command line, environment variables and a file into the checked settings of a server.

import { existsSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { resolve } from 'node:path';
import {
  type Override,
  readBrokerSettings,
  readContainerSettings,
  readNamesrvSettings,
  readProxySettings,
  type Settings,
  type SettingsFile,
} from '../common/config/index.ts';
import { GantryError, splitEntries } from '../common/index.ts';
import { defaultFolder } from './data-folder.ts';
import { jvmOptions } from './jvm-options.ts';
import { jvmOverrides } from './jvm-settings.ts';
import type { LogLevel } from './log/pino-logger.ts';
import { readSettingsFile } from './settings-file.ts';

/** The options that go into the settings of every server. */
interface SettingsOptions {
  configFile?: string | undefined;
  host?: string;
  port?: string | undefined;
  strict?: boolean | undefined;
  /** Whether the server runs under RocketMQ's name for it, such as mqbroker. */
  asRocketMq?: boolean | undefined;
}

/** Options that every server command has. */
export interface ServerOptions extends SettingsOptions {
  printConfigItem?: boolean;
  printImportantConfig?: boolean;
  /** Whether to print the startup information on stdout as JSON. */
  json?: boolean;
  logJson?: boolean;
  logLevel: LogLevel;
}

export interface BrokerOptions extends ServerOptions {
  namesrvAddr?: string;
  store?: string;
  advertise?: string;
  dashboardPort?: string;
  dashboard?: boolean;
  enableProxy?: boolean;
  proxyConfigPath?: string;
}

export interface ProxyCommandOptions extends ServerOptions {
  namesrvAddr?: string;
  /** RocketMQ's name for `configFile`. */
  proxyConfigPath?: string;
  proxyMode?: string;
  brokerConfigPath?: string;
  /** The broker's file in local mode, if no setting names one. */
  defaultBrokerFile?: string;
}

export interface ContainerOptions extends ServerOptions {
  namesrvAddr?: string;
  brokerConfigFiles?: string;
}

export type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

type Input = { file: SettingsFile | undefined; overrides: readonly Override[]; strict: boolean; asRocketMq?: boolean };
type Reader = (input: Input) => Settings;

/** Reads the file that the options name, if they name one. @throws GantryError CONFIG_FILE */
export function settingsInput(options: SettingsOptions, overrides: readonly Override[]): Input {
  const { asRocketMq = false, configFile, strict = false } = options;
  return { file: configFile === undefined ? undefined : readSettingsFile(configFile), overrides, strict, asRocketMq };
}

/** Returns a reader that also applies the options of the JVM. */
export function withJvmOptions(read: Reader, environment: EnvironmentVariables = process.env): Reader {
  return (input) => {
    const own = read(input);
    const more = jvmOverrides(own, jvmOptions(environment), input.asRocketMq === true);
    return more.length === 0 ? own : read({ ...input, overrides: [...input.overrides, ...more] });
  };
}

/** In the images and under RocketMQ's command names, a proxy needs no file to open both ports on all addresses. */
export function isPublicProxy(settings: Settings): boolean {
  return settings.file !== undefined || process.env['GANTRY_PROXY_PUBLIC'] === 'true';
}

/** Reads the settings of a broker. @throws GantryError CONFIG_FILE, CONFIG_VALUE, CONFIG_UNSUPPORTED */
export function brokerSettings(options: BrokerOptions, environment: EnvironmentVariables): Settings {
  const input = settingsInput(options, brokerOverrides(options, environment));
  return withNamesrvAddr(withJvmOptions(readBrokerSettings, environment), input, environment);
}

/** Returns the settings that a broker's command line and the environment give. @throws GantryError CONFIG_VALUE */
export function brokerOverrides(options: BrokerOptions, environment: EnvironmentVariables): Override[] {
  const overrides: Override[] = [];
  const advertise = options.advertise ?? environment['GANTRY_ADVERTISE'];
  if (advertise !== undefined && advertise !== '') {
    const from = options.advertise === undefined ? 'the environment variable GANTRY_ADVERTISE' : '--advertise';
    overrides.push(...splitAdvertised(advertise, from));
  }
  add(overrides, 'bindAddress', options.host, '--host');
  add(overrides, 'listenPort', options.port, '--port');
  const stopVariable = 'GANTRY_STOP_HANDOVER_SECONDS';
  add(
    overrides,
    'gantryStopHandoverSeconds',
    environment[stopVariable] || undefined,
    `the environment variable ${stopVariable}`,
  );
  add(overrides, 'storePathRootDir', options.store, '--store');
  add(overrides, 'gantryDashboardPort', options.dashboardPort, '--dashboard-port');
  if (options.dashboard === false) add(overrides, 'gantryDashboardEnable', 'false', '--no-dashboard');
  add(overrides, 'namesrvAddr', options.namesrvAddr, '-n');
  return overrides;
}

/** Reads the settings of a name server. @throws GantryError CONFIG_FILE, CONFIG_VALUE, CONFIG_UNSUPPORTED */
export function namesrvSettings(
  options: SettingsOptions,
  portOption = '--port',
  more: readonly Override[] = [],
): Settings {
  const overrides = [...more];
  add(overrides, 'bindAddress', options.host, '--host');
  add(overrides, 'listenPort', options.port, portOption);
  return withJvmOptions(readNamesrvSettings)(settingsInput(options, overrides));
}

/** Reads the settings of a proxy. @throws GantryError CONFIG_FILE, CONFIG_VALUE, CONFIG_UNSUPPORTED */
export function proxySettings(
  options: Omit<ProxyCommandOptions, 'logLevel'>,
  environment: EnvironmentVariables,
  portOption = '--port',
): Settings {
  const overrides: Override[] = [];
  add(overrides, 'grpcServerPort', options.port, portOption);
  add(overrides, 'namesrvAddr', options.namesrvAddr, '-n');
  add(overrides, 'proxyMode', options.proxyMode, '-pm');
  add(overrides, 'brokerConfigPath', options.brokerConfigPath, '-bc');
  const configFile = options.proxyConfigPath ?? options.configFile;
  return withNamesrvAddr(
    withJvmOptions(readProxySettings),
    settingsInput({ ...options, configFile }, overrides),
    environment,
  );
}

/** Reads the settings of a broker container. @throws GantryError CONFIG_FILE, CONFIG_VALUE, CONFIG_UNSUPPORTED */
export function containerSettings(options: ContainerOptions): Settings {
  const overrides: Override[] = [];
  add(overrides, 'brokerConfigPaths', options.brokerConfigFiles, '-b');
  add(overrides, 'bindAddress', options.host, '--host');
  add(overrides, 'listenPort', options.port, '--port');
  add(overrides, 'namesrvAddr', options.namesrvAddr, '-n');
  return withJvmOptions(readContainerSettings)(settingsInput(options, overrides));
}

/** As in RocketMQ, NAMESRV_ADDR is used if neither the file nor -n names a name server. */
export function withNamesrvAddr(read: Reader, input: Input, environment: EnvironmentVariables): Settings {
  const settings = read(input);
  const fallback = environment['NAMESRV_ADDR'];
  if (fallback === undefined || fallback.trim() === '' || settings.text('namesrvAddr') !== undefined) return settings;
  const override = { key: 'namesrvAddr', value: fallback, from: 'the environment variable NAMESRV_ADDR' };
  return read({ ...input, overrides: [...input.overrides, override] });
}

function add(overrides: Override[], key: string, value: string | undefined, from: string): void {
  if (value !== undefined) overrides.push({ key, value, from });
}

function splitAdvertised(text: string, from: string): Override[] {
  const match = /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(text.trim());
  // A bare IPv6 address has more than one colon and no port.
  const host = match?.[1] ?? (text.split(':').length > 2 ? text.trim() : undefined);
  if (host === undefined) {
    throw new GantryError('CONFIG_VALUE', `${from}: ${text} is not an address: use HOST or HOST:PORT`);
  }
  const overrides: Override[] = [{ key: 'brokerIP1', value: host.replace(/^\[|\]$/g, ''), from }];
  if (match?.[2] !== undefined) overrides.push({ key: 'gantryAdvertisedPort', value: match[2], from });
  return overrides;
}

const STORE_WITHOUT_FILE = './gantry-data';

/** Returns the store's absolute directory. With a configuration file, RocketMQ's default applies. */
export function storeDirectory(settings: Settings): string {
  const named = settings.text('storePathRootDir');
  return resolve(named ?? defaultFolder(settings.file === undefined ? STORE_WITHOUT_FILE : `${homedir()}/store`));
}

/** A first configuration file changes the default store, so the messages of earlier starts seem to be gone. */
export function unusedStore(settings: Settings): string | undefined {
  if (settings.text('storePathRootDir') !== undefined) return undefined;
  const isPassedOver = storeDirectory(settings) !== resolve(STORE_WITHOUT_FILE);
  return isPassedOver && existsSync(`${STORE_WITHOUT_FILE}/config`) ? STORE_WITHOUT_FILE : undefined;
}

/** As in RocketMQ, a broker without a name takes the host's name, or else DEFAULT_BROKER. */
export function hostBrokerName(): string {
  return hostname() || 'DEFAULT_BROKER';
}

/** Returns the value of brokerIP1, and where it was set. */
export function configuredAddress(settings: Settings): { host: string; from: string } | undefined {
  const host = settings.text('brokerIP1');
  return host === undefined ? undefined : { host, from: settings.origin('brokerIP1') };
}

export function warnOfNoNameServer(settings: Settings): void {
  const hasAddress = splitEntries(settings.text('namesrvAddr') ?? '').length > 0;
  if (hasAddress || settings.value('fetchNamesrvAddrByAddressServer') === true) return;
  settings.warnings.push('no name server is configured, so clients cannot find this broker: set namesrvAddr or use -n');
}

export function printWarnings(settings: Settings): void {
  for (const warning of settings.warnings) process.stderr.write(`gantry: ${warning}\n`);
}

/**
 * Prints the settings on stdout if the options ask for that, as mqbroker's -p and -m do, and returns whether it has
 * printed them. Warnings about their file go to stderr.
 */
export function printed(settings: Settings, options: ServerOptions): boolean {
  if (options.printConfigItem !== true && options.printImportantConfig !== true) return false;
  printWarnings(settings);
  const entries = settings.entries(options.printConfigItem === true ? 'all' : 'important');
  process.stdout.write(entries.map(([key, value]) => `${key}=${value}\n`).join(''));
  return true;
}
