// Offers a broker that runs inside the process of a test.

export { ErrorCode, FakeClock, GantryError } from '../common/index.ts';
export { type FaultRule, type Hold, type InjectedFault, MemoryFileSystem } from '../io/index.ts';
export type { FaultSwitches, Faults } from './faults.ts';
export { startBroker } from './start-broker.ts';
export type { StartBrokerOptions, TestGroup, TestTopic } from './start-options.ts';
export { type CrashKind, type MessageToPublish, TestBroker, type WaitOptions } from './test-broker.ts';
export { type MovableClock, TestClock } from './test-clock.ts';
