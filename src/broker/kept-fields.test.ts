// A newer version of RocketMQ may write fields that Gantry does not know. They must still be there after an entry was
// changed and the table saved.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, onlyLogging, parseJson } from '../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../io/index.ts';
import { BloomFilter } from '../protocol/filter/index.ts';
import type { MessageStore } from '../store/index.ts';
import { defaultBrokerConfig } from './base/broker-config.ts';
import type { ConfigDependencies, ConfigManager } from './base/config-manager.ts';
import { NO_ORDER_TABLES, QueueLevelConsumerManager } from './consume/pending/queue-level-consumer-manager.ts';
import { DelayOffsets } from './produce/schedule/delay-offsets.ts';
import { TimerMetrics } from './produce/timer/timer-metrics.ts';
import { TransactionMetrics } from './produce/transaction/transaction-metrics.ts';
import { MessageRequestModeManager } from './state/assignment/message-request-mode-manager.ts';
import { ConsumerFilterManager } from './state/filter/consumer-filter-manager.ts';
import { ConsumerOffsetManager } from './state/offset/consumer-offset-manager.ts';
import { TopicQueueMappingManager } from './state/statictopic/topic-queue-mapping-manager.ts';
import { SubscriptionGroupManager } from './state/subscription/subscription-group-manager.ts';
import { TopicConfigManager } from './state/topic/topic-config-manager.ts';

const config = { ...defaultBrokerConfig(), brokerName: 'b' };
const dataVersion = { counter: 3, stateVersion: 0, timestamp: 5, newer: { epoch: 1 } };
const topic = {
  attributes: { 'message.type': 'FIFO', 'new.attribute': 'x' },
  order: false,
  perm: 6,
  readQueueNums: 4,
  topicFilterType: 'SINGLE_TAG',
  topicSysFlag: 0,
  writeQueueNums: 4,
};
const { maxErrorRateOfBloomFilter, expectConsumerNumUseFilter } = config;
const bloom = new BloomFilter(maxErrorRateOfBloomFilter, expectConsumerNumUseFilter);
const bloomFilterData = { ...bloom.of('G', 'T'), seed: 7 };
const item = { bname: 'b', endOffset: -1, gen: 0, logicOffset: 0, queueId: 0, startOffset: 0 };
const times = { timeOfEnd: -1, timeOfStart: -1 };

interface Case {
  readonly file: string;
  readonly document: object;
  /** Opens the table. The caller saves the change. */
  readonly open: (deps: ConfigDependencies) => { table: ConfigManager; change: () => unknown };
  /** Applies the same change to the expected document. */
  readonly changed: (document: never) => void;
}

function caseOf<T extends object>(
  file: string,
  document: T,
  open: Case['open'],
  changed: (document: T) => void = () => {},
): Case {
  return { file, document, open, changed };
}

const CASES: readonly Case[] = [
  caseOf(
    'topics.json',
    {
      dataVersion,
      newTable: { T: { a: [1, 'x', null, { b: true }], long: 9_223_372_036_854_775_807n } },
      topicConfigTable: {
        T: { ...topic, topicName: 'T', retention: { ms: 5 } },
        U: { ...topic, topicName: 'U', retention: { ms: 6 }, topicFilterType: 'NEW_KIND' },
      },
    },
    (deps) => {
      const table = new TopicConfigManager(deps, config, () => {});
      return { table, change: () => table.updateOrderTopics(['T']) };
    },
    ({ topicConfigTable }) => {
      topicConfigTable.T.order = true;
    },
  ),
  caseOf(
    'subscriptionGroup.json',
    {
      dataVersion,
      forbiddenTable: { G: { T: 4 } },
      newTable: [1, 2],
      subscriptionGroupTable: {
        G: {
          attributes: { 'new.attribute': 'x' },
          brokerId: 9_007_199_254_740_993n,
          consumeBroadcastEnable: true,
          consumeEnable: true,
          consumeFromMinEnable: true,
          consumeMessageOrderly: false,
          consumeTimeoutMinute: 15,
          groupName: 'G',
          groupRetryPolicy: {
            customizedRetryPolicy: { next: [1000, 9_223_372_036_854_775_807n], jitter: 3 },
            type: 'CUSTOMIZED',
            limit: 4,
          },
          groupSysFlag: 0,
          notifyConsumerIdsChangedEnable: true,
          retryMaxTimes: 16,
          retryQueueNums: 1,
          subscriptionDataSet: [{ expression: '*', expressionType: 'TAG', topic: 'T', version: 1, newer: 'y' }],
          whichBrokerWhenConsumeSlowly: 1,
          zone: 'z',
        },
      },
    },
    (deps) => {
      const table = new SubscriptionGroupManager(deps, config);
      return { table, change: () => table.disableConsume('G') };
    },
    ({ subscriptionGroupTable }) => {
      subscriptionGroupTable.G.consumeEnable = false;
    },
  ),
  caseOf(
    'consumerOffset.json',
    {
      dataVersion,
      groupTopicMap: { G: ['T'] },
      newTable: { 'T@G': { 0: 5 } },
      offsetTable: { 'T@G': { 0: 5, 1: 9_223_372_036_854_775_807n } },
      pullOffsetTable: {},
    },
    (deps) => {
      const table = new ConsumerOffsetManager(deps, config);
      return { table, change: () => table.commit('', 'G', 'T', 0, 6) };
    },
    ({ offsetTable }) => {
      offsetTable['T@G'][0] = 6;
    },
  ),
  caseOf('delayOffset.json', { dataVersion, newTable: {}, offsetTable: { 1: 7 } }, (deps) => {
    const table = new DelayOffsets(deps, { config, store: {} as MessageStore });
    return { table, change: () => table.set(1, 8) };
  }),
  caseOf(
    'messageRequestMode.json',
    {
      messageRequestModeMap: {
        T: { G: { consumerGroup: 'G', mode: 'NEW', popShareQueueNum: 2, topic: 'T', newer: 1 } },
        U: { G: { consumerGroup: 'G', mode: 'POP', popShareQueueNum: 2, topic: 'U' } },
      },
      newer: 1,
    },
    (deps) => {
      const table = new MessageRequestModeManager(deps);
      const setting = { consumerGroup: 'G', mode: 'PULL', popShareQueueNum: 0, topic: 'U' } as const;
      return { table, change: () => table.set(setting) };
    },
    ({ messageRequestModeMap }) => {
      Object.assign(messageRequestModeMap.U.G, { mode: 'PULL', popShareQueueNum: 0 });
    },
  ),
  caseOf(
    'consumerOrderInfo.json',
    {
      newer: 1,
      orderInfoCount: 1,
      orderedConsumptionLevel: 'SHARDING_KEY',
      table: { 'T@G': { 0: { cm: 0, i: 60_000, l: 5, newer: 2, o: [7, 1], popTime: 4 } } },
    },
    (deps) => {
      const table = new QueueLevelConsumerManager(deps, NO_ORDER_TABLES);
      const handle = { popTime: 4, invisibleTimeMs: 60_000, reviveQueueId: 999, startOffset: 7 };
      return { table, change: () => table.byQueue.acknowledge({ topic: 'T', group: 'G', queueId: 0, handle }, [7]) };
    },
    ({ table }) => {
      table['T@G'][0].cm = 1;
    },
  ),
  caseOf(
    'topicQueueMapping.json',
    {
      dataVersion,
      newer: 1,
      topicQueueMappingInfoMap: Object.fromEntries(
        ['T', 'U'].map((name) => [
          name,
          {
            bname: 'b',
            currIdMap: { 0: 0 },
            dirty: false,
            epoch: 5,
            hostedQueues: { 0: [{ ...item, ...times, newer: 3 }] },
            newer: 2,
            scope: '__global__',
            topic: name,
            totalQueues: 1,
          },
        ]),
      ),
    },
    (deps) => {
      const table = new TopicQueueMappingManager(deps, 'b');
      return { table, change: () => table.delete('U') };
    },
    ({ topicQueueMappingInfoMap }) => {
      delete topicQueueMappingInfoMap['U'];
    },
  ),
  caseOf(
    'consumerFilter.json',
    {
      filterDataByTopic: {
        T: {
          groupFilterData: {
            G: {
              bloomFilterData,
              bornTime: 5,
              clientVersion: 1,
              consumerGroup: 'G',
              dead: true,
              deadTime: 6,
              expression: 'a > 1',
              expressionType: 'SQL92',
              newer: 1,
              topic: 'T',
            },
          },
          newer: 2,
          topic: 'T',
        },
      },
      newer: 3,
    },
    (deps) => {
      const table = new ConsumerFilterManager(deps, config);
      return { table, change: () => {} };
    },
  ),
  ...(['timermetrics', 'transactionMetrics'] as const).map((file) =>
    caseOf(
      file,
      {
        dataVersion,
        newer: 1,
        [file === 'timermetrics' ? 'timingCount' : 'transactionCount']: { T: { count: 5, newer: 1, timeStamp: 6 } },
      },
      (deps) => {
        const table = file === 'timermetrics' ? new TimerMetrics(deps) : new TransactionMetrics(deps, config);
        return { table, change: () => table.add('T', 2) };
      },
      (document) => {
        for (const table of Object.values(document) as Array<{ T?: object }>) {
          if (table.T !== undefined) Object.assign(table.T, { count: 7, timeStamp: 1000 });
        }
      },
    ),
  ),
];

function text(value: unknown): string {
  return JSON.stringify(value, (_key, field) => (typeof field === 'bigint' ? `long ${field}` : field)).replaceAll(
    /"long (\d+)"/g,
    '$1',
  );
}

for (const { file, document, open, changed } of CASES) {
  test(`${file} keeps what a newer RocketMQ has written, through a change and a save`, () => {
    const fs = new MemoryFileSystem({ directories: ['/config'] });
    const path = `/config/${file}`;
    writeWhole(fs, path, text(document));
    const logger = new CollectingLogger();
    const { table, change } = open({ fs, clock: new FakeClock(1000), ...onlyLogging(logger), folder: '/config' });
    assert.equal(table.load(), 'file');
    assert.match(logger.texts('warn').join(), /newer.*unknown here, and kept as it is|newTable/);
    change();
    table.persist();

    const expected = parseJson(text(document), { exactLongs: true }) as Record<string, Record<string, unknown>>;
    changed(expected as never);
    const found = parseJson(readWhole(fs, path)!, { exactLongs: true }) as typeof expected;
    for (const [name, value] of Object.entries(expected)) {
      if (name === 'dataVersion') assert.deepEqual(found[name]!['newer'], value['newer']);
      // The broker adds its own topics and groups to those in the file.
      else if (/ConfigTable|GroupTable/.test(name)) assert.deepEqual({ ...found[name], ...value }, found[name]);
      else assert.deepEqual(found[name], value, name);
    }
  });
}

test('what was kept of a topic goes with it', () => {
  const fs = new MemoryFileSystem({ directories: ['/config'] });
  writeWhole(fs, '/config/topics.json', JSON.stringify({ topicConfigTable: { T: { ...topic, newer: 1 } } }));
  const deps = { fs, clock: new FakeClock(), ...onlyLogging(new CollectingLogger()), folder: '/config' };
  const table = new TopicConfigManager(deps, config, () => {});
  table.load();
  table.delete('T');
  table.persist();
  table.createInSendBack('T', 1, 6, false, 0);
  table.persist();
  assert.ok(table.has('T'));
  assert.ok(!table.text().includes('newer'));
});
