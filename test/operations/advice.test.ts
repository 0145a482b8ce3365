// Each command that the broker advises against a holder of the log works, and lets sends resume.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { brokerSnapshot, diagnose } from '../../src/broker/operate/diagnosis/index.ts';
import { Producer, Worker } from '../../src/client/index.ts';
import { pause, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { startBroker } from '../../src/testing/index.ts';
import { brokerOf, diskOf } from '../../src/testing/whole.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';

const FILE_BYTES = 256 * 1024;
const MESSAGES = 32;
const topic = 'orders';
const group = 'billing';

/** A backlog of eight files and six days has left so much `room` on the disk, as a fraction of what is used. */
async function filledBy(t: TestContext, holder: keyof typeof ADVICE, room = 0.04) {
  const queues = { readQueueNums: 1, writeQueueNums: 1 };
  const broker = await startBroker({
    topics: { [topic]: queues, clicks: queues },
    storeConfig: { mappedFileSizeCommitLog: FILE_BYTES, maxHashSlotNum: 100, maxIndexNum: 1000 },
  });
  const gantry = new Gantry(broker.namesrvAddress);
  const options = { namesrvAddr: broker.namesrvAddress, logger: silentLogger, group };
  const producer = new Producer({ ...options, retryTimesWhenSendFailed: 0, compressMsgBodyOverHowmuch: FILE_BYTES });
  const workers: Worker[] = [];
  t.after(async () => {
    await Promise.all([producer, ...workers].map((client) => client.close()));
    await broker.stop();
  });
  const work = async (name: string, handler: () => void): Promise<Worker> => {
    const worker = new Worker({ ...options, handler, maxReconsumeTimes: 0 });
    workers.push(worker);
    worker.subscribe(name);
    await worker.start();
    await until(() => brokerOf(broker).internals.claims.readersOf(name).includes(group));
    return worker;
  };
  await producer.start();
  const hasLetters = holder.includes('dead letters');
  if (holder.includes('group') && holder !== 'a topic without a group' && !hasLetters) {
    const worker = await work(topic, () => {});
    if (holder === 'a suspended group') await gantry.run(`groups set ${group} --consume false`);
    else await worker.close();
  }
  if (holder === 'a group that now reads another topic') await work('clicks', () => {});
  if (holder === 'a retention time') await gantry.run(`topics set ${topic} --keep 30d`);
  for (let n = 0; n < MESSAGES; n++) await producer.send({ topic, body: 'x'.repeat(60_000) });
  if (hasLetters) {
    const worker = await work(topic, () => assert.fail('no such template'));
    await until(async () => (await broker.listDeadJobs(group)).dead === MESSAGES);
    await worker.close();
  }
  if (holder === 'the dead letters of a deleted group') await gantry.run(`groups delete ${group}`);
  await broker.advance('6d');
  if (hasLetters) await until(() => brokerOf(broker).internals.store.watermarks.minimum >= 7 * FILE_BYTES);
  const disk = diskOf(broker);
  disk.fillAfter(0);
  disk.fillAfter(Math.round(disk.partitionBytes('/') * room));
  const refusal = (): Promise<string | undefined> =>
    producer.send({ topic, body: 'probe' }).then(
      () => undefined,
      (error: Error) => `${error.message} ${(error.cause as Error | undefined)?.message}`,
    );
  const soon = async (holds: () => Promise<boolean>): Promise<void> => {
    for (let round = 0; !(await holds()); round++) {
      assert.ok(round < 100, await refusal());
      await broker.advance('10s');
      await pause(systemClock, 20);
    }
  };
  await gantry.run('maintain expire-log');
  let advice = '';
  await soon(async () => {
    const findings = diagnose(await brokerSnapshot(brokerOf(broker).internals), []);
    advice = findings.find(({ id }) => id === 'log-held')?.advice ?? '';
    if (room < 0.1) advice = (await refusal())?.includes(advice) ? advice : '';
    return advice.includes('"gantry ');
  });
  const commands = Array.from(advice.matchAll(/"gantry ([^"]+)"/g), ([, words]) => words!);
  return { broker, commands, gantry, refusal, soon, work };
}

const UNSUBSCRIBE = `groups unsubscribe ${group} ${topic}`;
const RESET = `reset ${group} ${topic} --to end --yes`;
const FOR_ALL = [`topics set ${topic} --keep 24h`, `topics purge ${topic} --yes`];
const DROP = `jobs drop ${group} --state dead --yes`;
const RETRY = `jobs retry ${group} --state dead --yes`;

/** The narrowest release comes first, and no running group is to be deleted. */
const ADVICE = {
  'a group that is away': [UNSUBSCRIBE, RESET, `groups delete ${group}`, ...FOR_ALL],
  'a group that now reads another topic': [UNSUBSCRIBE, RESET, ...FOR_ALL],
  'a suspended group': [RESET, ...FOR_ALL],
  'a topic without a group': FOR_ALL,
  'a retention time': FOR_ALL,
  'the dead letters of a group': [DROP],
  'the dead letters of a deleted group': [DROP],
};

for (const [holder, expected] of Object.entries(ADVICE)) {
  for (const command of expected) {
    test(`against ${holder}, "${command}" lets sends resume`, async (t) => {
      const { commands, gantry, refusal, soon } = await filledBy(t, holder as keyof typeof ADVICE);
      assert.deepEqual(commands, expected);
      await gantry.run(command);
      await soon(async () => (await refusal()) === undefined);
    });
  }
}

test('a replay of dead letters is advised while the disk has room for it, and frees their files', async (t) => {
  const { broker, commands, gantry, soon, work } = await filledBy(t, 'the dead letters of a group', 3);
  assert.deepEqual(commands, [RETRY, DROP]);
  const { minimum } = brokerOf(broker).internals.store.watermarks;
  await work(topic, () => {});
  await gantry.run(RETRY);
  await broker.waitUntilConsumed(group);
  await gantry.run('maintain expire-log');
  await soon(async () => brokerOf(broker).internals.store.watermarks.minimum > minimum);
});
