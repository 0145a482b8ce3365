// The records of small backlogs move into kept files, so that their part of the log can go.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readWhole, writeWhole } from '../../../io/index.ts';
import { COPIED_MARK, dlqTopic } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { type MessageStoreConfig, PutMessageStatus } from '../../../store/index.ts';
import { QueueSizes } from '../admin/queue-sizes.ts';
import { FILE_BYTES, FULL, HoldingBroker, SHORT } from './holding.test.support.ts';

const NAMES = ['a', 'b', 'c'];

/** Three messages wait in each of two queues of the topic trial, at the beginning of a log of 30 files. */
async function withBacklog(t: TestContext, group?: string, settings: Partial<MessageStoreConfig> = {}) {
  const b = await HoldingBroker.open(t, settings);
  if (group !== undefined) b.subscribe(group, 'trial');
  for (const name of NAMES) {
    for (const queueId of [0, 1]) await b.put('trial', `${name}${queueId}`, queueId, { KEYS: `key-${name}` });
    await b.pass(1000);
  }
  await b.traffic(30);
  return b;
}

async function onShortDisk(b: HoldingBroker): Promise<HoldingBroker> {
  b.disk = SHORT;
  await b.pass(70_000);
  return b;
}

const backlogOf = async (b: HoldingBroker) => [await b.messages('trial', 0), await b.messages('trial', 1)];
const filesOf = ({ broker, context }: HoldingBroker) => broker.fs.list(`${context.store.config.storePathRootDir}/kept`);

/** Makes the disk short, and returns while the first kept file waits for its sync. */
async function duringMove(b: HoldingBroker) {
  const hold = b.broker.fs.hold('sync', /kept/);
  await onShortDisk(b);
  assert.deepEqual([filesOf(b), b.removedFiles], [['next.tmp'], 0]);
  return hold;
}

for (const group of [undefined, 'test-123']) {
  test(`the expired backlog of ${group ?? 'no group'} keeps its offsets, ids and times, and frees the log`, async (t) => {
    const b = await withBacklog(t, group);
    const before = await backlogOf(b);
    const { wrote } = b.context.store.watermarks;
    await b.age(100);
    await b.clean();
    assert.deepEqual([b.removedFiles >= 29, b.context.store.watermarks.wrote], [true, wrote]);
    assert.deepEqual([await backlogOf(b), b.context.unread.total, await b.findings()], [before, 0, []]);
    const [finding] = await b.findings('messages-kept');
    assert.match(finding!.text, /in 1 kept file\. Among them are 6 messages of (the topic )?trial/);
    assert.deepEqual(await backlogOf(await b.afterPowerCut()), before);
  });
}

test('kept messages are found by time, by key and by id', async (t) => {
  const b = await withBacklog(t);
  const [first, second] = await b.messages('trial');
  const { store } = (await onShortDisk(b)).context;
  assert.ok(b.removedFiles >= 29);
  const offsets = [first!.storeTimestamp, first!.storeTimestamp + 1, b.broker.clock.now()].map((time) =>
    store.offsetInQueueByTime('trial', 0, time, 'LOWER'),
  );
  assert.deepEqual(await Promise.all(offsets), [0, 1, 3]);
  assert.equal(await store.messageStoreTimestamp('trial', 0, 1), second!.storeTimestamp);
  const { records } = await store.queryMessage('trial', 'key-b', 32, 0, Number.MAX_SAFE_INTEGER, 'K');
  assert.deepEqual([records.length, records[0]], [2, await store.recordAt(second!.physicalOffset)]);
  assert.equal(await store.recordAt(second!.physicalOffset + 1), undefined);
});

test('the size of a queue includes its kept messages, but not those that are purged', async (t) => {
  const b = await withBacklog(t);
  const sizeOf = () => new QueueSizes(b.context).bytesOf('trial', 0, Number.POSITIVE_INFINITY);
  const inLog = (await sizeOf())!;
  await onShortDisk(b);
  assert.deepEqual([b.removedFiles >= 29, await sizeOf()], [true, inLog]);
  b.context.store.older.hideBefore('trial', new Map([[0, 1]]));
  assert.equal(await sizeOf(), (inLog * 2) / 3);
});

test('only the open dead letters are kept, and their queue has gaps that count for nothing', async (t) => {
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
  b.subscribe('reader', dlqTopic('mailer'));
  assert.equal(b.context.unconsumed.between({ group: 'reader', topic: dlqTopic('mailer'), queueId: 0 }, 0, 4).count, 3);
});

test('sends go on during a move, and a slow sync is no failure', async (t) => {
  const b = await withBacklog(t);
  const hold = await duringMove(b);
  assert.equal((await b.put('trial', 'next')).status, PutMessageStatus.PUT_OK);
  await b.pass(300_000);
  hold.end();
  await b.pass(60_000);
  assert.deepEqual([await b.bodies('trial', 0), b.removedFiles >= 29], [['a0', 'b0', 'c0', 'next'], true]);
});

test('a reset during a move gets the messages that were to be left out', async (t) => {
  const b = await withBacklog(t, 'G');
  b.context.offsets.commit('test', 'G', 'trial', 0, 2);
  const hold = await duringMove(b);
  b.context.offsets.commit('test', 'G', 'trial', 0, 0);
  hold.end();
  await b.pass(70_000);
  assert.deepEqual([await b.bodies('trial'), b.removedFiles >= 29, filesOf(b).length], [['a0', 'b0', 'c0'], true, 2]);
});

test('a power cut during a move loses nothing, and the next start moves again', async (t) => {
  const before = await withBacklog(t, 'G');
  const backlog = await backlogOf(before);
  await duringMove(before);
  const b = await before.afterPowerCut();
  assert.deepEqual(filesOf(b), []);
  assert.deepEqual([await backlogOf(await onShortDisk(b)), b.removedFiles >= 29], [backlog, true]);
});

test('a kept file is rewritten when half of it is consumed, and goes with its last message', async (t) => {
  const b = await onShortDisk(await withBacklog(t, 'G'));
  const { kept, config } = b.context.store;
  const hasMark = () => b.broker.fs.stat(`${config.storePathRootDir}/gantry/journal/999999999`) !== undefined;
  const [whole] = kept.all;
  b.context.offsets.commit('test', 'G', 'trial', 0, 2);
  await b.pass(70_000);
  assert.deepEqual([kept.all, hasMark()], [[whole], true]);
  b.context.offsets.commit('test', 'G', 'trial', 1, 2);
  await b.pass(70_000);
  assert.deepEqual([kept.all[0]!.size, filesOf(b).length], [whole!.size / 3, 2]);
  assert.deepEqual([await b.bodies('trial', 0, 2), await b.bodies('trial', 1, 2)], [['c0'], ['c1']]);
  for (const queueId of [0, 1]) b.context.offsets.commit('test', 'G', 'trial', queueId, 3);
  await b.pass(70_000);
  assert.deepEqual([filesOf(b), hasMark(), await b.findings('messages-kept')], [[], false, []]);
});

test('a backlog moves if it is a tenth of the expired files at most, or half on a short disk', async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('G', 'trial');
  for (let n = 0; n < 9; n++) await b.put('trial', 'x'.repeat(5000));
  await b.traffic(12);
  await b.age(100);
  await b.clean();
  assert.deepEqual([b.removedFiles, (await b.findings()).length], [0, 1]);
  await onShortDisk(b);
  assert.deepEqual([b.removedFiles >= 14, b.context.store.kept.all.length], [true, 3]);
  assert.equal((await b.bodies('trial')).length, 9);
});

test('a full disk names those for whom the kept files are there', async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('G', 'trial');
  for (let n = 0; n < 9; n++) await b.put('trial', 'x'.repeat(5000));
  await b.traffic(12);
  await onShortDisk(b);
  b.disk = FULL;
  await b.pass(70_000);
  const { reason } = await b.put('trial', 'refused');
  assert.match(reason, /of kept files cannot be deleted because of 9 messages of trial that the group G/);
});

test('a written limit takes kept messages at their own age, and the loss is recorded once', async (t) => {
  const b = await onShortDisk(await withBacklog(t, 'G', { fileReservedTime: 200 }));
  b.context.offsets.commit('test', 'G', 'trial', 1, 0);
  await b.age(198);
  assert.deepEqual([b.removedFiles >= 29, (await b.bodies('trial')).length], [true, 3]);
  await b.age(3);
  assert.deepEqual([await b.bodies('trial'), filesOf(b), b.context.unread.total], [[], [], 6]);
});

test('a new topic of the same name inherits nothing that is kept', async (t) => {
  const b = await onShortDisk(await withBacklog(t));
  b.disk = 0.1;
  await b.broker.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'trial' });
  await b.put('trial', 'new');
  assert.equal(b.context.store.kept.all.length, 1);
  assert.deepEqual([await b.bodies('trial'), await b.bodies('trial', 1)], [['new'], []]);
  await b.traffic(2);
  assert.deepEqual(await (await onShortDisk(b)).bodies('trial'), ['new']);
  assert.ok(b.context.store.kept.all.every(({ start }) => start >= 29 * FILE_BYTES));
});

test('the originals of the copies that 0.12.0 has made stay hidden, and are not kept', async (t) => {
  const b = await withBacklog(t);
  b.context.offsets.commit('', COPIED_MARK, 'trial', 0, 2);
  await onShortDisk(b);
  assert.deepEqual(
    [await b.bodies('trial'), b.context.store.kept.all[0]!.runs.map(({ messages }) => messages)],
    [['c0'], [3, 1]],
  );
});

test('nothing is moved while a replica could not fetch it', async (t) => {
  const b = await withBacklog(t);
  b.context.state.countSlaves = () => 1;
  assert.deepEqual([(await onShortDisk(b)).removedFiles, (await b.findings()).length], [0, 1]);
  b.context.state.countSlaves = () => 0;
  b.context.store.retention.request();
  await b.turns(3000);
  assert.deepEqual([b.removedFiles >= 29, await b.findings()], [true, []]);
});

const damageIn = ({ broker }: HoldingBroker) =>
  broker.logger.lines.flatMap(({ level, text }) => (text.includes('pass over it') ? `${level}: ${text}` : []));

function flip({ broker: { fs } }: HoldingBroker, path: string, at: (bytes: Buffer) => number): void {
  const bytes = Buffer.from(readWhole(fs, path)!);
  bytes[at(bytes)]! ^= 1;
  writeWhole(fs, path, bytes, true);
}

test('a corrupt record is named, and costs no other message, also when the index is built again', async (t) => {
  const before = await onShortDisk(await withBacklog(t));
  const { path } = before.context.store.kept.all[0]!;
  flip(before, path, (bytes) => bytes.indexOf('key-b'));
  assert.deepEqual(await before.bodies('trial'), ['a0', 'c0']);
  assert.match(
    damageIn(before).join(),
    /^error: .*kept\/[\w-]+ is corrupt at byte \d+, where the message at offset \d+/,
  );
  flip(before, `${path}.index`, ({ length }) => length - 20);
  const b = await before.afterPowerCut();
  assert.deepEqual(
    [await b.bodies('trial', 0), await b.bodies('trial', 1)],
    [
      ['a0', 'c0'],
      ['a1', 'b1', 'c1'],
    ],
  );
});

test('a corrupt block of the index is built again while its reader waits', async (t) => {
  const b = await onShortDisk(await withBacklog(t));
  flip(b, `${b.context.store.kept.all[0]!.path}.index`, () => 100);
  const reading = b.bodies('trial');
  await b.pass(1000);
  assert.deepEqual([await reading, damageIn(b)], [['a0', 'b0', 'c0'], []]);
});

test('an index can be built again while a rewrite is under way, which may wait for it', async (t) => {
  const b = await onShortDisk(await withBacklog(t, 'G'));
  const { kept } = b.context.store;
  const [whole] = kept.all;
  const hold = b.broker.fs.hold('write', /next\.tmp/);
  for (const queueId of [0, 1]) b.context.offsets.commit('test', 'G', 'trial', queueId, 2);
  await b.pass(70_000);
  const reindexed = kept.reindex(whole!, 'the test says that its index is corrupt');
  await b.pass(1000);
  assert.deepEqual([hold.waiting, whole!.isReplaced, await reindexed], [1, true, undefined]);
  hold.end();
  await b.pass(140_000);
  assert.deepEqual([kept.all[0]!.size, filesOf(b).length, await b.bodies('trial', 0, 2)], [whole!.size / 3, 2, ['c0']]);
});

test('a full disk with room for little more than one file is freed, although its oldest file is all needed', async (t) => {
  const b = await HoldingBroker.open(t);
  for (let n = 0; n < 3; n++) await b.put('trial', 'x'.repeat(5000));
  await b.traffic(20);
  b.broker.fs.reportedBytes = 24 * FILE_BYTES;
  b.disk = FULL;
  await b.pass(70_000);
  assert.deepEqual([b.removedFiles >= 20, (await b.bodies('trial')).length], [true, 3]);
});

test('corruption is found without a reader', async (t) => {
  const b = await onShortDisk(await withBacklog(t));
  flip(b, b.context.store.kept.all[0]!.path, () => 50);
  await b.pass(6 * 60_000);
  assert.match(damageIn(b).join(), /is corrupt at byte 0, where a stretch of \d+ bytes fails its checksum/);
});

test('a store that has lost its queues gives out no offset of a kept message again', async (t) => {
  const before = await onShortDisk(await withBacklog(t));
  const { fs } = before.broker;
  const root = before.context.store.config.storePathRootDir;
  const b = await before.afterRestart(() => {
    fs.removeTree(`${root}/consumequeue`);
    for (const suffix of ['', '.bak']) fs.remove(`${root}/gantry/queue-bounds.json${suffix}`);
  });
  await b.put('trial', 'next');
  assert.deepEqual(await b.bodies('trial'), ['a0', 'b0', 'c0', 'next']);
});

for (const what of ['move', 'rewrite']) {
  test(`a power cut at any step of a ${what} loses nothing`, async (t) => {
    for (let step = 1, isReached = true; isReached; step++) {
      const before = await withBacklog(t, 'G');
      const from = what === 'move' ? 0 : 2;
      if (what === 'rewrite') await onShortDisk(before);
      for (const queueId of [0, 1]) before.context.offsets.commit('test', 'G', 'trial', queueId, from);
      await before.context.offsets.saved();
      const backlog = await before.messages('trial', 0, from);
      const { fs } = before.broker;
      let left = step;
      before.disk = 0.1;
      await before.pass(61_000);
      fs.onOperation = (_, path) => /kept|journal|commitlog\/0{20}/.test(path) && --left === 0 && fs.powerOffAfter(0);
      before.disk = SHORT;
      before.context.store.retention.request();
      for (let turn = 0; turn < 3000 && !fs.isDown; turn++) await before.turns(1);
      isReached = left <= 0;
      const b = await before.afterPowerCut(step);
      assert.deepEqual(await b.messages('trial', 0, from), backlog, `step ${step}`);
      await onShortDisk(b);
      const after = [await b.messages('trial', 0, from), b.removedFiles >= 29, filesOf(b).length, damageIn(b)];
      assert.deepEqual(after, [backlog, true, 2, []], `step ${step}`);
      if (!isReached) assert.ok(step > 15, `only ${step} steps`);
    }
  });
}
