import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { restoreStore } from '../../bucket/index.ts';
import { systemClock } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import { GROUP, Group, HOUR_MS, offsetOf, TOPIC } from '../replication/role/group.test.support.ts';

const { PULL_OFFSET_MOVED, SUCCESS } = ResponseCode;

/** The backup has three messages. The restored broker has got five more, and has been restarted. */
async function restored(t: TestContext, committed?: number) {
  const group = new Group(t);
  const first = await group.start({ gantryBucket: 'file:///unused', gantryBucketMaxLagMillis: HOUR_MS });
  await group.send(first);
  group.aheadMs = 1000;
  // A group with an offset from before its first pull has no recorded start, like one from a Java broker.
  if (committed !== undefined) first.internals.offsets.commit('client', GROUP, TOPIC, 0, committed);
  await group.pull(first, 1);
  for (let i = 0; i < 2; i++) await group.send(first);
  await first.stop();
  const fs = new MemoryFileSystem({ clock: systemClock, directories: ['/store'] });
  await restoreStore(group.bucket, '/store', {}, { fs, clock: systemClock, logger: group.logger });
  const second = await group.start({}, {}, { internals: { fs } });
  for (let i = 0; i < 5; i++) await group.send(second);
  await second.stop();
  const broker = await group.start({}, {}, second);
  const pull = (offset: number) =>
    group.pull(broker, offset).then(({ code, ext }) => [code, Number(ext['nextBeginOffset'])]);
  const commit = (commitOffset: number) =>
    group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: GROUP,
      topic: TOPIC,
      queueId: 0,
      commitOffset,
    });
  return { group, broker, pull, commit };
}

for (const committed of [2, undefined]) {
  test(`a consumer that had read what a restore lost skips no new message: committed offset ${committed}`, async (t) => {
    const { broker, pull, commit } = await restored(t, committed);
    await commit(6);
    for (let i = 0; i < 2; i++) assert.deepEqual(await pull(6), [PULL_OFFSET_MOVED, committed ?? 1]);
    assert.deepEqual(await pull(committed ?? 1), [SUCCESS, 8]);
    assert.deepEqual(await pull(6), [SUCCESS, 8]);
    await commit(6);
    assert.equal(offsetOf(broker), 6);
  });
}

test('a restore moves no consumer whose offset is within the restored queue', async (t) => {
  for (const offset of [0, 3]) assert.deepEqual(await (await restored(t, 2)).pull(offset), [SUCCESS, 8]);
});

test('a group that has popped past the restored end is not moved back', async (t) => {
  const { group, broker, pull } = await restored(t, 3);
  assert.equal((await group.pop(broker)).code, SUCCESS);
  await group.until(() => offsetOf(broker) === 4);
  assert.deepEqual(await pull(5), [SUCCESS, 8]);
});
