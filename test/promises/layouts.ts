// The ways in which a release can keep its state: in files or RocksDB, alone or with replicas, with or without a bucket.

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ADMIN, BROKER_NAME, Deployment, ports, type Settings } from './deployment.ts';

export interface Layout {
  readonly name: string;
  /** The first store format that has it. */
  readonly since: number;
  /** Whether the quick run has it for a store format. Together the layouts cover each kind of file at least once. */
  isQuickFor(storeFormat: number): boolean;
  /** Paths in each broker's store that show that the release has written what the layout is about. */
  readonly paths: readonly string[];
  /** Further such paths, which only the releases up to store format 12 write. */
  readonly oldPaths?: readonly string[];
  readonly settings: Settings;
  readonly replicas?: 'fixed' | 'controller' | 'dledger';
  readonly needsRocksDb?: true;
  readonly hasBucket?: true;
}

const COMMON: Settings = {
  brokerName: BROKER_NAME,
  brokerIP1: '127.0.0.1',
  mappedFileSizeCommitLog: 1 << 19,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 1000,
  maxIndexNum: 4000,
  maxMessageSize: 1 << 18,
  enablePropertyFilter: true,
  enableLmq: true,
  enableMultiDispatch: true,
  recallMessageEnable: true,
  transactionTimeOut: 300_000,
  transactionCheckInterval: 1000,
  diskMaxUsedSpaceRatio: 95,
};

export const ACCESS_CONTROL: Settings = {
  authenticationEnabled: true,
  authorizationEnabled: true,
  initAuthenticationUser: JSON.stringify({ username: ADMIN.accessKey, password: ADMIN.secretKey }),
  innerClientAuthenticationCredentials: JSON.stringify(ADMIN),
};

export const FILES: Layout = {
  name: 'files',
  isQuickFor: (format) => format === 1 || format >= 4,
  since: 1,
  paths: ['consumequeue_ext', 'batchconsumequeue', 'compaction', 'index', 'timerlog', 'gantry/deleted-topics.json'],
  settings: { enableConsumeQueueExt: true, enableCalcFilterBitMap: true },
};

export const LAYOUTS: readonly Layout[] = [
  FILES,
  {
    name: 'RocksDB',
    isQuickFor: (format) => format === 2 || format === 12,
    since: 2,
    needsRocksDb: true,
    paths: ['consumequeue/CURRENT'],
    oldPaths: ['config/rdb', 'rocksdbstore', 'kvStore'],
    settings: {
      storeType: 'defaultRocksDB',
      configManagerVersion: 'v2',
      indexRocksDBEnable: true,
      timerRocksDBEnable: true,
      transRocksDBEnable: true,
      transWriteOriginTransHalfEnable: false,
      popConsumerKVServiceInit: true,
      popConsumerKVServiceEnable: true,
    },
  },
  {
    name: 'controller',
    isQuickFor: (format) => format >= 5,
    since: 2,
    replicas: 'controller',
    paths: ['brokerIdentity', 'epochFileCheckpoint', '../controller/gantry-n0/raft.log'],
    settings: { enableControllerMode: true, slaveReadEnable: true },
  },
  {
    name: 'DLedger',
    isQuickFor: (format) => format === 2,
    since: 2,
    replicas: 'dledger',
    paths: [],
    settings: { enableDLegerCommitLog: true },
  },
  {
    name: 'bucket',
    isQuickFor: (format) => format === 3,
    since: 3,
    replicas: 'fixed',
    hasBucket: true,
    paths: ['gantry/sums', '../bucket/cold'],
    settings: {
      slaveReadEnable: true,
      gantryLocalReservedBytes: 1 << 19,
      gantryBucketMaxLagMillis: 200,
      // Nobody reads the padding, which would otherwise keep the log from being repacked.
      gantryBucketReservedHours: 168,
    },
  },
];

/** Writes the configuration files of a layout into `folder`. `flags` are for a broker without replicas. */
export async function deploy(
  layout: Layout,
  folder: string,
  more: Settings,
  flags: string[] = [],
): Promise<Deployment> {
  const namesrvPort = await ports.take();
  const deployment = new Deployment(folder, namesrvPort);
  const settings = { ...COMMON, ...layout.settings, ...more };
  if (layout.replicas === undefined) {
    const own = ['--store', 'store', '--namesrv-port', String(namesrvPort), ...flags];
    deployment.add({ command: 'start', name: 'store', port: await ports.take(), flags: own }, settings);
    return deployment;
  }

  deployment.add(
    { command: 'namesrv', name: 'namesrv', port: namesrvPort, flags: [] },
    { kvConfigPath: join(folder, 'kv.json') },
  );
  const shared: Record<string, Settings[string]> = {
    namesrvAddr: deployment.namesrvAddr,
    gantrySlaveSyncInterval: 500,
  };
  if (layout.hasBucket) shared['gantryBucket'] = pathToFileURL(join(folder, 'bucket')).href;
  if (layout.replicas === 'controller') {
    const port = await ports.take();
    const peers = {
      controllerDLegerGroup: 'controllers',
      controllerDLegerPeers: `n0-127.0.0.1:${port}`,
      controllerDLegerSelfId: 'n0',
    };
    deployment.add({ command: 'controller', name: 'controller', port, flags: ['--store', 'controller'] }, peers);
    shared['controllerAddr'] = `127.0.0.1:${port}`;
  }
  const members = [await ports.take(), await ports.take()];
  if (layout.replicas === 'dledger') members.push(await ports.take());
  const dLegerPeers = members.map((port, i) => `n${i}-127.0.0.1:${port + 1}`).join(';');
  members.forEach((port, i) => {
    const own = {
      fixed: { brokerId: i, brokerRole: i === 0 ? 'ASYNC_MASTER' : 'SLAVE', haListenPort: port + 1 },
      controller: { haListenPort: port + 1 },
      dledger: { dLegerGroup: BROKER_NAME, dLegerPeers, dLegerSelfId: `n${i}` },
    }[layout.replicas!];
    const name = `store-${i}`;
    deployment.add({ command: 'broker', name, port, flags: ['--store', name] }, { ...settings, ...shared, ...own });
  });
  return deployment;
}
