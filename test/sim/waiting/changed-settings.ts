// The settings that every-change.test.ts changes, and their new values. They come from the tables of the store, the
// timer, transactions and pops, so a new setting is tried as soon as it has a row.
//
// The settings for replicas and paths are left alone. Messages may wait while `timerWheelEnable`, `timerStopEnqueue` or
// `timerStopDequeue` pauses the timer.

import assert from 'node:assert/strict';
import { POP } from '../../../src/common/config/broker-pop-settings.ts';
import { TRANSACTIONS } from '../../../src/common/config/broker-transaction-settings.ts';
import { BROKER_SETTINGS, type Setting, STORE_SETTINGS } from '../../../src/common/config/index.ts';
import { REPLICATION } from '../../../src/common/config/store-replication-settings.ts';
import type { Random } from '../../../src/common/index.ts';

/** These choose another store or another role, and not another way to treat the same messages. */
const LEFT_ALONE = /^(storePath|readOnlyCommitLogStorePaths$|brokerRole$)/;

/** No other value can be derived for a setting of free text. */
const TEXTS: Readonly<Record<string, readonly string[]>> = {
  brokerClusterName: ['shop'],
  messageDelayLevel: ['1s 2s 3s 4s', '2s 10s 20s 40s 1m'],
  storeType: ['defaultRocksDB'],
  combineCQLoadingCQTypes: ['default'],
  combineCQPreferCQType: ['defaultRocksDB'],
  combineAssignOffsetCQType: ['defaultRocksDB'],
  bottomMostCompressionTypeForConsumeQueueStore: ['lz4'],
  rocksdbCompressionType: ['zstd'],
  deleteWhen: ['03'],
  timerCheckMetricsWhen: ['00;01'],
};

/** With these values an operator tells messages to wait. They must arrive once the setting is changed back. */
export const PAUSES: Readonly<Record<string, string>> = {
  timerWheelEnable: 'false',
  timerStopEnqueue: 'true',
  timerStopDequeue: 'true',
};

export const CHANGED_SETTINGS: readonly Setting[] = [
  ...STORE_SETTINGS.settings.filter(({ key }) => !(key in REPLICATION || LEFT_ALONE.test(key))),
  ...BROKER_SETTINGS.settings.filter(({ key }) => key in POP || key in TRANSACTIONS || key === 'brokerClusterName'),
].filter(({ state }) => state === 'honoured');

/** Returns a value that the setting allows, and that differs from `present` unless there is no other. */
export function otherValue(setting: Setting, present: string, random: Random): string {
  const others = valuesOf(setting, present).filter((value) => value !== present);
  return others[random.int(Math.max(1, others.length))] ?? present;
}

function valuesOf({ key, max = 2 ** 31 - 1, min = 0, type }: Setting, present: string): readonly string[] {
  if (typeof type !== 'string') return type;
  if (type === 'bool') return ['true', 'false'];
  if (type === 'text') return TEXTS[key] ?? assert.fail(`add a value for ${key} to TEXTS`);
  const number = Math.max(Number(present) || 0, type === 'double' ? 0.5 : 1);
  const lower = type === 'double' ? number / 10 : Math.ceil(number / 10);
  return [lower, 3 * number].map((value) => String(Math.min(max, Math.max(min, value))));
}
