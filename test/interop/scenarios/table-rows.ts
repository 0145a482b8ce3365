// Topics, groups and offsets in RocksDB: RocketMQ writes them, Gantry changes them and is killed, RocketMQ reads them.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { parseJson } from '../../../src/common/index.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { call } from '../probe.ts';
import type { Scenario, Suite } from '../runner.ts';
import type { RunningBroker } from '../system.ts';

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

function bothWays(name: string, conf: Record<string, string>): Scenario {
  return {
    name,
    async run(env) {
      const { addr: namesrvAddr } = await env.startNamesrv('gantry');
      const options = { storeDir: join(env.dir, 'store'), namesrvAddr, smallFiles: true, brokerName: 'tables', conf };
      const java = await env.startBroker('java', options);
      for (const entry of ['Kept', 'Changed', 'Gone']) await set(java, entry, 2);
      await java.stop();

      const gantry = await env.startBroker('gantry', options);
      await expect(gantry, { Kept: 2, Changed: 2, Gone: 2 });
      // RocketMQ must not prefer these files to the newer rows.
      await ask(gantry, RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, { configType: 'topics;subscriptionGroups' });
      for (const entry of ['Changed', 'New']) await set(gantry, entry, 3);
      await ask(gantry, RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN, { group: 'New', topic: 'Kept', readable: 'false' });
      await ask(gantry, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Gone' });
      await ask(gantry, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'Gone', cleanOffset: 'true' });
      await gantry.kill();

      for (const kind of ['java', 'gantry'] as const) {
        const broker = await env.startBroker(kind, options);
        await expect(broker, { Kept: 2, Changed: 3, New: 3, Gone: undefined });
        await broker.stop();
      }
    },
  };
}

export const tableRows: Suite = {
  name: 'table-rows',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  long: true,
  scenarios: [
    bothWays('v1', { storeType: 'defaultRocksDB' }),
    bothWays('v1 in one database', { storeType: 'defaultRocksDB', useSingleRocksDBForAllConfigs: 'true' }),
    bothWays('v2', { configManagerVersion: 'v2' }),
  ],
};
