// Says which settings decide about access, about the place of the data, or about its durability.

import type { Setting, SettingTable } from './setting.ts';

const ACCESS = 'who gets access';
const PLACE = 'where files are read and written';
const DURABILITY = 'which messages survive';

/** Matches the keys of all settings whose value is a file or a folder. */
export const NAMES_A_PATH: RegExp = /Path|Dir$|Home$/;
const NAMES_A_BUCKET =
  /^gantryBucket(Endpoint|Region|Addressing|Credentials\w+|InstanceRole|Encryption\w*|SecretsKeyFile)?$/;

const GRANTS_ACCESS = ['gantryStoreReadableByOthers', 'gantryAddressServerChangeEnable'];
const PROTECTING_PARTS = ['TLS', 'access control', 'signatures', 'Dashboard'];

/** Returns the concern of a setting that only somebody who can edit the file may change. */
export function protectedConcernOf({ key, secret }: Setting, tables: readonly SettingTable[]): string | undefined {
  const protects = tables.some(
    ({ part, settings }) => PROTECTING_PARTS.includes(part) && settings.some((setting) => setting.key === key),
  );
  if (protects || secret || GRANTS_ACCESS.includes(key)) return ACCESS;
  return NAMES_A_PATH.test(key) || NAMES_A_BUCKET.test(key) ? PLACE : undefined;
}

/** These have a concern too, but a request may change them, as in RocketMQ. */
const CHANGEABLE: Readonly<Record<string, readonly string[]>> = {
  [ACCESS]: [
    'aclEnable',
    'bindAddress',
    'brokerPermission',
    'configBlackList',
    'metricsPromExporterHost',
    'tlsTestModeEnable',
    'useTLS',
  ],
  [PLACE]: ['storeType'],
  [DURABILITY]: [
    'allAckInSyncStateSet',
    'brokerRole',
    'controllerAddr',
    'dLegerGroup',
    'dLegerPeers',
    'dLegerSelfId',
    'enableControllerMode',
    'enableDLegerCommitLog',
    'fileReservedTime',
    'flushDiskType',
    'gantryBucketReservedHours',
    'gantryKeepConsumedHours',
    'haMasterAddress',
    'inSyncReplicas',
    'minInSyncReplicas',
    'totalReplicas',
  ],
};

/** Completes the sentence "The setting decides ...". Returns undefined for most settings. */
export function concernOf(setting: Setting, tables: readonly SettingTable[]): string | undefined {
  return (
    protectedConcernOf(setting, tables) ??
    Object.keys(CHANGEABLE).find((concern) => CHANGEABLE[concern]!.includes(setting.key))
  );
}
