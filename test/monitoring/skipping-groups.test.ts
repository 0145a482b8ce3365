// After a loss, an operator runs the commands that `doctor` prints, and sets offsets.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GROUP, Group, offsetOf, TOPIC } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { committing, diskAfter } from '../../src/broker/state/offset/loss.test.support.ts';
import { AdminClient } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { writeWhole } from '../../src/io/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { Gantry } from './gantry.ts';

test("the command that doctor prints resets a gateway's session, which is in no table of groups", async (t) => {
  const group = new Group(t);
  const light = { enableLmq: true, enableMultiDispatch: true };
  const session = '%LMQ%device';
  const room = '%LMQ%room';
  const commit = { consumerGroup: session, topic: room, queueId: 0 };
  const first = await group.start({}, light);
  await group.send(first, { INNER_MULTI_DISPATCH: room });
  await group.ask(first, RequestCode.UPDATE_CONSUMER_OFFSET, { ...commit, commitOffset: 1 });
  await first.stop();
  writeWhole(first.internals.fs, '/store/gantry/lost-end', '');
  const broker = await group.start({ brokerIP1: '127.0.0.1' }, light, first);
  await group.send(broker, { INNER_MULTI_DISPATCH: room });
  await group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, { ...commit, commitOffset: 2 });
  const gantry = new Gantry(await group.namesrvAddr());
  await gantry.run(/"gantry (reset %LMQ%[^"]*)"/.exec(await gantry.run('doctor', 1))![1]!);
  assert.equal(broker.internals.offsets.query(session, room, 0), 1);
  assert.ok(broker.internals.findings.list().every(({ id }) => id !== 'consumers-may-skip'));
});

test('an offset that AdminClient sets stands, although it is beyond a limit', async (t) => {
  const { group, restart } = await diskAfter(t, committing(t));
  const broker = await restart();
  const admin = new AdminClient({ namesrvAddr: await group.namesrvAddr(), logger: silentLogger });
  t.after(() => admin.close());
  await admin.start();
  const { brokerName } = broker.internals.config;
  await admin.updateConsumerOffset(GROUP, { topic: TOPIC, brokerName, queueId: 0 }, 6);
  assert.equal(offsetOf(broker), 6);
});
