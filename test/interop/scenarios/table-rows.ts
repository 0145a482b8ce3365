// RocketMQ keeps topics, groups and offsets in RocksDB. Gantry imports them into JSON files, changes them and is killed.
// RocketMQ then imports these files and changes the tables again, and Gantry takes them back.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { parseJson } from '../../../src/common/index.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { call } from '../probe.ts';
import type { Scenario, Suite } from '../runner.ts';
import type { RunningBroker } from '../system.ts';

const ALL_TABLES = 'topics;subscriptionGroups;consumerOffsets';

type Tables = Record<string, Record<string, Record<string, unknown> | undefined>>;

async function ask(
  broker: RunningBroker,
  code: number,
  fields: Record<string, string> = {},
  body = '',
): Promise<string> {
  const answer = await call(broker.brokerAddr, code, fields, Buffer.from(body), 30_000);
  assert.equal(answer.code, 0, `request ${code}: ${answer.remark}`);
  return String(answer.body);
}

/** Sets the queues of a topic, the tries of a group and its offset, all to `n`. */
async function set(broker: RunningBroker, name: string, n: number): Promise<void> {
  const queues = { readQueueNums: `${n}`, writeQueueNums: `${n}` };
  const usual = { defaultTopic: 'TBW102', perm: '6', topicFilterType: 'SINGLE_TAG', order: 'false' };
  await ask(broker, RequestCode.UPDATE_AND_CREATE_TOPIC, { topic: name, ...queues, ...usual });
  await ask(
    broker,
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
    {},
    JSON.stringify({ groupName: name, retryMaxTimes: n }),
  );
  const message = { a: 'PID', b: name, c: 'TBW102', d: '1', e: '0', f: '0', g: '1', h: '0', i: '' };
  for (let i = 0; i < n; i++) await ask(broker, RequestCode.SEND_MESSAGE_V2, message, 'body');
  await ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, {
    consumerGroup: name,
    topic: name,
    queueId: '0',
    commitOffset: `${n}`,
  });
}

async function expect(broker: RunningBroker, expected: Record<string, number | undefined>): Promise<void> {
  const read = async (code: number) => parseJson(await ask(broker, code)) as Tables;
  const topics = (await read(RequestCode.GET_ALL_TOPIC_CONFIG))['topicConfigTable']!;
  const groups = (await read(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG))['subscriptionGroupTable']!;
  const offsets = (await read(RequestCode.GET_ALL_CONSUMER_OFFSET))['offsetTable']!;
  for (const [name, n] of Object.entries(expected)) {
    const found = [topics[name]?.['writeQueueNums'], groups[name]?.['retryMaxTimes'], offsets[`${name}@${name}`]?.[0]];
    assert.deepEqual({ [name]: found }, { [name]: [n, n, n] });
  }
}

async function remove(broker: RunningBroker, name: string): Promise<void> {
  await ask(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: name });
  await ask(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: name, cleanOffset: 'true' });
}

async function isReadable(broker: RunningBroker, change: Record<string, string> = {}): Promise<boolean> {
  const fields = { group: 'New', topic: 'Kept', ...change };
  return JSON.parse(await ask(broker, RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN, fields)).readable;
}

type Conf = Record<string, string>;

/** `onReturn` has the settings that Java gets when it returns to the store. */
function roundTrip(name: string, conf: Conf, onReturn: Conf = conf): Scenario {
  return {
    name,
    async run(env) {
      const { addr: namesrvAddr } = await env.startNamesrv('gantry');
      const options = { storeDir: join(env.dir, 'store'), namesrvAddr, smallFiles: true, brokerName: 'tables', conf };
      const java = await env.startBroker('java', options);
      for (const entry of ['Kept', 'Forward', 'Back', 'Gone', 'GoneInJava']) await set(java, entry, 2);
      // These files are outdated at once, and nobody may prefer them to the rows.
      if (conf['configManagerVersion'] === undefined) {
        await ask(java, RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, { configType: ALL_TABLES });
      }
      await set(java, 'Back', 3);
      await java.stop();

      const gantry = await env.startBroker('gantry', options);
      await expect(gantry, { Kept: 2, Forward: 2, Back: 3, Gone: 2 });
      await ask(gantry, RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, { configType: ALL_TABLES });
      for (const entry of ['Forward', 'New']) await set(gantry, entry, 3);
      await set(gantry, 'Back', 1);
      await isReadable(gantry, { readable: 'false' });
      await remove(gantry, 'Gone');
      await gantry.kill();

      const ofGantry = { Kept: 2, Forward: 3, Back: 1, New: 3, Gone: undefined, GoneInJava: 2 };
      const back = await env.startBroker('java', { ...options, conf: onReturn });
      await expect(back, ofGantry);
      assert.equal(await isReadable(back), false);
      await set(back, 'Forward', 1);
      for (const entry of ['Back', 'NewInJava']) await set(back, entry, 4);
      await remove(back, 'GoneInJava');
      await back.stop();

      // The files that Gantry wrote are still there. Neither broker may take anything from them again.
      for (const kind of ['java', 'gantry', 'java'] as const) {
        const broker = await env.startBroker(kind, { ...options, conf: onReturn });
        await expect(broker, { ...ofGantry, Forward: 1, Back: 4, NewInJava: 4, GoneInJava: undefined });
        assert.equal(await isReadable(broker), false);
        await broker.stop();
      }
    },
  };
}

const V1 = { storeType: 'defaultRocksDB' };

export const tableRows: Suite = {
  name: 'table-rows',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  long: true,
  scenarios: [
    roundTrip('v1', V1),
    roundTrip('v1 in one database', { ...V1, useSingleRocksDBForAllConfigs: 'true' }),
    roundTrip('v1 with light queues', { ...V1, enableLmq: 'true', enableMultiDispatch: 'true' }),
    // With v2, RocketMQ does not read JSON files.
    roundTrip('v2', { configManagerVersion: 'v2' }, {}),
  ],
};
