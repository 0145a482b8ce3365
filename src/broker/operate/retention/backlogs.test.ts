// Small backlogs are copied to the end of the log, so that their files can go.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { PropertyName } from '../../../message/index.ts';
import { dlqTopic } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { type MessageStoreConfig, PutMessageStatus } from '../../../store/index.ts';
import type { LogHolder } from '../../base/log-holder.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import { planCopies } from './copy-plan.ts';
import { HoldingBroker, SHORT } from './holding.test.support.ts';

const NAMES = ['a', 'b', 'c'];

/** Three messages wait in each of two queues of the topic trial, at the beginning of a log of 30 files. */
async function withBacklog(t: TestContext, group?: string, settings: Partial<MessageStoreConfig> = {}) {
  const b = await HoldingBroker.open(t, settings);
  if (group !== undefined) b.subscribe(group, 'trial');
  for (const name of NAMES) for (const queueId of [0, 1]) await b.put('trial', `${name}${queueId}`, queueId);
  await b.traffic(30);
  return b;
}

/** Makes the disk short, and returns when the first copy is in the log and waits for its sync. */
async function duringCopy(b: HoldingBroker) {
  const { wrote } = b.context.store.watermarks;
  await b.context.store.flushLog();
  const hold = b.broker.fs.hold('sync', /commitlog/);
  b.disk = SHORT;
  for (let step = 0; b.context.store.watermarks.wrote === wrote; step++) {
    assert.ok(step < 30, 'no copy begins');
    await b.pass(1000);
  }
  return hold;
}

test('open dead letters are copied in their order when their file expires, and settled ones stay settled', async (t) => {
  const b = await HoldingBroker.open(t);
  b.context.groups.findOrCreate('mailer');
  const places = [];
  for (const name of ['a', 'replayed', 'b']) places.push((await b.put(dlqTopic('mailer'), name)).wroteOffset);
  b.context.replayed.add('mailer', 0, [[1, 1, places[1]!]]);
  await b.traffic(5);
  await b.age(100);
  await b.put(dlqTopic('mailer'), 'young');
  await b.clean();
  assert.deepEqual([await b.letters('mailer'), b.context.unread.total], [['a', 'b', 'young'], 0]);
  assert.ok(b.removedFiles >= 4);
  assert.deepEqual(await (await b.afterPowerCut()).letters('mailer'), ['a', 'b', 'young']);
});

test('dead letters are not copied while an operator changes them', async (t) => {
  const b = await HoldingBroker.open(t);
  await b.put(dlqTopic('mailer'), 'a');
  await b.traffic(5);
  let end = (): void => {};
  const action = b.context.replayed.alone('mailer', () => new Promise((resolve) => (end = resolve)));
  b.disk = SHORT;
  await b.pass(60_000);
  assert.equal(b.removedFiles, 0);
  end();
  await action;
  await b.pass(60_000);
  assert.deepEqual([b.removedFiles > 0, await b.letters('mailer')], [true, ['a']]);
});

test('a topic without a group is copied only on a short disk, and shows each message once', async (t) => {
  const b = await withBacklog(t);
  await b.age(100);
  await b.clean();
  assert.deepEqual([b.removedFiles, b.context.store.maxOffsetInQueue('trial', 0)], [0, 3]);
  await b.put('trial', 'young');
  const hold = await duringCopy(b);
  const refused = await b.broker.put(messageWith({ topic: 'trial' }));
  assert.match(refused.reason, /the messages of trial are being copied/);
  // A slow sync is no failure, after which the copy would be repeated.
  await b.pass(30_000);
  hold.end();
  await b.pass(60_000);
  assert.equal((await b.put('trial', 'next')).status, PutMessageStatus.PUT_OK);
  assert.deepEqual(
    [await b.bodies('trial', 0), await b.bodies('trial', 1)],
    [
      ['a0', 'b0', 'c0', 'young', 'next'],
      ['a1', 'b1', 'c1'],
    ],
  );
  assert.ok(b.removedFiles >= 29);
});

test('a group that comes during the copy of its topic keeps the originals', async (t) => {
  const b = await withBacklog(t);
  const hold = await duringCopy(b);
  b.subscribe('late', 'trial');
  hold.end();
  await b.pass(60_000);
  assert.deepEqual(
    [b.removedFiles, (await b.bodies('trial', 0)).slice(0, 3), await b.bodies('trial', 1)],
    [0, ['a0', 'b0', 'c0'], ['a1', 'b1', 'c1']],
  );
});

for (const group of [undefined, 'test-123']) {
  test(`a power cut during the copy for ${group ?? 'no group'} loses nothing, and the next start copies again`, async (t) => {
    const before = await withBacklog(t, group);
    await before.age(100);
    await duringCopy(before);
    const b = await before.afterPowerCut();
    b.disk = SHORT;
    await b.age(0);
    const left = group ? await b.letters(group) : [...(await b.bodies('trial', 0)), ...(await b.bodies('trial', 1))];
    assert.deepEqual([...new Set(left)].sort(), ['a0', 'a1', 'b0', 'b1', 'c0', 'c1']);
    assert.ok(b.removedFiles >= 29);
  });
}

test('the old backlog of a group without members becomes dead letters on a short disk', async (t) => {
  const b = await withBacklog(t, 'test-123');
  b.disk = SHORT;
  await b.age(70);
  assert.deepEqual([b.removedFiles, await b.letters('test-123')], [0, []]);
  assert.match((await b.findings())[0]!.text, /6 messages of trial that the group test-123/);
  await b.age(3);
  const letters = await b.messages(dlqTopic('test-123'));
  assert.deepEqual(await b.letters('test-123'), ['a0', 'b0', 'c0', 'a1', 'b1', 'c1']);
  assert.match(letters[0]!.properties.get(PropertyName.LAST_ERROR)!, /no consumer.*disk was short/);
  assert.deepEqual(
    [0, 1].map((queueId) => b.context.offsets.query('test-123', 'trial', queueId)),
    [3, 3],
  );
  const named = (await b.findings()).filter(({ figures }) => figures['kind'] === 'group');
  assert.deepEqual([b.removedFiles >= 29, named, b.context.unread.total], [true, [], 0]);
});

test('a member that returns during the copy keeps its place', async (t) => {
  const b = await withBacklog(t, 'test-123');
  await b.age(100);
  const hold = await duringCopy(b);
  b.context.subscriptions.noteRead('test-123', 'trial', 'pull', undefined);
  hold.end();
  await b.pass(60_000);
  assert.deepEqual(
    [b.context.offsets.query('test-123', 'trial', 0), await b.bodies('trial', 1)],
    [0, ['a1', 'b1', 'c1']],
  );
});

for (const [how, makeOrdered] of [
  ['pops in order', (b) => b.context.subscriptions.change('G', 'trial', { mode: 'ordered-pop' })],
  [
    'is orderly',
    (b) =>
      b.broker.ask(
        RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
        {},
        '{"groupName":"G","consumeMessageOrderly":true}',
      ),
  ],
  [
    'has locked a queue',
    async (b) => {
      const mqSet = [{ topic: 'trial', brokerName: b.context.config.brokerName, queueId: 0 }];
      await b.broker.ask(RequestCode.LOCK_BATCH_MQ, {}, JSON.stringify({ consumerGroup: 'G', clientId: 'c', mqSet }));
      assert.equal(b.context.subscriptions.find('G', ALL_TOPICS)?.locksQueues, true);
    },
  ],
] satisfies Array<[string, (b: HoldingBroker) => unknown]>) {
  test(`the backlog of a group that ${how} stays in its queues`, async (t) => {
    const b = await withBacklog(t, 'G');
    await makeOrdered(b);
    b.disk = SHORT;
    await b.age(100);
    assert.deepEqual([b.removedFiles, await b.letters('G'), (await b.findings()).length], [0, [], 1]);
  });
}

for (const group of [undefined, 'test-123']) {
  test(`a written limit goes by the age of the original, in the copies for ${group ?? 'no group'}`, async (t) => {
    const b = await withBacklog(t, group, { fileReservedTime: 200 });
    const left = () => (group ? b.letters(group) : b.bodies('trial'));
    b.disk = SHORT;
    await b.age(100);
    assert.ok(b.removedFiles >= 29);
    await b.age(98);
    assert.equal((await left()).length, group ? 6 : 3);
    await b.put(group ? dlqTopic(group) : 'trial', 'young');
    await b.age(3);
    assert.deepEqual([await left(), b.context.unread.total], [['young'], group ? 6 : 0]);
  });
}

test('a new topic of the same name inherits nothing that was hidden or given up', async (t) => {
  const b = await withBacklog(t);
  b.disk = SHORT;
  await b.pass(60_000);
  assert.equal(b.context.store.minOffsetInQueue('trial', 0), 3);
  await b.broker.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'trial' });
  await b.put('trial', 'new');
  assert.deepEqual([await b.bodies('trial'), b.context.holds.firstKept({ topic: 'trial', queueId: 0 })], [['new'], 0]);
});

test('a plan frees the shortest stretch that is ten times its copies, or names who is in the way', async () => {
  const holder = (topic: string, position: number, bytes: number): LogHolder => ({
    ...{ kind: 'topic', topic, group: '', count: 1, position, sinceMs: 0 },
    bytesToCopy: async () => bytes,
    copyOut: async () => {},
  });
  const plan = async (...holders: LogHolder[]) => {
    const result = await planCopies(holders, { start: 1000, end: 3000 }, 100);
    return 'blocker' in result ? result.blocker.topic : [result.end, ...result.holders.map(({ topic }) => topic)];
  };
  assert.deepEqual(await plan(holder('a', 1000, 10), holder('b', 1100, 10)), [1100, 'a']);
  assert.deepEqual(await plan(holder('a', 1000, 25), holder('b', 1250, 30), holder('c', 1600, Infinity)), [
    1600,
    'a',
    'b',
  ]);
  assert.equal(await plan(holder('a', 1000, 25), holder('b', 1250, 30), holder('c', 1599, Infinity)), 'c');
  assert.equal(await plan(holder('a', 1000, 110), holder('b', 1001, 91)), 'a');
  assert.deepEqual(await plan(holder('a', 1200, Infinity)), [1100]);
});
