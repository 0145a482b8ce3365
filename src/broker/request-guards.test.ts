import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, requestCodes, requestName, requestRow } from '../remoting/index.ts';
import { BrokerFixture } from './broker-fixture.test.support.ts';
import { Pair } from './cluster/replication/state/pair.test.support.ts';

test('each handler refuses a body beyond the limit of its row', async () => {
  const broker = await BrokerFixture.open();
  broker.registerRest();
  assert.ok(broker.handlers.size > 100);
  for (const code of broker.handlers.keys()) {
    const { kind, maxBodyBytes } = requestRow(code);
    assert.notEqual(kind, 'unknown', requestName(code));
    if (!Number.isFinite(maxBodyBytes)) continue;
    const { remark } = await broker.ask(code, {}, new Uint8Array(maxBodyBytes + 1));
    assert.match(remark!, new RegExp(`the limit is ${maxBodyBytes}$`), requestName(code));
  }
});

test('a slave refuses each request whose row names a role', async () => {
  const broker = await BrokerFixture.open({ broker: { brokerId: 1 }, store: { brokerRole: 'SLAVE' } });
  broker.registerRest();
  for (const code of requestCodes(({ role }) => role !== 'any')) {
    assert.match((await broker.ask(code)).remark!, /slave/, requestName(code));
  }
});

test('a silence and its end are in the log of the replica when they are answered', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.must(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'G' });
  const { history, store } = slave.internals;
  for (const undo of [false, true]) {
    const before = master.internals.store.watermarks.wrote;
    await pair.must(master, 'GANTRY_SILENCE_GROUP', { group: 'G', undo });
    assert.ok(store.watermarks.wrote > before);
    await pair.group.until(() => history.isSilenced('G') !== undo);
  }
  await slave.stop();
  await pair.group.until(
    async () => (await pair.group.ask(master, RequestCode.GANTRY_SILENCE_GROUP, { group: 'G' })).code === 0,
  );
});
