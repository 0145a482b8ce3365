// Runs `gantry start` with several brokers. Each broker runs in a child process, which is called a member. This process
// supervises the members, and runs what they share: the name server, the gRPC proxy, the dashboard, and the ports for
// metrics and health checks.

import * as fs from 'node:fs';
import type { Settings } from '../common/config/index.ts';
import { type Logger, memoryLimit, systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { defaultMetricsConfig, Monitoring } from '../monitoring/metrics/index.ts';
import { databasesIn } from '../store/tables/index.ts';
import {
  brokerSpecs,
  checkBroker,
  checkMemory,
  holdsMessages,
  inherit,
  innerUser,
  type Layout,
  type MemberSpec,
  memberSettings,
  metricsOfMembers,
  type Owners,
  planReplicas,
  readLayout,
  removeLayout,
  Supervisor,
  startReplicas,
  writeLayout,
} from './container/index.ts';
import { makeDirectoryOf } from './open-broker.ts';
import { checkStoreDirectory } from './preflight.ts';
import { run } from './run-server.ts';
import type { Running } from './running.ts';
import { brokerOverrides, type EnvironmentVariables } from './server-settings.ts';
import { openClusterDashboard } from './start-dashboard.ts';
import { planDefinitions } from './start-definitions.ts';
import { type Front, openNames, planFront, type StartOptions } from './start-front.ts';
import { openProxyOfMembers } from './start-proxy.ts';

export interface ClusterSpec {
  /** The settings that the command line and its file give to every broker. */
  readonly settings: Settings;
  readonly options: StartOptions;
  readonly environment: EnvironmentVariables;
  readonly host: string;
  readonly store: string;
  readonly layout: Layout;
}

export async function startCluster(wish: ClusterSpec): Promise<number> {
  const { environment, host, layout, options, store } = wish;
  const overrides = [...brokerOverrides(options, environment), ...innerUser(wish.settings)];
  const first = { configFile: options.configFile, overrides };
  const settings = memberSettings(first, environment);
  const groups = brokerSpecs(first, settings, { host, names: layout.brokers, store });
  const count = groups.length * layout.replicas;
  checkMemory(count);
  checkStoreDirectory(store, options.store === undefined ? 'storePathRootDir' : '--store');
  const define = await planDefinitions(options.definitions, settings, environment);
  const front = await planFront(options, environment, settings, host, store);
  const { replicas } = layout;
  const plan = replicas > 1 ? await planReplicas(groups, { ...front, replicas, settings, store }) : undefined;
  wish.settings.warnings.push(...(plan?.warnings ?? []));
  const folders = await checkMembers(plan?.groups.flat() ?? groups, front, wish);
  const before = readLayout(store);
  return run(options, [wish.settings, front.namesrv, front.proxy], async (running, logger, failStop) => {
    const undoFolders = makeFolders(wish, before, folders, running, logger);
    const names = await openNames(front, settings, running, logger, failStop);
    const config = settings.fill(defaultMetricsConfig());
    // The limit on metric series is meant per broker, so multiply it by the number of brokers.
    const limit = {
      metricsOtelCardinalityLimit: config.metricsOtelCardinalityLimit * count,
      gantryMetricsMaxSeries: config.gantryMetricsMaxSeries * count,
    };
    const monitoring = new Monitoring({ ...config, ...limit }, systemClock, logger);
    running.push(() => monitoring.close());
    await monitoring.listen(host);

    const resources = { logLevel: options.logLevel, ownNamesrvAddr: names.namesrv, memoryBytes: memoryLimit() / count };
    const supervisor = new Supervisor(resources, { clock: systemClock, logger });
    running.push(
      () => supervisor.stop(),
      () => supervisor.stopState,
    );
    if (plan === undefined) await supervisor.start(groups);
    const elected =
      plan &&
      (await startReplicas(plan, { supervisor, namesrvAddr: names.namesrv, before, running, logger, failStop }));
    running.push(() => monitoring.unwatch());
    running.checks.push(() => monitoring.whyUnfit());
    await monitoring.watch(
      metricsOfMembers(supervisor, String(settings.value('brokerClusterName'))),
      () => supervisor.whyNotReady(),
      () => {
        if (!supervisor.members.every(({ isHung, hasFailed }) => isHung || hasFailed)) return undefined;
        return supervisor.members.some(({ hasFailed }) => hasFailed)
          ? 'all brokers need a restart'
          : 'all brokers hang';
      },
    );

    await define?.(names.namesrv, layout.brokers, logger);
    // The name server of this process is used only if namesrvAddr names no other, as with a single broker.
    const namesrvAddr = settings.text('namesrvAddr') ?? names.namesrv;
    const grpc = await openProxyOfMembers(front.proxy, host, namesrvAddr, settings, running, logger, failStop);
    const dashboard = await openClusterDashboard(
      { settings, options, environment },
      namesrvAddr,
      running,
      logger,
      failStop,
    );
    undoFolders.keep();
    const firstBroker = supervisor.members.find(({ spec }) => spec.name === groups[0]!.name)?.facts?.broker;
    // A replica reports its facts before its group has elected a master. The banner shows the elected master instead.
    const asGroup = elected?.master === undefined ? {} : { advertised: elected.master, whyUnregistered: undefined };
    const broker = firstBroker && { ...firstBroker, ...asGroup };
    return { ...names, ...elected, broker, members: supervisor.lines, grpc, dashboard };
  });
}

/** Makes the checks that change nothing, and returns the folders of the brokers. */
async function checkMembers(specs: readonly MemberSpec[], front: Front, wish: ClusterSpec): Promise<string[]> {
  const owners: Owners = new Map([
    [`port ${front.namesrv.number('listenPort')}`, 'the name server'],
    [`port ${front.proxy.number('grpcServerPort')}`, 'the proxy'],
  ]);
  const { warnings } = wish.settings;
  const folders = [];
  for (const spec of specs) {
    const { address, store } = await checkBroker(spec.name, memberSettings(spec, wish.environment), owners, '--port');
    if (address.warning !== undefined && !warnings.includes(address.warning)) warnings.push(address.warning);
    folders.push(store);
  }
  return folders;
}

/**
 * Saves the layout, and prepares the folders of new brokers. Until `keep` is called, a failed start undoes all that,
 * unless a client has already sent a message to one of the new brokers.
 */
function makeFolders(
  { layout, settings, store }: ClusterSpec,
  before: Layout | undefined,
  folders: readonly string[],
  running: Running,
  logger: Logger,
): { keep(): void } {
  const subFolders = ['brokers', 'replicas', 'controllers'].map((name) => `${store}/${name}`);
  const made = [...new Set([store, ...subFolders, ...folders])].filter((folder) => !fs.existsSync(folder));
  let isKept = false;
  running.push(() => {
    // If one of the folders has a pid file, another start that runs at the same time is using it, so nothing is
    // removed.
    if (isKept || made.some((folder) => holdsMessages(folder) || fs.existsSync(`${folder}/gantry/pid`))) return;
    if (before === undefined) removeLayout(store);
    else writeLayout(store, before);
    for (const folder of made) fs.rmSync(folder, { recursive: true, force: true });
  });
  const added = layout.brokers.slice(before?.brokers.length ?? 1);
  if (added.length > 0 && holdsMessages(store)) {
    logger.info(
      `new topics get queues on ${added.join(', ')}, too. Existing topics keep theirs, and with them the order of ` +
        'their messages; "gantry topics set TOPIC" gives one queues on all brokers',
    );
  }
  if (added.length > 0 && databasesIn(nodeFileSystem, store).length > 0) {
    const advice = 'repeat "gantry groups set" for those that have settings of their own';
    logger.warn(`consumer groups are not copied from RocksDB to ${added.join(', ')}: ${advice}`);
  }
  makeDirectoryOf({ store, settings });
  writeLayout(store, layout);
  for (const folder of folders) if (folder !== store && made.includes(folder)) inherit(store, folder);
  return {
    keep: () => {
      isKept = true;
    },
  };
}
