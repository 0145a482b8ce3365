// What a broker without a single message, replica or user answers to operators and monitors.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { type Answer, BrokerFixture } from '../../broker-fixture.test.support.ts';

async function open(): Promise<BrokerFixture> {
  const fixture = await BrokerFixture.open();
  fixture.registerRest();
  return fixture;
}

const jsonOf = (answer: Answer): Record<string, unknown> => parseJson(answer.body) as Record<string, unknown>;

test('a new broker tells monitors every figure, in the forms that they parse', async () => {
  const broker = await open();
  broker.fs.reportedBytes = 64 * 1024 ** 3;
  const { table } = jsonOf(await broker.ask(RequestCode.GET_BROKER_RUNTIME_INFO)) as { table: Record<string, string> };
  for (const name of ['putTps', 'getFoundTps', 'getMissTps', 'getTotalTps', 'getTransferredTps']) {
    assert.equal(table[name], '0.0 0.0 0.0', name);
  }
  for (const pool of ['send', 'pull', 'litePull', 'query', 'ack']) {
    assert.match(table[`${pool}ThreadPoolQueueCapacity`]!, /^\d+$/, pool);
  }
  assert.equal(table['earliestMessageTimeStamp'], '-1');
  assert.equal(table['putLatency99'], '0.00');
  assert.match(table['putMessageDistributeTime']!, /^(\[\S+\]:0 ){13}$/);
  assert.match(table['commitLogDirCapacity']!, /^Total : 64\.0 GiB, Free : \d+\.\d GiB\.$/);
  await broker.context.store.close();
});

test('a master without replicas says so', async () => {
  const broker = await open();
  const { master, haConnectionInfo, inSyncSlaveNums } = jsonOf(await broker.ask(RequestCode.GET_BROKER_HA_STATUS));
  assert.deepEqual(
    { master, haConnectionInfo, inSyncSlaveNums },
    { master: true, haConnectionInfo: [], inSyncSlaveNums: 0 },
  );
  assert.equal((await broker.ask(RequestCode.RESET_MASTER_FLUSH_OFFSET, { masterFlushOffset: '0' })).code, 0);
  await broker.context.store.close();
});

test('requests for a container are refused with the place where they go', async () => {
  const broker = await open();
  for (const name of ['REMOVE_BROKER', 'ADD_BROKER'] as const) {
    const { code, remark } = await broker.ask(RequestCode[name]);
    assert.equal(code, ResponseCode.REQUEST_CODE_NOT_SUPPORTED);
    assert.equal(remark, `${name} is not supported by a broker: send it to the port of gantry container`);
  }
  await broker.context.store.close();
});
