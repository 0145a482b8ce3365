export { AutoSwitchHAService } from './auto-switch-ha-service.ts';
export { DefaultHAService } from './default-ha-service.ts';
export { EpochFile, epochFilePath } from './epoch-file.ts';
export type { HAOptions } from './ha-service.ts';
export { TOKEN_BYTES, type Witness } from './master-proof.ts';
export {
  guardedNetwork,
  type HANetwork,
  type HAReceiver,
  type HASocket,
} from './network.ts';
export { PASSING_TROUBLE_MS } from './passing-trouble.ts';
export type { HARuntimeInfo } from './runtime-info.ts';
export type { ReadOlder } from './slave-feed.ts';
export type { SyncStateSet } from './sync-state.ts';
