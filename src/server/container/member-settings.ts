// Reads the settings of brokers that run as members, and checks them together before any of them starts.

import { existsSync } from 'node:fs';
import { readBrokerSettings, type Settings } from '../../common/config/index.ts';
import { bytesText, GantryError, hardMemoryLimit } from '../../common/index.ts';
import { lockStore } from '../../io/index.ts';
import { type BrokerPlan, listenHost, planBroker } from '../open-broker.ts';
import { checkPort } from '../preflight.ts';
import { type EnvironmentVariables, withJvmOptions, withNamesrvAddr } from '../server-settings.ts';
import { readSettingsFile } from '../settings-file.ts';
import { haPortOption } from '../start-replication.ts';
import type { MemberSpec } from './messages.ts';

/**
 * This much memory is budgeted for each process. An idle broker uses less, but under load it needs more for its
 * buffers.
 */
export const MIN_PROCESS_BYTES: number = 128 * 1024 * 1024;

/** @throws GantryError CONFIG_FILE, CONFIG_VALUE, CONFIG_UNSUPPORTED */
export function memberSettings(
  { configFile, overrides }: Pick<MemberSpec, 'configFile' | 'overrides'>,
  environment: EnvironmentVariables,
  { isShared = false, strict = false }: { isShared?: boolean; strict?: boolean } = {},
): Settings {
  const file = configFile === undefined ? undefined : { ...readSettingsFile(configFile), isShared };
  return withNamesrvAddr(withJvmOptions(readBrokerSettings), { file, overrides, strict }, environment);
}

/**
 * Refuses more members than the machine has memory for, counting their supervisor too.
 * @throws GantryError CONFIG_VALUE
 */
export function checkMemory(members: number, limit: number = hardMemoryLimit()): void {
  const needed = (members + 1) * MIN_PROCESS_BYTES;
  if (needed <= limit) return;
  const fit = Math.max(0, Math.floor(limit / MIN_PROCESS_BYTES) - 1);
  throw new GantryError(
    'CONFIG_VALUE',
    `${members} brokers and their supervisor need ${bytesText(needed)} of memory, but there are ${bytesText(limit)}, ` +
      `which is enough for ${fit}; start fewer, or raise the limit`,
  );
}

/** Maps each thing that only one server can have, such as "port 10911", to the name of the server that has it. */
export type Owners = Map<string, string>;

/**
 * Makes the checks of a start for one broker, and adds its ports and its store to `owners`. It changes nothing else.
 * `option` says how the operator chooses another port.
 * @throws GantryError PORT_TAKEN, STORE_LOCKED, STORE_UNWRITABLE, CONFIG_VALUE
 */
export async function checkBroker(
  name: string,
  settings: Settings,
  owners: Owners,
  option: string,
): Promise<BrokerPlan> {
  const host = listenHost(settings);
  const ports = { listenPort: settings.number('listenPort'), haListenPort: haPortOption(settings).haPort ?? 0 };
  const own = (thing: string, advice: string): void => {
    const other = owners.get(thing);
    if (other !== undefined) {
      throw new GantryError('CONFIG_VALUE', `${name} and ${other} would both use ${thing}; ${advice}`);
    }
    owners.set(thing, name);
  };
  for (const [key, port] of Object.entries(ports)) {
    if (port === 0) continue;
    own(`port ${port}`, `choose another port with ${option}`);
    await checkPort({ host, port, from: `${key} of ${name}`, option });
  }
  const plan = await planBroker(settings, host, {});
  own(`the store ${plan.store}`, 'give each its own storePathRootDir');
  if (existsSync(`${plan.store}/lock`)) lockStore(plan.store).release(true);
  return plan;
}
