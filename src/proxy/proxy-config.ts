// The settings that the proxy reads. Their types, defaults and explanations come from the table in src/common/config.

import { type ConfigOf, defaultsOf, PROXY_SETTINGS } from '../common/config/index.ts';

export interface ProxyConfig extends ConfigOf<typeof PROXY_SETTINGS, 'proxy'> {}

export function defaultProxyConfig(): ProxyConfig {
  return defaultsOf(PROXY_SETTINGS, 'proxy');
}
