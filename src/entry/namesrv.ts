// `gantry/namesrv` offers the name server.

import '../deprecated/settings-change.ts';

export {
  NameServer,
  type NameServerDependencies,
  type NameServerDependencies as NameServerDeps,
  type NameServerOptions,
  type NamesrvConfig,
  NamesrvSettings,
} from '../cluster/namesrv/index.ts';
