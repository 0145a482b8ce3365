// The tables of settings, and the reading of configuration files. This entry point is separate from that of `common`,
// so that a client doesn't load the tables.

export { nearestName } from '../index.ts';
export type { LITE_TOPICS } from './broker-lite-settings.ts';
export { BROKER_SETTINGS } from './broker-settings.ts';
export { shownValue } from './bucket-settings.ts';
export { type Change, type ChangePlan, remarkOnPassing } from './change.ts';
export { checkConfig } from './check-config.ts';
export { type ConfigOf, defaultsOf, type FieldsOf } from './config-of.ts';
export { EXPIRY_SETTINGS } from './expiry-settings.ts';
export { MACHINE_SETTINGS } from './machine-settings.ts';
export { NAMESRV_SETTINGS } from './namesrv-settings.ts';
export { nearMiss } from './near-miss.ts';
export { otherLimits } from './other-limits.ts';
export { parsePeers } from './peers.ts';
export { decodeProperties, editProperties, escapeValue, parseProperties, removeProperty } from './properties.ts';
export { PROXY_SETTINGS } from './proxy-settings.ts';
export { TLS_SETTINGS } from './remoting-settings.ts';
export {
  FAILOVER_TIMES,
  replicaSettings,
  SAFE_DEFAULTS,
  type SettingTexts,
  weakenedSettings,
} from './replica-settings.ts';
export {
  parseAddressList,
  readBrokerSettings,
  readContainerSettings,
  readNamesrvSettings,
  readProxySettings,
} from './roles.ts';
export type { Setting, SettingTable, SettingValue } from './setting.ts';
export { type Override, Settings, type SettingsFile, type Verdict } from './settings.ts';
export { STORE_SETTINGS } from './store-settings.ts';
export { BROKER_TABLES, CONTAINER_TABLES, NAMESRV_TABLES, PROXY_TABLES } from './tables.ts';
export { allowedValues, parseValue } from './value.ts';
