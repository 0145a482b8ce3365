import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLoss } from '../../../common/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { GROUP, Group, TOPIC } from '../../cluster/replication/role/group.test.support.ts';

const STORE = { mappedFileSizeCommitLog: 4096 };

for (const isRunning of [true, false]) {
  test(`a group goes on after old log files were deleted, while the broker ${isRunning ? 'ran' : 'was stopped'}`, async (t) => {
    const group = new Group(t);
    let broker = await group.start({}, STORE);
    while (broker.internals.store.watermarks.wrote < 2 * 4096) assert.equal(await group.send(broker), 0);
    broker.internals.groups.findOrCreate(GROUP);
    broker.internals.offsets.commit('test', GROUP, TOPIC, 0, 1);
    if (!isRunning) await broker.stop();
    broker.internals.fs.remove(`/store/commitlog/${'0'.repeat(20)}`);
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
