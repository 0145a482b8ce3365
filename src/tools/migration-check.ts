// What of a Java broker carries over to Gantry. It only reads, so the Java broker may be running.

import { existsSync } from 'node:fs';
import type { Settings } from '../common/config/index.ts';
import { bytesText, countOf, GantryError } from '../common/index.ts';
import { defaultSettings, type Inspection, inspectStore, type StoreDirectory } from '../offline/index.ts';
import type { Remark } from './output/findings.ts';
import { brokerSettings, storeDirectory } from './server-settings.ts';
import { openStore } from './store/open.ts';
import { damageOf, lastStopOf } from './store-diagnosis.ts';

export interface MigrationCheck {
  readonly carriesOver: readonly string[];
  readonly findings: readonly Remark[];
}

/** State that lives in system topics, by the beginning of their names. */
const IN_TOPICS = {
  SCHEDULE_TOPIC_XXXX: 'delayed messages',
  rmq_sys_wheel_timer: 'timer messages and pops under way',
  RMQ_SYS_TRANS_HALF_TOPIC: 'open transactions',
  '%RETRY%': 'retries',
  '%DLQ%': 'dead letters',
};
const TO_JSON = 'If Java uses it, export it with "mqadmin rocksDBConfigToJson" just before the move.';
/** Folders of RocksDB that Gantry does not read: what they hold, and what to do. */
const IN_ROCKSDB = [
  ['config/topics', 'topics', TO_JSON],
  ['config/subscriptionGroups', 'groups', TO_JSON],
  ['config/consumerOffsets', 'consumer offsets', TO_JSON],
  ['config/metadata', 'topics, groups and offsets', TO_JSON],
  ['config/rdb', 'topics, groups and offsets', 'Run Java with configManagerVersion=v1 first, and create them there.'],
  ['kvStore', 'pops under way', 'If Java uses it, move them to the log with "mqadmin exportPopRecord".'],
] as const;

export async function checkMigration(
  directory: string | undefined,
  options: { configFile?: string },
): Promise<MigrationCheck> {
  const { settings, findings } = checkSettings(options);
  const root = directory ?? (settings && storeDirectory(settings));
  if (root === undefined) return { carriesOver: [], findings };
  const store = await openStore(root, settings === undefined ? {} : options);
  const inspection = inspectStore(store);
  return {
    carriesOver: contentsOf(store, inspection),
    findings: [...damageOf(inspection), ...leftBehind(store, inspection), ...findings, ...lastStopOf(inspection)],
  };
}

function checkSettings(options: { configFile?: string }): { settings?: Settings; findings: Remark[] } {
  const remark = (severity: Remark['severity'], text: string): Remark => ({
    id: 'setting',
    severity,
    text,
    advice: '"gantry config explain KEY" says what Gantry does with a setting.',
  });
  try {
    const settings = brokerSettings({ ...options, logLevel: 'warn' }, {});
    return { settings, findings: settings.warnings.map((text) => remark('note', text)) };
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    return { findings: [remark('error', error.message)] };
  }
}

function contentsOf({ topics }: StoreDirectory, { groups, log, queues }: Inspection): string[] {
  const messages = queues.reduce((sum, queue) => sum + queue.maxOffset - queue.minOffset, 0);
  const has = (prefix: string): boolean => queues.some(({ topic }) => topic.startsWith(prefix));
  return [
    `${bytesText(log.end - log.start)} of log`,
    `${countOf(messages, 'message')} in ${countOf(queues.length, 'queue')}`,
    countOf(topics.size, 'topic'),
    `the offsets of ${countOf(new Set(groups.map(({ group }) => group)).size, 'group')}`,
    ...Object.entries(IN_TOPICS).flatMap(([prefix, what]) => (has(prefix) ? what : [])),
  ];
}

function* leftBehind({ given, log, root }: StoreDirectory, { hasRocksDbQueues }: Inspection): Iterable<Remark> {
  const { mappedFileSizeCommitLog } = { ...defaultSettings(root), ...given };
  if (log.files.length > 0 && log.fileBytes !== mappedFileSizeCommitLog) {
    const text = `Log files have ${log.fileBytes} bytes, and mappedFileSizeCommitLog is ${mappedFileSizeCommitLog}.`;
    yield { id: 'setting', severity: 'error', text, advice: "Name the Java broker's own configuration with -c." };
  }
  if (hasRocksDbQueues) {
    const advice = 'Set storeType=default. Gantry builds the queues from the log at its first start.';
    yield { id: 'rocksdb', severity: 'warning', text: 'The queues in RocksDB do not carry over.', advice };
  }
  for (const [folder, what, advice] of IN_ROCKSDB) {
    if (!existsSync(`${root}/${folder}/CURRENT`)) continue;
    yield { id: 'rocksdb', severity: 'warning', text: `The ${what} in RocksDB (${folder}) do not carry over.`, advice };
  }
}
