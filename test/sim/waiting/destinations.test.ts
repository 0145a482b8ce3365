// The topic, the queue or a limit changes while messages wait for their time or for their commit.

import assert from 'node:assert/strict';
import { Producer, TransactionProducer } from '../../../src/client/index.ts';
import { HOUR_MS } from '../../../src/common/index.ts';
import { internalsOf } from '../brokers/master-faults.ts';
import { createGroup, createTopic, queueOf, readQueue } from '../brokers/model/feature.ts';
import { attempt } from '../brokers/operator.ts';
import { RawPops } from '../brokers/raw-pops.ts';
import { type Scenario, scenario } from '../brokers/scenario.ts';

const LATER = 'later';
const ALL = ['checked', 'committed', 'delayed', 'rolled', 'timed'];
const OPTIONS = { mode: 'single', settings: { timerRollWindowSlot: '20', transactionTimeOut: '8000' } } as const;

/** Makes a message of each kind wait for queue 7, calls `change`, and lets all of them fall due. */
async function waitThrough(s: Scenario, change: () => Promise<unknown>): Promise<void> {
  await createTopic(s, LATER, 8);
  const check = async () => 'COMMIT_MESSAGE' as const;
  const producer = new TransactionProducer({ ...s.clientOptions(), group: 'bank', check });
  await producer.start();
  const message = (name: string) => ({ topic: LATER, body: name.padEnd(2000) });
  const toLast = { queue: queueOf(LATER, 7) };
  await producer.send({ ...message('timed'), delayMs: 10_000 }, toLast);
  await producer.send({ ...message('rolled'), delayMs: 50_000 }, toLast);
  await producer.send({ ...message('delayed'), delayLevel: 3 }, toLast);
  await producer.sendInTransaction(message('checked'), async () => 'UNKNOW', toLast);
  await producer.sendInTransaction(message('committed'), () => change().then(check), toLast);
  await s.time.sleep(60_000);
}

async function namesIn(s: Scenario, queueId: number): Promise<string[]> {
  return [...(await readQueue(s, LATER, queueId)).names.values()].sort();
}

scenario('messages that wait for a removed queue go to a queue that is left', OPTIONS, async (s) => {
  await waitThrough(s, () => createTopic(s, LATER, 2));
  assert.deepEqual(await namesIn(s, 1), ALL);
});

scenario('messages keep a queue that takes no more sends, but can still be read', OPTIONS, async (s) => {
  await waitThrough(s, () => s.operator.admin.createTopic(LATER, { readQueueNums: 8, writeQueueNums: 2 }));
  assert.deepEqual(await namesIn(s, 7), ALL);
});

scenario('a topic that was lost is created for the messages that wait', OPTIONS, async (s) => {
  // A slave that is promoted before it has copied the topic is in this state.
  await waitThrough(s, async () => internalsOf(await s.master()).topics.delete(LATER));
  assert.deepEqual(await namesIn(s, 7), ALL);
});

scenario('a topic that was deleted stays deleted when its messages fall due', OPTIONS, async (s) => {
  await waitThrough(s, () => s.operator.admin.deleteTopic(LATER));
  const { store, topics } = internalsOf(await s.master());
  assert.deepEqual([topics.has(LATER), store.maxOffsetInQueue(LATER, 7)], [false, 0]);
});

scenario('a lower maxMessageSize refuses new messages, and none that wait', OPTIONS, async (s) => {
  await waitThrough(s, async () => Object.assign(internalsOf(await s.master()).store.config, { maxMessageSize: 1000 }));
  assert.deepEqual(await namesIn(s, 7), ALL);
  assert.equal(await s.trySend(2000), undefined);
});

for (const changes of [{ brokerClusterName: 'shop' }, { reviveQueueNum: '1' }, { timerMaxDelaySec: '5' }]) {
  const options = { mode: 'single', settings: { reviveQueueNum: '8' } } as const;
  scenario(
    `jobs are listed, acknowledged and revived after a change of ${Object.keys(changes)}`,
    options,
    async (s) => {
      await createGroup(s, 'workers');
      const pops = new RawPops(s.operator, 'workers', 'orders');
      const names = await s.send(8);
      const jobs = [];
      for (const _ of names) jobs.push(...(await pops.pop({ invisibleTime: HOUR_MS / 2, maxMsgNums: 1 }))!);
      await s.restart(await s.master(), changes);
      const unfinished = () =>
        s.operator.admin.listJobs('workers').then(
          ({ jobs: listed }) => listed.length,
          () => false,
        );
      assert.equal(await s.until(unfinished), 8);
      for (const job of jobs.slice(4)) assert.ok(await pops.ack(job));
      s.time.skip(HOUR_MS);
      await s.time.sleep(15_000);
      const again = await pops.pop({ invisibleTime: 3000 });
      assert.deepEqual(again!.map(({ body }) => body).sort(), names.slice(0, 4));
    },
  );
}

const CANCELLING = [
  [{ timerPrecisionMs: '1000' }, { timerPrecisionMs: '100' }],
  [{ timerPrecisionMs: '100' }, { timerPrecisionMs: '1000' }],
  [{ appendTopicForTimerDeleteKey: 'true' }, { appendTopicForTimerDeleteKey: 'false' }],
  [{ timerMaxDelaySec: '86400' }, { timerMaxDelaySec: '60' }],
] as const;

for (const [settings, changes] of CANCELLING) {
  const title = `a drop and a recall under ${Object.entries(changes)[0]!.join('=')} outlast the change back`;
  scenario(title, { mode: 'single', settings }, async (s) => {
    await createGroup(s, 'workers');
    await createTopic(s, LATER, 1);
    const producer = new Producer({ ...s.clientOptions(), group: 'reminders' });
    await producer.start();
    const pops = new RawPops(s.operator, 'workers', 'orders');
    await s.send(1);
    // Both due times lie in the middle of a second, where the two precisions give different slots.
    await s.time.sleep(1500 - (s.time.now % 1000));
    const [job] = (await pops.pop({ invisibleTime: 30_000 }))!;
    await pops.change(job!, 2 * HOUR_MS, { gantryFailed: true });
    const { recallHandle } = await producer.send({ topic: LATER, body: 'recalled', delayMs: 2 * HOUR_MS });

    await s.restart(await s.master(), changes);
    assert.equal((await s.until(() => attempt(s.operator.admin.dropJobs('workers')))).changed, 1);
    await s.until(() => attempt(producer.recall(LATER, recallHandle!)));
    await s.restart(await s.master(), settings);
    assert.equal((await s.until(() => attempt(s.operator.admin.listJobs('workers')))).waiting, 0);
    s.time.skip(3 * HOUR_MS);
    await s.time.sleep(15_000);
    assert.deepEqual([await pops.pop({ invisibleTime: 3000 }), await namesIn(s, 0)], [[], []]);
  });
}
