// Every file that a store can have is declared as primary, derived or local, and every primary table is in the registry.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { GROUP, Group, TOPIC } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import type { BrokerConfig } from '../../src/broker/index.ts';
import { readBrokerSettings } from '../../src/common/config/index.ts';
import type { FileSystem } from '../../src/io/index.ts';
import { type ExtFields, RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import type { MessageStoreConfig } from '../../src/store/index.ts';
import { storeFileOf } from '../../src/store/tables/index.ts';

const CONF = [
  'authenticationEnabled=true',
  'innerClientAuthenticationCredentials={"accessKey":"cluster","secretKey":"inner-secret"}',
].join('\n');
const FEATURES = {
  config: { gantryBucket: 's3://backup', enablePropertyFilter: true, enableCalcFilterBitMap: true },
  store: { enableLmq: true, enableMultiDispatch: true, enableConsumeQueueExt: true, gantrySelfRepair: true },
};
const LAYOUTS: Record<string, { config?: Partial<BrokerConfig>; store?: Partial<MessageStoreConfig> }> = {
  files: {},
  RocksDB: { store: { storeType: 'defaultRocksDB' } },
  'both files and RocksDB': { store: { rocksdbCQDoubleWriteEnable: true } },
};
/** These primary files are in a backup in another form, or not at all. */
const NOT_AS_FILES = [
  // The backup has their records.
  /^compaction(\/|$)/,
  // A restored broker is meant to take sends.
  /^gantry\/drain\.json$/,
  /\.bak$/,
];

function* filesIn(fs: FileSystem, folder = ''): Generator<string> {
  for (const name of fs.list(`/store/${folder}`)) {
    if (!fs.stat(`/store/${folder}${name}`)!.isDirectory) {
      yield `${folder}${name}`;
    } else {
      yield* [`${folder}${name}/`, ...filesIn(fs, `${folder}${name}/`)].filter(
        (path) => !/^(config|gantry)\/$/.test(path),
      );
    }
  }
}

for (const [layout, { config, store }] of Object.entries(LAYOUTS)) {
  test(`a pair that uses every feature has only declared files, with its queues in ${layout}`, async (t) => {
    const group = new Group(t, readBrokerSettings({ file: { path: '/broker.conf', text: CONF } }));
    const start = (more: Partial<BrokerConfig>, role: Partial<MessageStoreConfig>) =>
      group.start({ ...FEATURES.config, ...config, ...more }, { ...FEATURES.store, ...store, ...role });
    const master = await start({}, { brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 });
    const slave = await start({ brokerId: 1 }, { brokerRole: 'SLAVE' });
    await group.until(() => slave.internals.role.hasMaster);
    const ask = async (name: keyof typeof RequestCode, ext: ExtFields, body: unknown = ''): Promise<void> => {
      const answer = await group.ask(
        master,
        RequestCode[name],
        ext,
        typeof body === 'string' ? body : JSON.stringify(body),
      );
      assert.equal(answer.code, ResponseCode.SUCCESS, `${name}: ${answer.remark}`);
    };
    const queues = { defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 1, perm: 6, order: false };
    for (const [topic, attributes] of Object.entries({
      Keys: '+cleanup.policy=COMPACTION',
      Batch: '+queue.type=BatchCQ',
    })) {
      await ask('UPDATE_AND_CREATE_TOPIC', { ...queues, topicFilterType: 'SINGLE_TAG', topic, attributes });
    }
    for (const topic of ['Keys', 'Batch', 'Gone', TOPIC]) await group.send(master, { KEYS: 'k' }, topic);
    const waits = [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }, { TRAN_MSG: 'true', PGROUP: 'P' }];
    for (const properties of [...waits, { INNER_MULTI_DISPATCH: '%LMQ%one' }]) await group.send(master, properties);
    await group.pop(master);
    const reader = { consumerGroup: 'Ordered', topic: TOPIC, queueId: 0, maxMsgNums: 1, initMode: 0, order: true };
    await ask('POP_MESSAGE', { ...reader, invisibleTime: 60_000, pollTime: 0, bornTime: Date.now() });
    await ask('DELETE_TOPIC_IN_BROKER', { topic: 'Gone' });
    await ask('INVOKE_BROKER_TO_RESET_OFFSET', { topic: TOPIC, group: GROUP, timestamp: 0, isForce: true });
    await ask('SET_MESSAGE_REQUEST_MODE', {}, { topic: TOPIC, consumerGroup: GROUP, mode: 'POP' });
    await ask('UPDATE_COLD_DATA_FLOW_CTR_CONFIG', {}, `${GROUP}=1`);
    await ask('UPDATE_BROKER_CONFIG', {}, 'timerMaxDelaySec=7200');
    await ask('AUTH_CREATE_USER', { username: 'shop' }, { username: 'shop', password: 'shop-secret' });
    await ask('GANTRY_DRAIN', { graceMs: 60_000 });
    await group.until(() => slave.internals.drain.isOn);
    const running = [master, slave].flatMap(({ internals }) => [...filesIn(internals.fs)]);
    const backedUp = [...master.internals.state.files()].map(({ name }) => name);
    for (const broker of [master, slave]) await broker.stop();

    const paths = new Set([...running, ...filesIn(master.internals.fs), ...filesIn(slave.internals.fs)]);
    assert.deepEqual(
      [...paths].filter((path) => storeFileOf(path) === undefined),
      [],
    );
    const isLost = (path: string): boolean =>
      storeFileOf(path)!.is === 'primary' && !backedUp.includes(path) && !NOT_AS_FILES.some((rule) => rule.test(path));
    assert.deepEqual(
      [...filesIn(master.internals.fs)].filter((path) => !path.endsWith('/') && isLost(path)),
      [],
    );
  });
}

test('every file of the folder gantry that the manual lists is declared', () => {
  const [, section] = readFileSync('docs/formats/store-files.md', 'utf8').split('\n## The folder `gantry`\n');
  const [table] = section!.split('\n#');
  const names = [...table!.matchAll(/^\| `([^`]+)` \|/gm)].map(([, name]) => `gantry/${name}`);
  assert.ok(names.length > 20);
  assert.deepEqual(
    names.filter((path) => storeFileOf(path) === undefined),
    [],
  );
});
