// Offers a broker, or a cluster, that runs inside the process of a test.

export { FakeClock } from '../common/index.ts';
export { MemoryFileSystem } from '../io/index.ts';
export { startBroker } from './start-broker.ts';
export { startCluster } from './start-cluster.ts';
export type { StartBrokerOptions } from './start-options.ts';
export { TestBroker } from './test-broker.ts';
export type { TestCluster } from './test-cluster.ts';
