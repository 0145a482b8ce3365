import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ResponseCode } from '../../../../remoting/index.ts';
import { Group } from '../role/group.test.support.ts';
import { controlledGroup, controlledPair, stateOf, untilFit } from './elected.test.support.ts';

test('a master that is to stop hands over and forwards, and is no successor afterwards', async (t) => {
  const group = new Group(t);
  const [first, second] = await controlledPair(t, group);
  first.internals.config.gantryStopHandoverSeconds = 30;
  await first.prepareToStop();
  assert.deepEqual([first.internals.role.isSlave, second.internals.role.isSlave], [true, false]);
  assert.equal(await group.send(first), ResponseCode.SUCCESS);
  assert.match((await stateOf(group, second, { plan: true })).plan!.obstacle!, /about to stop/);
});

test('a slave that its group needs may stop only when another has caught up', async (t) => {
  const group = new Group(t);
  const start = await controlledGroup(t, group);
  const master = await start();
  const away = await start();
  await away.stop();
  const needed = await start();
  await untilFit(group, master);
  await group.until(async () => (await stateOf(group, needed, { needed: true })).neededBecause !== undefined);
  needed.internals.config.gantryStopHandoverSeconds = 600;
  const prepared = needed.prepareToStop().then(() => stateOf(group, needed, { needed: true }));
  await group.until(() => group.logger.texts('info').some((line) => line.includes('waiting for another replica')));
  await start(away);
  assert.equal((await prepared).neededBecause, undefined);
});
