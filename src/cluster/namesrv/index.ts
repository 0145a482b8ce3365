// The name server can run inside another program, for instance together with a broker.

export type { MissingTopic } from './missing-topics.ts';
export { NameServer, type NameServerOptions } from './namesrv.ts';
export { defaultNamesrvConfig, type NamesrvConfig, NamesrvSettings } from './namesrv-config.ts';
export type { Conflict, Party } from './ownership.ts';
