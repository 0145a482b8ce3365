import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLoss } from '../../../common/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { GROUP, Group, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { INVISIBLE_MS, Readers } from '../subscription/cluster-readers.test.support.ts';

for (const bodies of [[], ['new']]) {
  test(`the jobs of a deleted topic are no loss when it is created again with ${bodies.length} messages`, async (t) => {
    const group = new Group(t);
    const readers = new Readers(group);
    const broker = await group.start();
    await readers.send(broker, TOPIC, ['a', 'b']);
    assert.equal((await readers.pop(broker, GROUP, TOPIC)).length, 2);
    await readers.ok(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
    await readers.makeTopic(broker, TOPIC);
    await readers.send(broker, TOPIC, bodies);
    assert.deepEqual(await readers.popBodies(broker, GROUP, TOPIC), bodies);
    group.aheadMs += INVISIBLE_MS;
    await readers.hurry(() => group.logger.texts('warn').some((text) => text.includes('they are gone')));
    assert.deepEqual(broker.internals.history.open().filter(isLoss), []);
  });
}
