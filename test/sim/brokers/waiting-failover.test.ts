// Failovers while a message waits in the timer or at a delay level, so that its topic has no queue yet.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { Producer } from '../../../src/client/index.ts';
import { HOUR_MS } from '../../../src/common/index.ts';
import { popRetryTopicV1 } from '../../../src/protocol/index.ts';
import { storeLetters } from '../../../src/testing/dead-letters.test.support.ts';
import { BROKER_PORT } from './cluster.ts';
import { REVIVED_MS } from './master-faults.ts';
import { createGroup, readQueue } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const GROUP = 'workers';
const WANTS = { invisibleTime: 600_000, gantryLease: true };
const FAILED = { gantryFailed: true };

async function internalsOfMaster(s: Scenario): Promise<Broker['internals']> {
  return ((await s.master()).server as Broker).internals;
}

async function popAll(s: Scenario, count: number): Promise<{ pops: RawPops; popped: Popped[] }> {
  await createGroup(s, GROUP);
  await s.send(count);
  const pops = new RawPops(s.operator, GROUP, TOPIC);
  const popped = await s.until(() => pops.pop(WANTS));
  assert.equal(popped.length, count);
  await s.time.sleep(2000);
  return { pops, popped };
}

/** The kill leaves the change feed no time. */
async function killMaster(s: Scenario): Promise<void> {
  (await s.master()).end('kill');
  await s.send();
  await s.until(async () => (await internalsOfMaster(s)).pop.pending.queries.isKnown);
}

async function countCopies(s: Scenario): Promise<number> {
  const { pop } = await internalsOfMaster(s);
  return pop.pending.queries.outstanding({ group: GROUP, topic: popRetryTopicV1(TOPIC, GROUP), queueId: 0 }, 0).delayed
    .count;
}

/** Returns the bodies of the retries that are due after an hour. */
async function retriesOf(s: Scenario, pops: RawPops): Promise<string[]> {
  s.time.skip(HOUR_MS + 60_000);
  await s.time.sleep(15_000);
  const popped = await s.until(() => pops.pop(WANTS));
  return popped.filter(({ topic }) => topic !== TOPIC).map(({ body }) => body);
}

for (const mode of ['controller', 'dledger'] as const) {
  scenario(`${mode}: a group's first long retry is counted and delivered after a failover`, { mode }, async (s) => {
    const { pops, popped } = await popAll(s, 1);
    await s.until(() => pops.change(popped[0]!, HOUR_MS, FAILED));
    await killMaster(s);
    assert.equal(await countCopies(s), 1);
    assert.deepEqual(await retriesOf(s, pops), [popped[0]!.body]);
  });

  scenario(`${mode}: an acknowledgement ends a delayed retry between two failovers`, { mode }, async (s) => {
    const { pops, popped } = await popAll(s, 2);
    const extended = await s.until(() => pops.change(popped[0]!, HOUR_MS, FAILED));
    assert.ok(extended !== 'lost');
    await s.until(() => pops.change(popped[1]!, HOUR_MS, FAILED));
    await s.time.sleep(2000);
    const first = await s.master();
    await killMaster(s);
    first.start();
    await s.healthy();
    await s.until(() => pops.ack(extended));
    await killMaster(s);
    assert.deepEqual(await retriesOf(s, pops), ['m1']);
  });

  const options = { mode, settings: { autoCreateTopicEnable: 'true' } };
  scenario(`${mode}: a topic that a delayed send has created exists after a failover`, options, async (s) => {
    const producer = new Producer({ ...s.clientOptions(), group: 'reminders' });
    await producer.start();
    await s.until(() => producer.send({ topic: 'fresh', body: 'later', delayLevel: 5 }).catch(() => undefined));
    await killMaster(s);
    const { topics } = await internalsOfMaster(s);
    assert.equal(topics.select('fresh')?.readQueueNums, 4);
    await s.time.sleep(65_000);
    const queues = await Promise.all([0, 1, 2, 3].map((queueId) => readQueue(s, 'fresh', queueId)));
    assert.deepEqual(
      queues.flatMap(({ names }) => [...names.values()]),
      ['later'],
    );
  });
}

scenario('a long failure that is repeated to a new master makes one retry', { mode: 'controller' }, async (s) => {
  const { pops, popped } = await popAll(s, 2);
  await s.until(() => pops.change(popped[0]!, HOUR_MS, FAILED));
  await killMaster(s);
  for (const job of [...popped, ...popped]) await s.until(() => pops.change(job, HOUR_MS, FAILED));
  assert.equal(await countCopies(s), 2);
  assert.deepEqual(await retriesOf(s, pops), ['m0', 'm1']);
});

scenario("a waiting retry does not stand for the message's next attempt", { mode: 'controller' }, async (s) => {
  const { pops, popped } = await popAll(s, 1);
  await s.until(() => pops.change(popped[0]!, 3 * HOUR_MS, FAILED));
  // A reset makes the message run once more beside its waiting retry.
  const reset = { topic: TOPIC, group: GROUP, queueId: 0, offset: 0, timestamp: 0, isForce: true };
  await s.operator.ask('INVOKE_BROKER_TO_RESET_OFFSET', reset);
  const again = await s.until(async () => (await pops.pop(WANTS))?.[0]);
  await s.until(() => pops.change(again, 1000, FAILED));
  const second = await s.until(async () => (await pops.pop(WANTS))?.[0], 1000);
  assert.equal(second.message.reconsumeTimes, 1);
  await s.until(() => pops.ack(second));
  await killMaster(s);
  await s.until(() => pops.change(second, HOUR_MS, FAILED));
  assert.equal(await countCopies(s), 2);
});

scenario(
  'a new master stores a delayed retry of a failed job whose pop it has no record of',
  { mode: 'controller' },
  async (s) => {
    const { pops, popped } = await popAll(s, 2);
    // This leaves the new master as little as a pop in the kvStore of a Java broker does.
    for (const job of popped) await s.until(() => pops.ack(job));
    await killMaster(s);
    for (const job of [...popped, ...popped]) await s.until(() => pops.change(job, HOUR_MS, FAILED));
    assert.deepEqual(await retriesOf(s, pops), ['m0', 'm1']);
  },
);

for (const mode of ['controller', 'dledger', 'single'] as const) {
  scenario(`${mode}: a group's first due retry is counted after a crash`, { mode }, async (s) => {
    const { admin } = s.operator;
    const { pops, popped } = await popAll(s, 1);
    await s.until(() => pops.change(popped[0]!, HOUR_MS / 2, FAILED));
    await s.time.sleep(6000);
    await admin.deadLetterJobs(GROUP);
    await s.time.sleep(6000);
    await admin.retryDeadJobs(GROUP);
    const master = await s.master();
    master.end('kill');
    if (mode === 'single') master.start();
    await s.send();
    await s.time.sleep(REVIVED_MS);
    // A pop would give the group an offset in its retry topic, and so hide the loss of that offset.
    assert.equal((await admin.listJobs(GROUP)).ready, 1);
  });
}

const ASYNCHRONOUS = { allAckInSyncStateSet: 'false', minInSyncReplicas: '1' };
scenario(
  'a dead letter whose copy no slave has stays one',
  { mode: 'controller', settings: ASYNCHRONOUS },
  async (s) => {
    const { admin } = s.operator;
    const { pops, popped } = await popAll(s, 1);
    await s.until(() => pops.change(popped[0]!, HOUR_MS / 2, FAILED));
    await storeLetters(await internalsOfMaster(s), { group: GROUP, topic: TOPIC }, ['kept', 'wanted']);
    await s.time.sleep(6000);
    const master = await s.master();
    for (const slave of await s.slaves()) s.network.cut(slave, master, BROKER_PORT + 1);
    s.network.forget(({ localPort }) => localPort === BROKER_PORT + 1);
    const replaying = admin.retryDeadJobs(GROUP, { error: 'wanted' }).catch(() => {});
    // The change feed runs twice in this time, and the slaves still count as in sync.
    await s.time.sleep(500);
    assert.equal((await admin.listDeadJobs(GROUP)).dead, 1);
    await killMaster(s);
    await replaying;
    assert.equal((await s.until(() => admin.listDeadJobs(GROUP).catch(() => undefined))).dead, 2);
  },
);
