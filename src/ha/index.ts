export { AutoSwitchHAService, type AutoSwitchOptions } from './auto-switch-ha-service.ts';
export { type DefaultHAOptions, DefaultHAService } from './default-ha-service.ts';
export type { EpochEntry } from './epochs.ts';
export type { HAOptions, HAService } from './ha-service.ts';
export {
  guardedNetwork,
  type HAListener,
  type HANetwork,
  type HAReceiver,
  type HASocket,
  tcpNetwork,
} from './network.ts';
export type { HARuntimeInfo } from './runtime-info.ts';
export type { AlterSyncStateSet, SyncStateSet } from './sync-state.ts';
