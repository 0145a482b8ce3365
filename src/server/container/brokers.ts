// Turns the settings of one broker into those of several, for `gantry start --brokers`.

import * as fs from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { authConfigOf, credentialsIn, innerCredentials } from '../../auth/index.ts';
import type { Override, Settings } from '../../common/config/index.ts';
import { GantryError, hardMemoryLimit } from '../../common/index.ts';
import { makeDirectoryDurably, nodeFileSystem } from '../../io/index.ts';
import { resolveFolders } from '../log-folders.ts';
import { brokerNames, folderOf, type Layout, readLayout } from './layout.ts';
import { MIN_PROCESS_BYTES } from './member-settings.ts';
import type { MemberSpec } from './messages.ts';

const MAX_BROKERS = 64;
/** The ports of two neighbouring brokers are this far apart. Each uses ports from listenPort - 2 to listenPort + 1. */
const PORT_STEP = 10;
const PORTS = ['listenPort', 'haListenPort', 'gantryAdvertisedPort'];
/** These settings name a place or a peer that only one broker can have. */
const OF_ONE_BROKER = [
  'storePathCommitLog',
  'readOnlyCommitLogStorePaths',
  'storePathDLedgerCommitLog',
  'storePathEpochFile',
  'storePathBrokerIdentity',
  'haMasterAddress',
  'dLegerPeers',
];

/** Returns the layout that the options ask for. `first` is the first broker's name. @throws GantryError */
export function planLayout(
  store: string,
  first: string,
  options: { brokers?: number | 'auto'; replicas?: number },
): Layout {
  const { brokers = 1, replicas = 1 } = options;
  const before = readLayout(store);
  const count = brokers === 'auto' ? automaticCount(before?.brokers.length ?? 1, replicas) : brokers;
  if (count > MAX_BROKERS) throw new GantryError('CONFIG_VALUE', `--brokers ${count}: the most is ${MAX_BROKERS}`);
  return { brokers: count * replicas === 1 ? [first] : brokerNames(first, count, before), replicas };
}

/**
 * Returns the number of brokers for `auto`: one process for each core, as far as the memory allows, but never fewer
 * brokers than the store has.
 */
function automaticCount(stored: number, replicas: number): number {
  const fit = Math.floor(hardMemoryLimit() / MIN_PROCESS_BYTES) - 1;
  const processes = Math.min(availableParallelism(), fit);
  return Math.max(1, stored, Math.min(Math.floor(processes / replicas), MAX_BROKERS));
}

/**
 * Returns one member for each name. `first` has the file and the overrides from which `settings` were read.
 * @throws GantryError CONFIG_VALUE
 */
export function brokerSpecs(
  first: Pick<MemberSpec, 'configFile' | 'overrides'>,
  settings: Settings,
  { host, names, store }: { host: string; names: readonly string[]; store: string },
): MemberSpec[] {
  // Many files spell out the default folder of the log. Each broker then has that default in its own folder.
  const hasUsualLog = resolveFolders(settings.text('storePathCommitLog')) === join(store, 'commitlog');
  const defaults = hasUsualLog ? ['storePathCommitLog'] : [];
  const key = OF_ONE_BROKER.find((key) => settings.text(key) !== undefined && !defaults.includes(key));
  if (key !== undefined) {
    const advice = 'remove it, or give each broker its own file and use gantry container';
    throw new GantryError('CONFIG_VALUE', `${key} (${settings.origin(key)}) fits only one broker: ${advice}`);
  }
  // Giving a value to haListenPort opens that port, so it is moved only if the user has set it.
  const isMoved = (key: string): boolean => settings.number(key) > 0 && (key === 'listenPort' || settings.isGiven(key));
  const bucket = settings.text('gantryBucket')?.replace(/\/+$/, '');
  return names.map((name, i) => {
    const ports = PORTS.filter(isMoved).map((key) => {
      const port = settings.number(key) + PORT_STEP * i;
      if (port < 65_535) return [key, String(port)];
      throw new GantryError('CONFIG_VALUE', `${name} would get port ${port}: choose a lower ${key}, as with --port`);
    });
    const own: Record<string, string> = {
      brokerName: name,
      storePathRootDir: folderOf(store, name, i),
      bindAddress: host,
      ...Object.fromEntries(ports),
      ...(hasUsualLog && { storePathCommitLog: '' }),
      // The backups are laid out in the bucket the same way as the folders in the store.
      ...(bucket !== undefined && { gantryBucket: folderOf(bucket, name, i) }),
    };
    const overrides = Object.entries(own).map(([key, value]) => ({ key, value, from: '--brokers' }));
    return { name, configFile: first.configFile, overrides: [...first.overrides, ...overrides] };
  });
}

/**
 * Under access control, brokers, proxy and dashboard need a user for their requests to each other. If the settings name
 * no such user, this returns an override that makes them sign as initAuthenticationUser.
 * @throws GantryError CONFIG_VALUE
 */
export function innerUser(settings: Settings): Override[] {
  if (!authConfigOf(settings).enabled || innerCredentials(settings) !== undefined) return [];
  const key = 'innerClientAuthenticationCredentials';
  const admin = credentialsIn(settings, 'initAuthenticationUser', 'username', 'password');
  if (admin !== undefined) return [{ key, value: JSON.stringify(admin), from: 'initAuthenticationUser' }];
  const advice = `set ${key}={"accessKey":"NAME","secretKey":"PASSWORD"}`;
  throw new GantryError('CONFIG_VALUE', `under access control, several brokers need a user of their own: ${advice}`);
}

/** Users and groups belong to the whole cluster, but each broker keeps its own copy. */
const INHERITED = ['users', 'acls', 'subscriptionGroup.json'];

/**
 * Gives the folder of a new broker the users, permissions and consumer groups of the first one. Both brokers must be
 * stopped.
 */
export function inherit(first: string, folder: string): void {
  const names = INHERITED.filter((name) => fs.existsSync(`${first}/config/${name}`));
  if (names.length === 0) return;
  // The files are copied into a temporary folder, which is then renamed. If the start is interrupted here, the broker's
  // folder does not exist yet, and the next start copies them again.
  const temporary = `${folder}.new`;
  fs.rmSync(temporary, { recursive: true, force: true });
  for (const name of names) copyDurably(`${first}/config/${name}`, `${temporary}/config/${name}`);
  nodeFileSystem.rename(temporary, folder);
}

function copyDurably(from: string, to: string): void {
  if (fs.statSync(from).isDirectory()) {
    for (const name of fs.readdirSync(from)) copyDurably(`${from}/${name}`, `${to}/${name}`);
    // Copy the mode too: the folders that store users hold passwords, and must stay private.
    if (fs.existsSync(to)) fs.chmodSync(to, fs.statSync(from).mode);
    return;
  }
  makeDirectoryDurably(nodeFileSystem, dirname(to));
  fs.writeFileSync(to, fs.readFileSync(from), { mode: fs.statSync(from).mode, flush: true });
}
