// One broker with ASYNC_FLUSH loses the end of its log in a power failure, and its consumers run on.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '../../../common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { MessageStore } from '../../../store/index.ts';
import { GROUP, HOUR_MS, offsetOf, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { Pair } from '../../cluster/replication/state/pair.test.support.ts';
import { ASYNC, committing, connect, diskAfter, findings, QUEUE } from './loss.test.support.ts';

test('after a power failure, a consumer that had read lost messages skips no new one', async (t) => {
  const broker = await (await diskAfter(t, committing(t))).restart();
  const { commit, nextAfter } = await connect(t, broker);
  await commit(5);
  assert.deepEqual([await nextAfter(5), await nextAfter(2), await nextAfter(5)], [2, 8, 8]);
  assert.equal(broker.internals.store.lostEnd.cause, undefined);
});

test('the death of the process alone moves nobody', async (t) => {
  const broker = await (await diskAfter(t, committing(t), false)).restart();
  assert.equal(await (await connect(t, broker)).nextAfter(5), 8);
});

test('a system without boot ids gets the note stop-cause-unknown, and only a known reboot is reported as a loss', async (t) => {
  for (const hasBootIds of [true, false]) {
    const disk = await diskAfter(t, committing(t));
    if (!hasBootIds) Object.assign(disk.fs, { bootId: () => undefined });
    const broker = await disk.restart();
    const { findings, history } = broker.internals;
    const note = findings.list().find(({ id }) => id === 'stop-cause-unknown');
    assert.equal(note?.severity, hasBootIds ? undefined : 'note');
    assert.equal(
      history.open().some(({ kind }) => kind === 'possibly-lost'),
      hasBootIds,
    );
    assert.equal(await (await connect(t, broker)).nextAfter(5), 2, 'consumers are protected either way');
  }
});

test('a store on which RocketMQ was killed gets the note stop-cause-unknown, and no report of a loss', async (t) => {
  for (const hasSynced of [true, false]) {
    const { fs, restart } = await diskAfter(t, committing(t));
    fs.removeTree('/store/gantry');
    if (!hasSynced) writeWhole(fs, '/store/checkpoint', new Uint8Array(4096));
    const broker = await restart();
    const { findings, history } = broker.internals;
    assert.equal(findings.list().find(({ id }) => id === 'stop-cause-unknown')?.severity, 'note');
    assert.ok(!history.open().some(({ kind }) => kind === 'possibly-lost'));
    assert.equal(await (await connect(t, broker)).nextAfter(5), 2, 'consumers are protected all the same');
  }
});

test('a power failure of a single broker is no loss under SYNC_FLUSH, unless that is set only afterwards', async () => {
  for (const flushDiskType of ['SYNC_FLUSH', 'ASYNC_FLUSH'] as const) {
    const fs = new MemoryFileSystem({ clock: systemClock });
    const config = { storePathRootDir: '/store', mappedFileSizeCommitLog: 65_536, maxHashSlotNum: 10, maxIndexNum: 40 };
    await (await MessageStore.open({ ...config, flushDiskType }, { fs })).close();
    fs.open('/store/abort', 'create').close();
    fs.remove('/store/gantry/boot');
    const store = await MessageStore.open({ ...config, flushDiskType: 'SYNC_FLUSH' }, { fs });
    const { cause } = store.lostEnd;
    await store.close();
    assert.equal(cause, flushDiskType === 'SYNC_FLUSH' ? undefined : 'power-failure');
  }
});

test('a power failure is not forgotten if the store is opened and closed before a broker leads on it', async (t) => {
  const { config, fs, restart } = await diskAfter(t, committing(t));
  await (await MessageStore.open(config, { fs })).close();
  assert.equal(await (await connect(t, await restart())).nextAfter(5), 2);
});

test('a job that keeps its own offsets is moved however late it returns, but only from beyond the end', async (t) => {
  const { group, restart } = await diskAfter(t, async (broker) => (await connect(t, broker)).nextAfter(3));
  const broker = await restart();
  group.aheadMs += 60 * 24 * HOUR_MS;
  broker.internals.limits.tidy();
  const { ask, nextAfter } = await connect(t, broker, 'job', 'CLUSTERING');
  await ask(RequestCode.QUERY_CONSUMER_OFFSET, QUEUE);
  assert.deepEqual([await nextAfter(5), await nextAfter(3), await nextAfter(5)], [3, 8, 8]);
});

test('a group whose beginning was lost too is moved, and a new group is not', async (t) => {
  const { restart } = await diskAfter(t, (broker) => connect(t, broker, 'first', 'CLUSTERING'));
  const broker = await restart();
  const { commit, nextAfter } = await connect(t, broker);
  await commit(5);
  assert.deepEqual([await nextAfter(5), offsetOf(broker)], [3, -1]);

  const fresh = await connect(t, await (await diskAfter(t, async () => {})).restart(), 'new', 'CLUSTERING');
  await fresh.ask(RequestCode.QUERY_CONSUMER_OFFSET, QUEUE);
  assert.equal(await fresh.nextAfter(7), 8);
});

test('each broadcasting member is moved, before its heartbeat or long after the others, and a late new one is not', async (t) => {
  const { group, restart } = await diskAfter(t, async (broker) => {
    for (const id of ['a', 'b', 'late']) await (await connect(t, broker, id)).nextAfter(0);
  });
  const broker = await restart();
  for (const id of [undefined, undefined, 'a', 'a']) {
    const { nextAfter } = await connect(t, broker, id);
    assert.deepEqual([await nextAfter(5), await nextAfter(3), await nextAfter(5)], [3, 8, 8], `member ${id}`);
  }
  group.aheadMs += 24 * HOUR_MS;
  broker.internals.limits.tidy();
  const fresh = await connect(t, broker, 'new');
  await fresh.ask(RequestCode.GET_MAX_OFFSET, QUEUE);
  assert.deepEqual([await fresh.nextAfter(5), findings(broker)], [8, []]);
  assert.equal(await (await connect(t, broker, 'late')).nextAfter(5), 3);
});

test('a group whose client does not go back is named with the command, until it is reset', async (t) => {
  const { group, restart } = await diskAfter(t, committing(t));
  const first = await restart();
  const { nextAfter } = await connect(t, first);
  assert.deepEqual([await nextAfter(5), findings(first)], [2, []]);
  group.aheadMs += HOUR_MS;
  first.internals.limits.tidy();
  assert.equal(await nextAfter(5), 8);
  await first.stop();
  const broker = await group.start({}, ASYNC, first);
  assert.match(findings(broker)[0]!.advice, /"gantry reset G T -b \S+ --queue 0 --offset 3 --yes"/);
  await group.ask(broker, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, { ...QUEUE, group: GROUP, offset: 3 });
  assert.deepEqual(findings(broker), []);
});

test('an ordered pop of lost messages neither blocks its queue nor moves the offset', async (t) => {
  const { group, restart } = await diskAfter(t, async (broker) => {
    await committing(t)(broker);
    broker.internals.orders.byQueue.take(
      { topic: TOPIC, group: GROUP, queueId: 0, offsets: [2, 3, 4] },
      { popTime: Date.now(), invisibleTimeMs: HOUR_MS, isLease: false },
    );
  });
  const broker = await restart();
  assert.equal(broker.internals.orders.byQueue.lastPop({ topic: TOPIC, group: GROUP, queueId: 0 }), undefined);
  assert.equal((await group.pop(broker)).code, ResponseCode.SUCCESS);
});

test('further losses do not grow the limits of a group that is away, and keep the lowest', async (t) => {
  const { fs, restart } = await diskAfter(t, committing(t));
  await (await restart()).stop();
  fs.open('/store/abort', 'create').close();
  fs.remove('/store/gantry/boot');
  const limits = (await restart()).internals.offsets.starts.limitsOf(GROUP, TOPIC)!;
  assert.deepEqual(
    limits.map(({ offset }) => offset),
    [3],
  );
});

test('a replica that has the log of a new master, but not its limits, sets them itself', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 3);
  await committing(t)(master);
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);
  pair.group.aheadMs += 1000;
  const { limits, role, store } = master.internals;
  await role.rest();
  store.lostEnd.note('power-failure');
  await limits.beforeLeading();
  await role.resume();
  await pair.send(master, TOPIC, 5);
  // A slave takes this commit of a client that has read the lost messages.
  await (await connect(t, slave)).commit(5);

  const next = await pair.promote(master, slave);
  const { nextAfter } = await connect(t, next);
  assert.deepEqual([offsetOf(next), await nextAfter(5), await nextAfter(3)], [3, 3, 8]);
});
