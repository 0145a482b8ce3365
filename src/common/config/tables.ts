// Says which tables apply to the file of a broker, a name server, a broker container and a proxy.

import { AUTH_SETTINGS, SIGNATURE_SETTINGS } from './auth-settings.ts';
import { BROKER_SETTINGS } from './broker-settings.ts';
import { CONTAINER_SETTINGS } from './container-settings.ts';
import { CONTROLLER_SETTINGS } from './controller-settings.ts';
import { DASHBOARD_SETTINGS } from './dashboard-settings.ts';
import { NAMESRV_SETTINGS } from './namesrv-settings.ts';
import { PROXY_SETTINGS } from './proxy-settings.ts';
import { CLIENT_SETTINGS, SERVER_SETTINGS, TLS_SETTINGS } from './remoting-settings.ts';
import type { SettingTable } from './setting.ts';
import { STORE_SETTINGS } from './store-settings.ts';

/** A broker.conf may hold the keys of these tables. */
export const BROKER_TABLES: readonly SettingTable[] = [
  BROKER_SETTINGS,
  STORE_SETTINGS,
  SERVER_SETTINGS,
  CLIENT_SETTINGS,
  TLS_SETTINGS,
  AUTH_SETTINGS,
  DASHBOARD_SETTINGS,
];

/** A namesrv.conf may hold the keys of these tables. */
export const NAMESRV_TABLES: readonly SettingTable[] = [
  NAMESRV_SETTINGS,
  SERVER_SETTINGS,
  CLIENT_SETTINGS,
  TLS_SETTINGS,
  CONTROLLER_SETTINGS,
  SIGNATURE_SETTINGS,
];

/** The file of a broker container may hold the keys of these tables. */
export const CONTAINER_TABLES: readonly SettingTable[] = [
  CONTAINER_SETTINGS,
  SERVER_SETTINGS,
  TLS_SETTINGS,
  SIGNATURE_SETTINGS,
];

/** An rmq-proxy.json may hold the keys of these tables. */
export const PROXY_TABLES: readonly SettingTable[] = [PROXY_SETTINGS, TLS_SETTINGS, AUTH_SETTINGS];

export const ALL_TABLES: readonly SettingTable[] = [
  ...new Set([...BROKER_TABLES, ...NAMESRV_TABLES, ...CONTAINER_TABLES, ...PROXY_TABLES]),
];
