// `gantry/testing` offers a broker inside a test.

export {
  type CrashKind,
  ErrorCode,
  FakeClock,
  type FaultRule,
  type FaultSwitches,
  type Faults,
  GantryError,
  type Hold,
  type InjectedFault,
  MemoryFileSystem,
  type MessageToPublish,
  type MovableClock,
  type StartBrokerOptions,
  startBroker,
  TestBroker,
  TestClock,
  type TestGroup,
  type TestTopic,
  type WaitOptions,
} from '../testing/index.ts';
