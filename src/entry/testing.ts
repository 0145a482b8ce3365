// `gantry/testing` offers a broker inside a test.

export { ErrorCode, FakeClock, GantryError } from '../common/index.ts';
export { type FaultRule, type Hold, type InjectedFault, MemoryFileSystem } from '../io/index.ts';
export type { FaultSwitches, Faults } from '../testing/faults.ts';
export { startBroker } from '../testing/start-broker.ts';
export type { StartBrokerOptions, TestGroup, TestTopic } from '../testing/start-options.ts';
export { type CrashKind, type MessageToPublish, TestBroker, type WaitOptions } from '../testing/test-broker.ts';
export { type MovableClock, TestClock } from '../testing/test-clock.ts';
