// Works out a broker's place in its broker group from its settings.

import { existsSync } from 'node:fs';
import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import { isSlaveRole } from '../common/index.ts';
import { defaultStoreConfig, withAcknowledgers } from '../store/index.ts';
import { resolveFolders } from './log-folders.ts';

/**
 * Anybody who reaches the port for slaves can copy the whole log. So that port is opened only if one of these settings
 * is given, or one of the switches below is on.
 */
const GROUP_SETTINGS = ['brokerRole', 'haListenPort', 'totalReplicas', 'inSyncReplicas', 'brokerIP2'];
const GROUP_SWITCHES = ['enableControllerMode', 'enableSlaveActingMaster'];

export function haPortOption(settings: Settings): { haPort?: number } {
  const isInGroup =
    GROUP_SETTINGS.some((key) => settings.isGiven(key)) || GROUP_SWITCHES.some((key) => settings.value(key) === true);
  if (!isInGroup || settings.value('enableDLegerCommitLog') === true) return {};
  const given = settings.isGiven('haListenPort') ? settings.number('haListenPort') : 0;
  const listenPort = settings.number('listenPort');
  return { haPort: given > 0 ? given : listenPort && listenPort + 1 };
}

/**
 * Slaves register with a new name server within this time, because they retry an unreachable name server once a second.
 */
export const SLAVES_REGISTER_MS = 3000;

/**
 * Whether this broker is configured as a master with slaves, but has no log. It may have lost its disk, and then it
 * asks the name servers for the slave that has the log. A name server that starts in the same process knows no slave
 * yet, so the start must wait for the slaves to register.
 */
export function isEmptyMaster(settings: Settings, store: string): boolean {
  const isElected = settings.value('enableControllerMode') === true || settings.value('enableDLegerCommitLog') === true;
  const { inSyncReplicas } = withAcknowledgers(settings.fill(defaultStoreConfig(store)), (key) =>
    settings.isGiven(key),
  );
  const hasSlaves = settings.number('totalReplicas') > 1 || inSyncReplicas > 1;
  const folders = resolveFolders(settings.text('storePathCommitLog'))?.split(',') ?? [`${store}/commitlog`];
  const hasLog = folders.some((folder) => existsSync(folder));
  return hasSlaves && !isElected && !hasLog && !isSlaveRole(settings.value('brokerRole'));
}

/** Returns the banner's line about the role, or undefined for a broker that is in no group. */
export function roleText({ internals: { config, role, store }, haAddress }: Broker): string | undefined {
  if (!role.isOnline) return 'none yet: this broker serves no clients until it has joined its group';
  if (role.isSlave) return `slave ${config.brokerId} of ${role.masterAddr ?? 'a master that is not known yet'}`;
  return haAddress && `${store.config.brokerRole}; slaves copy the log from ${haAddress}`;
}

export function brokerIdOf(settings: Settings): number {
  return isSlaveRole(settings.value('brokerRole')) ? settings.number('brokerId') : 0;
}
