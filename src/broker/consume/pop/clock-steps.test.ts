// Pops while the wall clock steps back, as it also does when a master with an earlier clock takes over.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ResponseCode } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { PopBroker } from './pop-broker.test.support.ts';

const RETRY = '%RETRY%G_T';
const SHORT = { invisibleTime: 2000 };

async function opened(broker: Partial<BrokerConfig> = {}): Promise<PopBroker> {
  const w = await PopBroker.open({ broker });
  w.context.groups.findOrCreate('G');
  w.context.groups.persistIfChanged();
  return w;
}

async function recreate(w: PopBroker): Promise<void> {
  await w.settle(w.context.store.deleteTopics(['T']));
  w.context.offsets.removeTopic('T');
}

async function revived(w: PopBroker): Promise<string[]> {
  w.context.revive.start();
  await w.pass(30_000, 100);
  return w.bodies(RETRY);
}

for (const step of ['pop', 'change']) {
  test(`a message of a recreated topic comes back after a ${step} before its store time`, async () => {
    const w = await opened();
    await w.send(['old']);
    await recreate(w);
    await w.send(['new']);
    if (step === 'pop') w.clock.jump(-3000);
    const [popped] = (await w.pop(SHORT)).popped;
    if (step === 'change') {
      w.clock.jump(-3000);
      assert.equal((await w.change(popped!, 2000)).code, 0);
    }
    await w.pass(500);
    await w.kill();
    w.context.offsets.starts.load();
    assert.deepEqual(await revived(w), ['new']);
  });
}

for (const gantryLease of [false, true]) {
  test(`a changed ${gantryLease ? 'lease' : 'pop'} of a deleted topic repeats nothing of the new one`, async () => {
    const w = await opened();
    await w.send(['old']);
    const [old] = (await w.pop({ invisibleTime: 10_000 })).popped;
    await recreate(w);
    await w.pass(100);
    await w.send(['new']);
    await w.ack((await w.pop(SHORT)).popped[0]!);
    await w.pass(100);
    const { code, ext } = await w.change(old!, 2000, { gantryLease });
    assert.deepEqual(await revived(w), []);
    if (gantryLease) assert.equal(ext['gantryLeaseLost'], 'true');
    else assert.equal(code, ResponseCode.NO_MESSAGE);
  });
}

test(`a pop of a recreated topic can be changed on a master that has no note of it`, async () => {
  const w = await opened();
  await w.send(['old']);
  await recreate(w);
  await w.send(['new']);
  const [popped] = (await w.pop({ invisibleTime: 600_000 })).popped;
  w.context.offsets.starts.forgetStarts('G');
  assert.equal((await w.change(popped!, 2000)).code, ResponseCode.SUCCESS);
  assert.deepEqual(await revived(w), ['new']);
});

test(`pops of two deleted topics bring back nothing of the third of that name`, async () => {
  const w = await opened();
  for (const body of ['first', 'second']) {
    await w.send([body]);
    assert.equal((await w.pop({ invisibleTime: 10_000 })).popped.length, 1);
    await recreate(w);
  }
  await w.send(['third']);
  await w.ack((await w.pop(SHORT)).popped[0]!);
  assert.deepEqual(await revived(w), []);
});

test('a message of a recreated group comes back after a change before the time of the deletion', async () => {
  const w = await opened();
  w.context.offsets.starts.groupDeleted('G');
  await w.send(['m']);
  const [popped] = (await w.pop(SHORT)).popped;
  w.clock.jump(-3000);
  assert.equal((await w.change(popped!, 2000)).code, 0);
  assert.deepEqual(await revived(w), ['m']);
});

test('pops before the time of the start are no longer in flight once they are acknowledged or expired', async () => {
  const w = await opened();
  await w.send(['a', 'b']);
  w.clock.jump(-3000);
  await w.ack((await w.pop(SHORT)).popped[0]!);
  assert.equal(w.context.pop.queues.inFlight('T', 'G', 0), 1);
  assert.deepEqual(await revived(w), ['b']);
  assert.equal(w.context.pop.queues.inFlight('T', 'G', 0), 0);
});
