// Turns each broker of `gantry start` into a group of replicas, and starts those under a controller. The only
// controller runs in the supervisor's process: the members end with that process anyway, so a second controller would
// protect nothing.

import { existsSync, rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { authConfigOf, securityPolicy } from '../../auth/index.ts';
import { AdminRequests } from '../../client/index.ts';
import {
  type Override,
  readNamesrvSettings,
  replicaSettings,
  SAFE_DEFAULTS,
  type Settings,
  type SettingTexts,
  weakenedSettings,
} from '../../common/config/index.ts';
import { type FailStop, GantryError, type Logger, silentLogger, systemClock } from '../../common/index.ts';
import { nodeFileSystem } from '../../io/index.ts';
import type { ControllerGroup } from '../../monitoring/survey/index.ts';
import { MASTER_ID, parseClusterInfo, parseJson, RemotingClient, ResponseCode } from '../../remoting/index.ts';
import { checkPort } from '../preflight.ts';
import type { Running } from '../running.ts';
import { usersOfBroker } from '../shared-users.ts';
import { openController } from '../start-controller.ts';
import type { Layout } from './layout.ts';
import type { MemberSpec } from './messages.ts';
import type { Supervisor } from './supervisor.ts';

const MAX_REPLICAS = 5;
/**
 * The replicas of one broker are this many ports apart. Brokers are ten apart, so a hundred brokers fit between two
 * replicas.
 */
const PORT_STEP = 1000;
/** The controller's port is this far above the name server's, as RocketMQ's defaults 9878 and 9876 do. */
const CONTROLLER_PORT_OFFSET = 2;
/** Only the members need the controller, and they run on this machine. */
const CONTROLLER_HOST = '127.0.0.1';
/** The start waits this long for all replicas of a group to be in sync. After that, minInSyncReplicas are enough. */
const ALL_IN_SYNC_MS = 2000;
/** The start waits at most this long for a group. It is longer than a controller waits for an absent replica. */
const MAX_WAIT_MS = 30_000;
const PROGRESS_MS = 5000;
const POLL_INTERVAL_MS = 25;
/** A file with one of these values describes a member of some other broker group, so `--replicas` refuses it. */
const OTHER_GROUPS = {
  enableControllerMode: true,
  enableDLegerCommitLog: true,
  asyncLearner: true,
  brokerRole: 'SLAVE',
};
/** In these files a replica keeps its id and the elections that it has seen. */
const IDENTITY_FILE = 'brokerIdentity';
const MEMBERSHIP_FILES = [IDENTITY_FILE, 'epochFileCheckpoint'].flatMap((name) => [
  name,
  `${name}.bak`,
  `${name}-temp`,
]);

export interface ReplicaPlan {
  /**
   * The replicas of each broker. The first replica has the name, ports and folder that the broker would have without
   * `--replicas`.
   */
  readonly groups: ReadonlyArray<readonly MemberSpec[]>;
  readonly replicas: number;
  readonly controllerPort: number;
  readonly store: string;
  /** What all brokers share. */
  readonly settings: Settings;
  readonly warnings: readonly string[];
}

function overridesOf(texts: SettingTexts): Override[] {
  return Object.entries(texts).map(([key, value]) => ({ key, value, from: '--replicas' }));
}

function extended(spec: MemberSpec, texts: SettingTexts): MemberSpec {
  return { ...spec, overrides: [...spec.overrides, ...overridesOf(texts)] };
}

function overridden({ overrides }: MemberSpec, wanted: string): string | undefined {
  return overrides.findLast(({ key }) => key === wanted)?.value;
}

function fileOf(spec: MemberSpec, name: string): string {
  return `${overridden(spec, 'storePathRootDir')}/${name}`;
}

/** Makes the checks that change nothing. @throws GantryError CONFIG_VALUE, PORT_TAKEN */
export async function planReplicas(
  brokers: readonly MemberSpec[],
  { namesrv, replicas, settings, store }: { namesrv: Settings; replicas: number; settings: Settings; store: string },
): Promise<ReplicaPlan> {
  const refuse = (from: Settings, key: string): never => {
    const setting = `${key}=${from.value(key)} (${from.origin(key)})`;
    throw new GantryError('CONFIG_VALUE', `${setting} does not fit --replicas, which sets up its own group: remove it`);
  };
  if (replicas > MAX_REPLICAS) {
    throw new GantryError(
      'CONFIG_VALUE',
      `--replicas ${replicas}: one machine runs at most ${MAX_REPLICAS} of a broker`,
    );
  }
  for (const [key, value] of Object.entries(OTHER_GROUPS)) if (settings.value(key) === value) refuse(settings, key);
  if (namesrv.value('enableControllerInNamesrv') === true) refuse(namesrv, 'enableControllerInNamesrv');
  const namesrvPort = namesrv.number('listenPort');
  const controllerPort = namesrvPort && checkedPort(namesrvPort + CONTROLLER_PORT_OFFSET, '--namesrv-port');
  const from = 'that of the controller, two above the name server';
  await checkPort({ host: CONTROLLER_HOST, port: controllerPort, from, option: '--namesrv-port' });
  const groups = brokers.map((broker) =>
    Array.from({ length: replicas }, (_, at) => replicaOf(broker, at, settings, store)),
  );
  const safe = { ...SAFE_DEFAULTS, ...replicaSettings({ controllers: [], replicas }).broker };
  const given = [...Object.keys(safe), 'inSyncReplicas'].filter((key) => settings.isGiven(key) && isChoice(key));
  const warnings = weakenedSettings(replicas, Object.fromEntries(given.map((key) => [key, `${settings.value(key)}`])));
  return { groups, replicas, controllerPort, store, settings, warnings };
}

/**
 * Whether the user's file may override this setting of `replicaSettings`. It may override those about safety, such as
 * minInSyncReplicas, but not those that define the group.
 */
function isChoice(key: string): boolean {
  return !['enableControllerMode', 'controllerAddr', 'totalReplicas'].includes(key);
}

function checkedPort(port: number, option: string): number {
  if (port <= 65_535) return port;
  throw new GantryError('CONFIG_VALUE', `--replicas would need port ${port}: choose a lower one with ${option}`);
}

function replicaOf(broker: MemberSpec, at: number, settings: Settings, store: string): MemberSpec {
  const moved = (port: number): string => String(port && checkedPort(port + PORT_STEP * at, '--port'));
  const portOf = (key: string): number => Number(overridden(broker, key) ?? settings.number(key));
  const listenPort = portOf('listenPort');
  const haPort = (settings.isGiven('haListenPort') && portOf('haListenPort')) || (listenPort && listenPort + 1);
  // The name uses #, which no broker's name contains. NAME-2 would be ambiguous, since it may be the second broker.
  const name = at === 0 ? broker.name : `${broker.name}#${at}`;
  return extended(
    { ...broker, name },
    {
      listenPort: moved(listenPort),
      haListenPort: moved(haPort),
      gantryAdvertisedPort: moved(portOf('gantryAdvertisedPort')),
      ...(at > 0 && { storePathRootDir: `${store}/replicas/${broker.name}-${at}` }),
    },
  );
}

interface Dependencies {
  readonly supervisor: Supervisor;
  readonly namesrvAddr: string;
  /** The layout of the last start. */
  readonly before: Layout | undefined;
  readonly running: Running;
  readonly logger: Logger;
  readonly failStop: FailStop;
}

interface Elected {
  readonly controller: string;
  /** The address and the process of the first group's master, if it has one. */
  readonly master: string | undefined;
  readonly masterPid: number | undefined;
}

/**
 * Starts controller and replicas, and waits until each group takes messages. The controller stops before the replicas,
 * so a stop causes no election.
 */
export async function startReplicas(plan: ReplicaPlan, deps: Dependencies): Promise<Elected> {
  const { groups, replicas, settings } = plan;
  const { before, logger, failStop, running, supervisor } = deps;
  const { address: controller } = await openController(controllerSettings(plan), running, logger, failStop, settings);
  const safe = Object.entries(replicaSettings({ controllers: [controller], replicas }).broker);
  // All members are Gantry's, and their address is that of every other program on this machine.
  const isClosed = authConfigOf(settings).enabled && !settings.isGiven('gantryHaLoginRequired');
  const shared: SettingTexts = {
    ...Object.fromEntries(safe.filter(([key]) => !(isChoice(key) && settings.isGiven(key)))),
    // People often try a failover right after creating a topic. With this short interval, the new master has the topic.
    ...(!settings.isGiven('gantrySlaveSyncInterval') && { gantrySlaveSyncInterval: '500' }),
    ...(isClosed && { gantryHaLoginRequired: 'true' }),
  };
  const start = (specs: readonly MemberSpec[]) => supervisor.start(specs.map((spec) => extended(spec, shared)));
  const watch = new GroupWatch(controller, settings, deps);
  try {
    const unfounded = groups.filter(([, ...others]) => !others.some(hasJoined)).map(([first]) => first!);
    for (const first of unfounded) {
      if (before !== undefined && before.replicas > 1 && before.brokers.includes(first.name)) continue;
      // This broker ran without replicas at the last start. Whatever the controller and the broker's own files still
      // say about an earlier group is out of date.
      await watch.forget(first.name);
      for (const name of MEMBERSHIP_FILES) rmSync(fileOf(first, name), { force: true });
    }
    // In a new group, the controller elects the first replica that asks. If one replica has a store already and the
    // others are empty, that one must become the master, so it is started first.
    const founders = unfounded.filter((first) => existsSync(fileOf(first, 'config')));
    await start(founders);
    for (const { name } of founders) {
      const { lack } = await watch.until(name, () => 1);
      if (lack !== undefined) throw new GantryError('RESPONSE', `${name} cannot found its group: ${lack}`);
    }
    await start(groups.flat().filter((spec) => !founders.includes(spec)));
    const least = Math.min(replicas, Number(shared['minInSyncReplicas'] ?? settings.number('minInSyncReplicas')));
    const outcomes = await Promise.all(
      groups.map(async ([first]) => {
        const outcome = await watch.until(first!.name, (ms) => (ms < ALL_IN_SYNC_MS ? replicas : least));
        if (outcome.lack !== undefined) logger.warn(`${first!.name} takes no messages yet: ${outcome.lack}`);
        else logger.info(`the group ${first!.name} takes messages; its master is ${outcome.master}`);
        return outcome;
      }),
    );
    const { master } = outcomes[0]!;
    return { controller, master, masterPid: supervisor.lines.find(({ address }) => address === master)?.pid };
  } finally {
    await watch.close();
  }
}

function hasJoined(spec: MemberSpec): boolean {
  return existsSync(fileOf(spec, IDENTITY_FILE));
}

/** The controller has the users of the brokers, so that each accepts the other. */
function controllerSettings({ controllerPort, replicas, settings, store }: ReplicaPlan): Settings {
  const [own] = replicaSettings({ controllers: [`${CONTROLLER_HOST}:${controllerPort}`], replicas }).controllers;
  const overrides = [
    ...usersOfBroker(settings),
    ...overridesOf({ ...own, controllerStorePath: `${store}/controllers` }),
  ];
  return readNamesrvSettings({ file: undefined, overrides });
}

/** Asks the controller and the name server how close the groups are to being ready. */
class GroupWatch {
  readonly #controller: string;
  readonly #deps: Pick<Dependencies, 'namesrvAddr' | 'logger'>;
  readonly #client: RemotingClient;
  readonly #requests: AdminRequests;

  constructor(controller: string, settings: Settings, deps: Pick<Dependencies, 'namesrvAddr' | 'logger'>) {
    const quiet = { clock: systemClock, logger: silentLogger };
    const { inner, tls } = securityPolicy(settings, { ...quiet, fs: nodeFileSystem });
    this.#controller = controller;
    this.#deps = deps;
    this.#client = new RemotingClient({ ...quiet, tls, credentials: inner });
    this.#requests = new AdminRequests((...request) => this.#client.invoke(...request));
  }

  async forget(brokerName: string): Promise<void> {
    const allowed = [ResponseCode.CONTROLLER_INVALID_CLEAN_BROKER_METADATA];
    const fields = { brokerName, isCleanLivingBroker: true };
    await this.#requests.ask(this.#controller, 'CLEAN_BROKER_DATA', fields, { allowed });
  }

  /**
   * Waits until a group has a master, and enough replicas in sync. `wanted` gets the ms waited so far, and returns how
   * many replicas are enough. If that takes too long, `lack` says what is missing.
   */
  async until(name: string, wanted: (ms: number) => number): Promise<{ master?: string | undefined; lack?: string }> {
    const began = systemClock.monotonic();
    for (let saidMs = 0; ; await delay(POLL_INTERVAL_MS)) {
      const ms = systemClock.monotonic() - began;
      const { inSync, master } = await this.#poll(name);
      if (inSync >= wanted(ms)) return { master };
      const lack = master === undefined ? 'it has no master' : `its replicas are copying the log of ${master}`;
      if (ms >= MAX_WAIT_MS) return { master, lack };
      if (ms - saidMs < PROGRESS_MS) continue;
      saidMs = ms;
      this.#deps.logger.info(`waiting for ${name}: ${lack}`);
    }
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  /**
   * Returns the group's master and the number of replicas in sync. Only those that the name server lists are counted.
   */
  async #poll(name: string): Promise<{ master?: string; inSync: number }> {
    const [{ body }, routes] = await Promise.all([
      this.#requests.ask(this.#controller, 'CONTROLLER_GET_SYNC_STATE_DATA', null, { body: JSON.stringify([name]) }),
      this.#requests.json<object>(this.#deps.namesrvAddr, 'GET_BROKER_CLUSTER_INFO'),
    ]);
    const set = (parseJson(body) as { replicasInfoTable?: ControllerGroup['sets'] }).replicasInfoTable?.[name];
    const addresses = parseClusterInfo(routes ?? {}).brokers[name]?.brokerAddrs ?? {};
    const master = addresses[MASTER_ID];
    if (master === undefined || master !== set?.masterAddress) return { inSync: 0 };
    const found = set.inSyncReplicas.filter(({ brokerAddress }) => Object.values(addresses).includes(brokerAddress));
    return { master, inSync: found.length };
  }
}
