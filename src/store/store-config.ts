// The settings that the store reads. Their types, defaults and explanations come from the table in src/common/config.

import { type ConfigOf, checkConfig, defaultsOf, STORE_SETTINGS } from '../common/config/for-store.ts';
import { checkArgument, type Logger, type Rule } from '../common/index.ts';

/** The settings of the store, by RocketMQ's names. conf/broker.conf explains each of them. */
export interface MessageStoreConfig extends ConfigOf<typeof STORE_SETTINGS, 'store'> {
  /** The store's directory, which has no default. */
  storePathRootDir: string;
}

/** The settings that a program passes. The others take their defaults. */
export type GivenStoreConfig = Partial<MessageStoreConfig> & Pick<MessageStoreConfig, 'storePathRootDir'>;

export type FlushDiskType = MessageStoreConfig['flushDiskType'];
export type BrokerRole = MessageStoreConfig['brokerRole'];
export type DamagedRecordPolicy = MessageStoreConfig['gantryDamagedRecord'];

/**
 * Tells whether the user has written a setting, even if only with its default: in a file, as an option, in a request,
 * or as a key that a program passes. Only such a setting gives up an acknowledged message. A request may write a
 * setting at any time, so ask at each use.
 */
export type IsGiven = (setting: string) => boolean;

/** Returns the defaults. They are those of RocketMQ 5.5.0, except where conf/broker.conf names another. */
export function defaultStoreConfig(storePathRootDir: string): MessageStoreConfig {
  return { ...defaultsOf(STORE_SETTINGS, 'store'), storePathRootDir };
}

/** Whether the confirm offset depends on other brokers, as it does under a controller or in a DLedger group. */
export function isConfirmedByOthers(config: MessageStoreConfig): boolean {
  return config.enableControllerMode || config.enableDLegerCommitLog;
}

/** Whether consumers see a message only once it is synced, so that a power failure takes none that they have read. */
export function showsOnlySynced(config: MessageStoreConfig): boolean {
  return config.flushDiskType === 'SYNC_FLUSH' && !config.readUnCommitted;
}

const DIRECTORY: Rule = {
  allowed: 'the path of a directory',
  passes: (path) => typeof path === 'string' && path !== '',
};

/** Checks the settings that a program has given, as `checkConfig` says. @throws GantryError CONFIG_VALUE */
export function checkStoreConfig<T extends Partial<MessageStoreConfig>>(given: T, logger: Logger): T {
  checkArgument('storePathRootDir', given?.storePathRootDir, DIRECTORY);
  return checkConfig(given, [STORE_SETTINGS], (text) => logger.warn(text));
}
