import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventText, isLoss } from '../../../common/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { GROUP, Group, TOPIC } from '../../cluster/replication/role/group.test.support.ts';

const STORE = { mappedFileSizeCommitLog: 4096 };

const fileAt = (base: number): string => `/store/commitlog/${String(base).padStart(20, '0')}`;

for (const isRunning of [true, false]) {
  test(`a group goes on after old log files were deleted, while the broker ${isRunning ? 'ran' : 'was stopped'}`, async (t) => {
    const group = new Group(t);
    let broker = await group.start({}, STORE);
    while (broker.internals.store.watermarks.wrote < 2 * 4096) assert.equal(await group.send(broker), 0);
    broker.internals.groups.findOrCreate(GROUP);
    broker.internals.offsets.commit('test', GROUP, TOPIC, 0, 1);
    if (!isRunning) await broker.stop();
    broker.internals.fs.remove(fileAt(0));
    if (!isRunning) broker = await group.start({}, STORE, broker);

    const { history, store } = broker.internals;
    await group.until(() => history.all().some(isLoss));
    const to = store.minOffsetInQueue(TOPIC, 0);
    assert.deepEqual(
      history.open().map(({ group, kind, ranges }) => ({ group, kind, ranges })),
      [{ group: GROUP, kind: 'deleted-externally', ranges: [{ queueId: 0, from: 1, to }] }],
    );
    assert.equal((await group.pull(broker, to)).code, ResponseCode.SUCCESS);
  });
}

test('delayed messages in a deleted file are reported at once, and not when they fall due', async (t) => {
  const group = new Group(t);
  const broker = await group.start({}, STORE);
  const { fs, history, store } = broker.internals;
  assert.equal(await group.send(broker, { DELAY: '2' }), 0);
  while (store.watermarks.wrote < 2 * 4096) assert.equal(await group.send(broker), 0);
  fs.remove(fileAt(0));
  await group.until(() => history.all().some(isLoss));
  assert.match(eventText(history.all().find(isLoss)!), /1 of its records were still needed by/);
});

test('a file that is deleted from the middle of the log is reported until it is back', async (t) => {
  const group = new Group(t);
  const broker = await group.start({}, STORE);
  const { findings, fs, store } = broker.internals;
  while (store.watermarks.wrote < 3 * 4096) assert.equal(await group.send(broker), 0);
  const hole = () => findings.list().find(({ id }) => id === 'log-damaged');
  fs.rename(fileAt(4096), '/store/aside');
  await group.until(() => hole() !== undefined);
  assert.match(hole()!.text, new RegExp(fileAt(4096)));
  assert.equal(await group.send(broker), 0);
  fs.rename('/store/aside', fileAt(4096));
  await group.until(() => hole() === undefined);
});
