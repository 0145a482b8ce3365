// The store imports this file instead of index.ts, so that `gantry/store` loads only the store's own table.

export { checkConfig } from './check-config.ts';
export { type ConfigOf, defaultsOf } from './config-of.ts';
export { STORE_SETTINGS } from './store-settings.ts';
