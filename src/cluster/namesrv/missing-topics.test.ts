import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../common/index.ts';
import type { Channel } from '../../remoting/index.ts';
import { MissingTopics } from './missing-topics.ts';

function connection(remoteAddress: string): Channel & { drop(): void } {
  const channel = { remoteAddress, drop() {}, onClose: (drop: () => void) => Object.assign(channel, { drop }) };
  return channel as never;
}

test('a stock consumer is known by its retry topic, and a producer is not named', () => {
  const missing = new MissingTopics(new FakeClock());
  const consumer = connection('c:1');
  const producer = connection('p:1');
  missing.asked(consumer, '%RETRY%billing', false, undefined);
  missing.asked(connection('proxy:1'), 'DefaultHeartBeatSyncerTopic', false, 'CID_DefaultHeartBeatSyncerTopic');
  const proxy = connection('proxy:2');
  for (const topic of ['%RETRY%px', 'DefaultHeartBeatSyncerTopic', 'DefaultHeartBeatSyncerTopic', 'typo', 'typo']) {
    missing.asked(proxy, topic, false, undefined);
  }
  missing.asked(consumer, 'looked-up-once', false, undefined);
  for (const topic of ['ordres', 'TBW102', 'DefaultCluster_REPLY_TOPIC', 'no name', '%DLQ%billing']) {
    for (const channel of [consumer, consumer, producer, producer]) missing.asked(channel, topic, false, undefined);
  }
  assert.deepEqual(
    missing.list(() => false),
    [{ topic: 'ordres', groups: ['billing'], client: 'c:1' }],
  );
});

test('a topic is no longer listed when it exists, or its consumer has stopped asking or has gone', () => {
  const clock = new FakeClock();
  const missing = new MissingTopics(clock);
  const channel = connection('c:1');
  const count = (exists = false): number => missing.list(() => exists).length;
  missing.asked(channel, 'ordres', false, 'billing');
  assert.deepEqual([count(), count(true)], [1, 0]);
  clock.advance(71_000);
  assert.equal(count(), 0);
  for (let i = 0; i < 100; i++) missing.asked(channel, `t${i}`, false, 'billing');
  assert.equal(count(), 8);
  channel.drop();
  assert.equal(count(), 0);
});
