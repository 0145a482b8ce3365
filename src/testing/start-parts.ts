// Holds the steps that the starts of a test broker and of a test cluster share.

import type { Broker } from '../broker/index.ts';
import { applyFile, loadDefinitions } from '../client/definitions/index.ts';
import { AdminClient, AdminRequests, stderrLogger } from '../client/index.ts';
import { NameServer } from '../cluster/namesrv/index.ts';
import { type Clock, type Logger, type Random, silentLogger, systemClock } from '../common/index.ts';
import { type FileSystem, nodeFileSystem } from '../io/index.ts';
import { GrpcProxy, type ProxyOptions } from '../proxy/index.ts';
import { RemotingClient } from '../remoting/index.ts';
import type { MessageStoreConfig } from '../store/index.ts';
import type { StartBrokerOptions } from './start-options.ts';

export const HOST = '127.0.0.1';
export const MEMORY_DIR = '/gantry';
/** Files are small, so that memory is allocated only as the store fills up. `storeConfig` can override the sizes. */
export const SMALL_FILES: Partial<MessageStoreConfig> = {
  mappedFileSizeCommitLog: 16 * 1024 * 1024,
  mappedFileSizeConsumeQueue: 20 * 3_000,
  maxHashSlotNum: 50_000,
  maxIndexNum: 200_000,
  // The background pass of self-repair would keep a test's clock and disk busy.
  gantrySelfRepair: false,
};

/** Returns a logger that passes on only warnings: to the test's own logger, or else to standard error. */
export function warningsFor(own: Logger | undefined): Logger {
  return { ...silentLogger, warn: (text) => (typeof own?.warn === 'function' ? own : stderrLogger).warn(text) };
}

export function startNameServer(
  options: Pick<StartBrokerOptions, 'namesrvPort' | 'namesrvConfig'>,
  dir: string,
  deps: { fs: FileSystem; clock: Clock; logger: Logger },
): Promise<NameServer> {
  return NameServer.start({
    host: HOST,
    port: options.namesrvPort ?? 0,
    kvConfigPath: `${dir}/namesrv/kvConfig.json`,
    ...(options.namesrvConfig === undefined ? {} : { config: options.namesrvConfig }),
    deps,
  });
}

export function startProxy(
  { proxyConfig = {} }: Pick<StartBrokerOptions, 'proxyConfig'>,
  brokers: ProxyOptions['brokers'],
  deps: { clock: Clock; random: Random; logger: Logger },
): Promise<GrpcProxy> {
  return GrpcProxy.start({
    host: HOST,
    port: proxyConfig.grpcServerPort ?? 0,
    config: proxyConfig,
    brokers,
    // A test that stops its broker doesn't wait for clients, and a test that stops a push consumer waits only briefly.
    stopGraceMs: 0,
    pushPollMs: 500,
    ...deps,
  });
}

/** On return the name server knows the topics, too. */
export async function createTopicsAndGroups(
  broker: Broker,
  namesrvAddr: string,
  options: Pick<StartBrokerOptions, 'topics' | 'groups' | 'definitions'>,
  logger: Logger,
): Promise<void> {
  if (options.definitions !== undefined) await define(broker, options.definitions, logger);
  const topics = settingsByName(options.topics);
  const groups = settingsByName(options.groups);
  if (topics.length + groups.length === 0) return;
  const admin = new AdminClient({ namesrvAddr, logger });
  const target = { brokerAddr: broker.address };
  await admin.start();
  try {
    for (const [name, settings] of topics) await admin.createTopic(name, { ...settings, ...target });
    for (const [name, settings] of groups) await admin.createSubscriptionGroup(name, settings, target);
    if (topics.length > 0) await broker.registration.registerTopics(topics.map(([name]) => name));
  } finally {
    await admin.close();
  }
}

async function define(broker: Broker, path: string, logger: Logger): Promise<void> {
  const all = await loadDefinitions(path, { fs: nodeFileSystem, environment: {} });
  const entries = all.filter(({ kind }) => kind !== 'users').map((entry) => ({ ...entry, brokers: undefined }));
  const client = new RemotingClient({ clock: systemClock, logger });
  const master = { address: broker.address, brokerName: broker.internals.config.brokerName };
  try {
    const requests = new AdminRequests((...request) => client.invoke(...request));
    await applyFile({ requests, masters: [master], nowMs: systemClock.now() }, entries);
    await broker.registration.registerTopics(entries.filter(({ kind }) => kind === 'topics').map(({ name }) => name));
  } finally {
    await client.close();
  }
}

function settingsByName<T extends object>(
  given: readonly string[] | Readonly<Record<string, T>> = [],
): Array<[string, Partial<T>]> {
  return Array.isArray(given) ? given.map((name) => [name, {}]) : Object.entries(given);
}
