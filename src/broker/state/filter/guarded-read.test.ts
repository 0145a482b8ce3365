import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildSubscription, MATCH_ALL, tagFilterOf } from '../../../protocol/filter/index.ts';
import { GetResult } from '../../../store/index.ts';
import { messagesOf } from '../../base/store-reads.ts';
import { BucketBrokers } from '../../cluster/replication/backup/bucket-brokers.test.support.ts';
import { GuardedRead } from './guarded-read.ts';

test('a guarded read of the cold tier ends, although each of its two selects waits for the bucket', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  await world.fill('T', 6);
  await world.freeze();
  const { store } = world.broker.internals;
  const even = tagFilterOf(buildSubscription('T', 'even'));
  const skipped: number[] = [];
  const read = async (offset: number, isProtecting: boolean): Promise<[number[], number]> => {
    const guard = new GuardedRead({ isProtecting, skipped: (_, __, list) => skipped.push(...list) }, MATCH_ALL, even);
    const request = { topic: 'T', queueId: 0, offset, maxMessages: 32, maxBytes: 1 << 20, filter: even };
    const result = new GetResult();
    await guard.select(store.cursor(result), request);
    assert.ok(result.elsewhere?.isOlder);
    return [(await messagesOf(store, result)).map(({ queueOffset }) => queueOffset), result.nextBeginOffset];
  };
  assert.deepEqual(await read(0, true), [[0], 1]);
  assert.deepEqual(await read(1, true), [[], 1]);
  assert.deepEqual(await read(1, false), [[2, 4], 6]);
  assert.deepEqual(skipped, [1, 3, 5]);
});
