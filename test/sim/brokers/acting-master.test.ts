// The end and the return of a master whose slave may act as master.

import assert from 'node:assert/strict';
import { Producer } from '../../../src/client/index.ts';
import { HOUR_MS } from '../../../src/common/index.ts';
import { addressOf, BROKER_PORT } from './cluster.ts';
import type { Machine } from './machine.ts';
import { internalsOf } from './master-faults.ts';
import { createGroup, createOnAllMasters, queueOf, readQueue } from './model/feature.ts';
import { attempt } from './operator.ts';
import { type Scenario, type ScenarioOptions, scenario, TOPIC } from './scenario.ts';

const ACTING: ScenarioOptions = {
  mode: 'pair',
  hasActingMaster: true,
  settings: { enableSlaveActingMaster: 'true', enableRemoteEscape: 'true' },
};

async function killMaster(s: Scenario, master: Machine, heal: () => void): Promise<void> {
  master.end('kill');
  s.network.reset(master);
  heal();
  await s.until(() => s.cluster.isSlaveActing);
}

scenario("an acting slave has the master's last change, and the master takes its offsets", ACTING, async (s) => {
  const [master, [slave]] = [await s.master(), await s.slaves()];
  await s.send(3);
  await s.time.sleep(2000);
  const heal = s.network.cut(slave, master, BROKER_PORT);
  await createGroup(s, 'billing');
  await killMaster(s, master, heal);

  const commit = { consumerGroup: 'billing', topic: TOPIC, queueId: 0, commitOffset: 2 };
  await s.operator.requests.ask(addressOf(slave), 'UPDATE_CONSUMER_OFFSET', commit);
  master.start();
  await s.healthy();
  assert.equal(internalsOf(master).offsets.query('billing', TOPIC, 0), 2);
});

scenario('a master repeats no timed or delayed message although its slave lacks its last change', ACTING, async (s) => {
  const [master, [slave]] = [await s.master(), await s.slaves()];
  const bodiesAt = async (address?: string) => [...(await readQueue(s, 'later', 0, address)).names.values()].sort();
  await createOnAllMasters(s, 'later');
  const producer = new Producer({ ...s.clientOptions(), group: 'reminders' });
  await producer.start();
  const options = { queue: queueOf('later') };
  await producer.send({ topic: 'later', body: 'timed', deliverAt: s.time.now + HOUR_MS }, options);
  await producer.send({ topic: 'later', body: 'delayed', delayLevel: 18 }, options);
  await s.time.sleep(2000);
  const heal = s.network.separate([master], [slave]);
  const body = JSON.stringify({ groupName: 'billing' });
  await attempt(s.operator.requests.ask(addressOf(master), 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body }));
  await killMaster(s, master, heal);
  assert.ok(internalsOf(slave).groups.find('billing') === undefined);

  s.time.skip(3 * HOUR_MS);
  await s.time.sleep(5000);
  master.start();
  await s.healthy();
  await s.time.sleep(5000);
  assert.deepEqual(await bodiesAt(s.operator.secondMaster), ['delayed', 'timed']);
  assert.deepEqual(await bodiesAt(), []);
  assert.ok(s.lines.some((line) => line.includes('lacks a change by an operator, so its offsets are not taken')));
});

scenario('a slave copies the tables of a master that returns at once with another address', ACTING, async (s) => {
  const [master, [slave]] = [await s.master(), await s.slaves()];
  await s.time.sleep(2000);
  s.cluster.move(master);
  await s.time.sleep(250);
  master.start();
  await s.until(async () => (await attempt(s.operator.findMaster())) === addressOf(master));
  await s.healthy();
  assert.equal(internalsOf(slave).role.masterAddr, addressOf(master));
});
