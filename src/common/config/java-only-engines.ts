// The settings of RocketMQ's second engines for pops, timer messages, transactions and the index.

import { amount, because, type JavaOnlyRows, toggle } from './java-only.ts';

const IMPORTED =
  'Gantry imports what RocksDB holds of these, and then keeps them in its files. It does not follow a master that keeps messages there.';

export const JAVA_POP_ENGINE: JavaOnlyRows = because(IMPORTED, {
  popConsumerKVServiceInit: toggle(
    false,
    'Whether RocketMQ opens kvStore, its database of unfinished popped messages.',
  ),
  popConsumerKVServiceEnable: toggle(false, 'Whether RocketMQ records new pops in kvStore instead of a system topic.'),
  popConsumerKVServiceLog: toggle(false, 'Whether RocketMQ logs each pop and acknowledgement that goes to kvStore.'),
  popReviveMaxReturnSizePerRead: amount(
    16_384,
    'messages',
    'How many popped messages RocketMQ reads from kvStore at once.',
  ),
  popReviveMaxAttemptTimes: amount(16, 'tries', 'How often RocketMQ tries to redeliver a popped message of kvStore.'),
});

export const JAVA_STORE_ENGINES: JavaOnlyRows = because(IMPORTED, {
  maxRocksDBIndexQueryDays: amount(7, 'days', "How many days a search in RocketMQ's index in RocksDB may cover."),
  transRocksDBEnable: toggle(false, 'Whether RocketMQ can keep open transactions in RocksDB.'),
  transWriteOriginTransHalfEnable: toggle(true, 'Whether RocketMQ keeps new transactions out of RocksDB.'),
  timerRocksDBStopScan: toggle(false, 'Whether RocketMQ keeps new timer messages out of RocksDB.'),
  timerRocksDBRollMaxTps: {
    type: 'double',
    default: 8000,
    unit: 'a second',
    text: 'How many timer messages in RocksDB with a long delay RocketMQ stores again in a second.',
  },
  timerRocksDBTimeExpiredMaxTps: {
    type: 'double',
    default: 200_000,
    unit: 'a second',
    text: 'How many timer messages from RocksDB RocketMQ delivers in a second.',
  },
  timerRocksDBRollIntervalHours: amount(1, 'h', 'How often RocketMQ stores timer messages in RocksDB again.'),
  timerRocksDBRollRangeHours: amount(2, 'h', 'RocketMQ does not store those again that are due within this time.'),
  timerRecallToTimeWheelEnable: toggle(true, 'Whether RocketMQ applies the recalls of RocksDB to the timer wheel too.'),
  timerRecallToTimelineEnable: toggle(true, 'Whether RocketMQ applies the recalls of the timer wheel to RocksDB too.'),
});
