// What a broker's settings say about its place in a group.

import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';

/** The port for slaves hands out the whole log. So it stays closed unless one of these settings is given. */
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

/** The banner's line; undefined for a broker that is alone. */
export function roleText({ context: { config, role, store }, haAddress }: Broker): string | undefined {
  if (!role.isOnline) return 'none yet: this broker serves no clients until it has joined its group';
  if (role.isSlave) return `slave ${config.brokerId} of ${role.masterAddr ?? 'a master that is not known yet'}`;
  return haAddress && `${store.config.brokerRole}; slaves copy the log from ${haAddress}`;
}

export function brokerIdOf(settings: Settings): number {
  return settings.value('brokerRole') === 'SLAVE' ? settings.number('brokerId') : 0;
}
