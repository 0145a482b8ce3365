import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lightQueueOf } from '../../../protocol/index.ts';
import { brokerSnapshot, diagnose, groupSnapshots } from '../../index.ts';
import { LiteBroker } from './lite-broker.test.support.ts';

/** Without this, every group gets all of a queue as short as those here. */
const NEVER_YOUNG = { broker: { initPopOffsetByCheckMsgInMem: false } };

test('a new lite group gets what was sent since it subscribed, and not the backlog', async () => {
  const w = await LiteBroker.open(NEVER_YOUNG);
  await w.sends('s', 'old', 'old');
  await w.pass(1000);
  await w.subscribe('c', ['s']);
  await w.sends('s', 'a', 'b');
  assert.deepEqual((await w.pop('c')).bodies, ['a', 'b']);
});

test('a lite group from an older store gets all of a lite topic in which it has no offset', async () => {
  const w = await LiteBroker.open(NEVER_YOUNG);
  await w.sends('read', 'x');
  w.broker.context.offsets.commit('c', 'G', lightQueueOf('P', 'read'), 0, 1);
  await w.sends('s', 'a', 'b');
  await w.pass(1000);
  await w.subscribe('c', ['s']);
  assert.deepEqual((await w.pop('c')).bodies, ['a', 'b']);
});

for (const conduct of ['fails', 'acknowledges', 'suspends', 'unsubscribes']) {
  test(`a lite consumer that ${conduct} is ${conduct === 'fails' ? '' : 'not '}named as stuck`, async () => {
    const w = await LiteBroker.open();
    const { context } = w.broker;
    await w.subscribe('c', ['s']);
    await w.sends('s', 'a', 'b', 'c', 'd', 'e');
    for (let i = 0; i < 4; i++) {
      const [got] = (await w.pop('c', { maxMsgNum: 1 })).got;
      if (conduct === 'acknowledges') await w.ack(got!);
      if (conduct === 'suspends') await w.change(got!, 5000, { suspend: true });
      await w.pass(11_000);
    }
    if (conduct === 'unsubscribes') await w.ctl('PARTIAL_REMOVE', 'c', ['s']);
    const findings = diagnose(await brokerSnapshot(context), await groupSnapshots(context));
    const stuck = findings.find(({ id }) => id === 'consumer-stuck');
    if (conduct === 'fails') assert.match(stuck!.text, /at offset 0 .* in lite topic s of P/);
    else assert.equal(stuck, undefined);
  });
}

for (const isWildcard of [true, false]) {
  test(`a group with ${isWildcard ? 'a wildcard' : 'a list'} catches up on more lite topics than it has events, and all count as lag`, async () => {
    const w = await LiteBroker.open({ broker: { maxClientEventCount: 4 } });
    w.makeGroup('W', isWildcard ? { '+lite.sub.wildcard': 'true' } : {});
    const names = Array.from({ length: 15 }, (_, i) => `s${i}`);
    for (const name of names) await w.sends(name, name);
    await w.ctl('COMPLETE_ADD', 'c', isWildcard ? [] : names, { group: 'W' });
    await w.pass(5000);
    assert.equal((await groupSnapshots(w.broker.context, 'W'))[0]!.lag, names.length);
    const got: string[] = [];
    for (let i = 0; i < 8; i++) {
      await w.pass(1);
      got.push(...(await w.pop('c', { consumerGroup: 'W' })).bodies);
    }
    assert.deepEqual(got.sort(), names.sort());
  });
}
