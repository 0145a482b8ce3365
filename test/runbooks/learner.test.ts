// What a learner copies, and what `doctor` says of it. Each Group has a name server of its own.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { GROUP, Group, offsetOf, stored, TOPIC } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../src/broker/index.ts';
import { Run } from '../../src/cli/run.test.support.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { readNamesrvSettings } from '../../src/common/config/index.ts';
import { onlyLogging, systemClock, systemRandom } from '../../src/common/index.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { Gantry } from '../monitoring/gantry.ts';

const NAMES = { brokerName: 'g', brokerIP1: '127.0.0.1' };

/** Starts an empty controller, and returns its address and the function that starts a member under it. */
async function underController(t: TestContext, site: Group) {
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const fs = new MemoryFileSystem({ clock: systemClock });
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: '/controller/controller.conf', text } }),
    storePath: '/controller',
    deps: { fs, clock: systemClock, ...onlyLogging(site.logger), random: systemRandom },
  });
  t.after(() => controller.stop());
  const start = (store = {}, before?: Broker) =>
    site.start(
      { ...NAMES, controllerAddr: controller.address },
      { enableControllerMode: true, allAckInSyncStateSet: true, ...store },
      before,
    );
  return { address: controller.address, start };
}

test('a learner raises no alarm, takes over alone when the first site is lost, and hands back', async (t) => {
  const first = new Group(t);
  const second = new Group(t);
  const { start } = await underController(t, first);
  const master = await start();
  const learner = await start({ asyncLearner: true });
  for (const properties of [{}, {}, { TIMER_DELAY_SEC: '3600' }]) {
    await first.until(async () => (await first.send(master, properties)) === 0);
  }
  await first.pull(master, 0);
  await first.ask(master, RequestCode.UPDATE_CONSUMER_OFFSET, {
    consumerGroup: GROUP,
    topic: TOPIC,
    queueId: 0,
    commitOffset: 1,
  });
  await first.until(() => offsetOf(learner) === 1 && !learner.internals.state.lacksSnapshot);
  await first.copied(master, learner);
  const findings = async (): Promise<string> => {
    const run = new Run(['doctor', '--json', '--timeout', '30s', '-n', await first.namesrvAddr()]);
    await run.end();
    assert.ok(run.stdout.includes(learner.address), run.stdout + run.stderr);
    return run.stdout;
  };
  assert.doesNotMatch(await findings(), /not-in-sync|replica-behind/);
  master.internals.store.config.haMaxGapNotInSync = -1;
  assert.match(await findings(), /replica-behind/);

  await learner.stop();
  assert.equal(await first.send(master), 0);
  const alone = await second.start(NAMES, {}, learner);
  assert.deepEqual([stored(alone), offsetOf(alone)], [2, 1]);
  await second.until(() => alone.internals.timer.metrics.count(TOPIC) === 1);
  await second.until(async () => (await second.send(alone)) === 0);
  const gantry = new Gantry(await second.namesrvAddr());
  assert.deepEqual((await gantry.json(`topics route ${TOPIC}`))[0].brokerAddrs, { 0: alone.address });

  await Promise.all([alone.stop(), master.stop()]);
  const { address, start: startAgain } = await underController(t, second);
  const grown = await startAgain({}, alone);
  await second.until(() => second.logger.texts('warn').some((text) => text.includes('waits for an election')));
  await gantry.run(`replicas elect -b g 2 -a ${address}`);
  await second.until(async () => (await second.send(grown)) === 0);
  const home = await startAgain();
  await second.until(() => home.internals.role.isInSyncSet && offsetOf(home) === 1);
  await gantry.run('cluster handover -b g --yes');
  await second.until(() => !home.internals.role.isSlave);
  assert.equal(stored(home), 4);
});
