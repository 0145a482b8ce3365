// Running Java clusters become Gantry, one broker at a time and under load. The first scenario takes no precautions, and
// goes back to Java. The others follow the steps of docs/start/from-java.md.

import assert from 'node:assert/strict';
import { outputOf } from '../../../src/common/subprocess.test.support.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import type { Child, Row } from '../child.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { call } from '../probe.ts';
import { assertSameLogs, MASTER, Member, SLAVE, startController, underController, untilInSync } from '../replicas.ts';
import { received, sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { SteadySender } from '../steady-sender.ts';
import { until } from '../wait.ts';

const TOPIC = 'Moving';
const SENDS_BETWEEN_STEPS = 30;
/** Each of the two masters stops twice. */
const MASTER_STOPS = 4;

interface Pair {
  readonly master: Member;
  readonly slave: Member;
}

async function startPair(env: Env, namesrv: string, name: string): Promise<Pair> {
  // While its slave is replaced, a master answers FLUSH_SLAVE_TIMEOUT after this time.
  const master = await new Member(env, namesrv, name, { ...MASTER, slaveTimeout: 1000 }).start('java');
  const slave = await new Member(env, namesrv, name, SLAVE).start('java');
  await createTopic(master);
  return { master, slave };
}

async function createTopic(master: Member): Promise<void> {
  const queues = { readQueueNums: '2', writeQueueNums: '2', perm: '6' };
  const topic = { topic: TOPIC, defaultTopic: 'TBW102', ...queues, topicFilterType: 'SINGLE_TAG', order: 'false' };
  assert.equal((await call(master.addr, RequestCode.UPDATE_AND_CREATE_TOPIC, topic, undefined, 60_000)).code, 0);
}

/** Waits until both brokers of a pair store new messages, and the consumer has all that were answered so far. */
async function untilServing({ master }: Pair, producer: Child, consumer: Child): Promise<void> {
  const { brokerName } = master.broker;
  const from = producer.rows.length;
  const isCopied = (row: Row): boolean => row['brokerName'] === brokerName && row['status'] === 'SEND_OK';
  await producer.until(
    `${brokerName} takes messages`,
    (rows) => rows.slice(from).filter(isCopied).length >= SENDS_BETWEEN_STEPS,
  );
  await untilConsumed(sent(producer.rows), consumer);
}

async function untilConsumed(sends: readonly Row[], consumer: Child): Promise<void> {
  await consumer.until(`all ${sends.length} messages`, (rows) => {
    const came = new Set(rows.map((row) => row['uniqKey']));
    return sends.every((send) => came.has(send['msgId']));
  });
}

/** Duplicates have two causes, which the place of a message in its log tells apart. */
function account(sends: readonly Row[], deliveries: readonly Row[]): string {
  const distinct = (field: string): number => new Set(deliveries.map((row) => row[field])).size;
  const storedTwice = distinct('offsetMsgId') - distinct('uniqKey');
  const deliveredTwice = deliveries.length - distinct('offsetMsgId');
  const failed = sends.filter((row) => row['failed'] !== undefined);
  // The producer has one send under way at a time, so a master's stop can hit only one.
  assert.ok(storedTwice <= MASTER_STOPS, `${storedTwice} messages were stored twice`);
  assert.ok(failed.length <= MASTER_STOPS, `${failed.length} sends failed: ${failed[0]?.['reason']}`);
  return [
    `${sent(sends).length} messages, none lost; ${failed.length} sends failed`,
    `${storedTwice} stored twice (the producer repeated a send that a stopping master had not answered)`,
    `${deliveredTwice} delivered twice (the consumer went back to the offset that a broker had saved)`,
  ].join('; ');
}

async function thereAndBack(env: Env): Promise<void> {
  const { addr: namesrv } = await env.startNamesrv('java');
  const pairs = [await startPair(env, namesrv, 'pair-a'), await startPair(env, namesrv, 'pair-b')];
  const consumer = env.java.start('consume', { namesrv, topic: TOPIC, group: 'G-moving' });
  const producer = env.java.start('produce', { namesrv, topic: TOPIC, count: 1e9, size: 300, 'pause-ms': 10 });
  try {
    for (const pair of pairs) await untilServing(pair, producer, consumer);
    for (const kind of [env.sutKind, 'java'] as const) {
      for (const pair of pairs) {
        for (const member of [pair.slave, pair.master]) {
          await member.stop();
          await member.start(kind);
          await untilServing(pair, producer, consumer);
        }
      }
    }
    await producer.kill();
    await untilConsumed(sent(producer.rows), consumer);
    for (const { master, slave } of pairs) await assertSameLogs(master, slave);
    process.stdout.write(`     migration: ${account(producer.rows, received(consumer.rows))}\n`);
  } finally {
    await Promise.all([producer.kill(), consumer.kill()]);
  }
}

async function gantry(...words: string[]): Promise<string> {
  return await outputOf(process.execPath, [GANTRY_ENTRY, ...words]);
}

async function pairByTheManual(env: Env): Promise<void> {
  const { addr: namesrv } = await env.startNamesrv('java');
  const pair = await startPair(env, namesrv, 'pair-a');
  const { master, slave } = pair;
  await createTopic(await new Member(env, namesrv, 'other', {}).start(env.sutKind));
  const consumer = env.java.start('consume', { namesrv, topic: TOPIC, group: 'G-moving' });
  const producer = env.java.start('produce', { namesrv, topic: TOPIC, count: 1e9, size: 300, 'pause-ms': 10 });
  const permit = (permission: string) => gantry('config', 'set', 'brokerPermission', permission, '-b', master.addr);
  const untilCaughtUp = () =>
    until('the slave is 0 bytes behind', async () =>
      /"behindBytes": ?0\b/.test(await gantry('replicas', 'progress', '-b', master.addr, '--json')),
    );
  try {
    await untilServing(pair, producer, consumer);
    await permit('4');
    await slave.stop();
    await slave.start(env.sutKind);
    await untilCaughtUp();
    await master.stop();
    await master.start(env.sutKind);
    await untilCaughtUp();
    await permit('6');
    await untilServing(pair, producer, consumer);
    await producer.kill();
    await untilConsumed(sent(producer.rows), consumer);
    await assertSameLogs(master, slave);
    assert.deepEqual(
      producer.rows.filter((row) => row['failed'] !== undefined),
      [],
    );
  } finally {
    await Promise.all([producer.kill(), consumer.kill()]);
  }
}

async function electedByTheManual(env: Env): Promise<void> {
  const { controllerAddr, namesrvAddr } = await startController(env, 'java');
  const member = () => new Member(env, namesrvAddr, 'elected', underController(controllerAddr)).start('java');
  const master = await member();
  const slave = await member();
  const sender = new SteadySender([master, slave]);
  await sender.createTopic();
  await untilInSync(controllerAddr, 'elected', 2);
  assert.equal(await sender.send(), master);

  await slave.stop();
  await slave.start(env.sutKind);
  await sender.send();
  await assertSameLogs(master, slave);
  await untilInSync(controllerAddr, 'elected', 2);
  // `mqshutdown` sends the same signal.
  assert.equal(await sender.endMaster(() => master.stop()), master);
  assert.equal(await sender.send(), slave);
  await master.start(env.sutKind);
  await untilInSync(controllerAddr, 'elected', 2);
  await sender.assertNothingLost(env);
  await assertSameLogs(slave, master);
}

export const migration: Suite = {
  name: 'migration',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    { name: 'two Java pairs under load become Gantry and Java again', run: thereAndBack },
    { name: 'a Java pair becomes Gantry by the manual', run: pairByTheManual },
    { name: 'a Java group under a controller becomes Gantry by the manual', run: electedByTheManual },
  ],
};
