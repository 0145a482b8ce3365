// Keeping messages longer, for one topic or for all, costs no other message its protection.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import { FILE_BYTES, HoldingBroker } from '../../operate/retention/holding.test.support.ts';

/** The first file has an unread order and a consumed entry of the topic `audit`. Files of consumed clicks follow. */
async function withMessages(t: TestContext, settings: Partial<MessageStoreConfig>, attributes?: string) {
  const b = await HoldingBroker.open(t, settings);
  b.subscribe('billing', 'orders');
  b.subscribe('auditor', 'audit');
  if (attributes !== undefined) {
    const queues = { readQueueNums: 4, writeQueueNums: 4, perm: 6, topicFilterType: 'SINGLE_TAG', order: false };
    const fields = { ...queues, topic: 'audit', defaultTopic: 'TBW102', attributes };
    const { code, remark } = await b.broker.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, fields);
    assert.equal(code, ResponseCode.SUCCESS, `${remark}`);
  }
  await b.put('orders', 'order');
  await b.put('audit', 'entry');
  b.context.offsets.commit('test', 'auditor', 'audit', 0, 1);
  await b.traffic(3);
  /** Returns the topics that still have their first message when so many more hours have passed. */
  return async (hours: number): Promise<string[]> => {
    await b.age(hours);
    await b.clean();
    const topics = ['orders', 'audit', 'clicks'];
    return topics.filter((topic) => b.context.store.minOffsetInQueue(topic, 0) === 0);
  };
}

test('gantryKeepConsumedHours keeps consumed messages for its time, and unread ones beyond', async (t) => {
  const longer = await withMessages(t, { gantryKeepConsumedHours: 168 });
  assert.deepEqual(await longer(100), ['orders', 'audit', 'clicks']);
  assert.deepEqual(await longer(100), ['orders']);
  const shorter = await withMessages(t, { gantryKeepConsumedHours: 2 });
  assert.deepEqual(await shorter(3), ['orders']);
});

test('beside gantryKeepConsumedHours, a written fileReservedTime deletes every message at its own time', async (t) => {
  const later = await withMessages(t, { gantryKeepConsumedHours: 24, fileReservedTime: 100 });
  assert.deepEqual(await later(30), ['orders']);
  assert.deepEqual(await later(80), []);
  const sooner = await withMessages(t, { gantryKeepConsumedHours: 100, fileReservedTime: 24 });
  assert.deepEqual(await sooner(30), []);
});

test("a topic's longer time goes before a written fileReservedTime, which still deletes the other topics", async (t) => {
  const after = await withMessages(t, { fileReservedTime: 24 }, '+gantry.keep=7d');
  assert.deepEqual(await after(30), ['audit']);
  assert.deepEqual(await after(100), ['audit']);
  assert.deepEqual(await after(50), []);
});

test("neither a limit of size nor RocketMQ's hours in the tier keep a topic beyond what is written", async (t) => {
  const limits = { fileReservedTime: 24, gantryLocalReservedBytes: FILE_BYTES, gantryRetentionGraceHours: 0 };
  assert.deepEqual(await (await withMessages(t, limits, '+gantry.keep=7d'))(1), []);
  assert.deepEqual(await (await withMessages(t, { fileReservedTime: 24 }, '+reserve.time=168'))(30), []);
});
