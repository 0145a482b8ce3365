// The configuration tables of all roles. This entry point is separate from common's, so library users don't load them.

export { nearestName } from '../index.ts';
export { parsePeers } from './peers.ts';
export { decodeProperties, editProperties, escapeValue, type PropertyEntry, parseProperties } from './properties.ts';
export { TLS_SETTINGS } from './remoting-settings.ts';
export {
  BROKER_TABLES,
  NAMESRV_TABLES,
  PROXY_TABLES,
  parseAddressList,
  readBrokerSettings,
  readNamesrvSettings,
  readProxySettings,
} from './roles.ts';
export type { Guard, Setting, SettingState, SettingTable, SettingType, SettingValue } from './setting.ts';
export { type Override, Settings, type SettingsFile, type SettingsInput } from './settings.ts';
export { allowedValues, parseValue } from './value.ts';
