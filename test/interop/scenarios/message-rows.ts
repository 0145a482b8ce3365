// RocketMQ keeps the index, timed messages and transactions in RocksDB. Gantry imports them, and RocketMQ takes the store
// back with the settings that Gantry has named removed.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { drain, ofTopic } from '../drained.ts';
import { splitAddress, storedMessages } from '../probe.ts';
import { indexesOf, range, sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { JavaSession } from '../steps.ts';
import type { RunningBroker } from '../system.ts';
import { until } from '../wait.ts';

const TIMED = 'RowsTimed';
const TRANS = 'RowsTrans';
/** The timed messages of the first broker must still wait when it stops, also on a slow machine. */
const OUTLASTS_STOP_MS = 60_000;
const ENGINES = {
  indexRocksDBEnable: true,
  indexFileWriteEnable: false,
  indexFileReadEnable: false,
  timerRocksDBEnable: true,
  transRocksDBEnable: true,
  transWriteOriginTransHalfEnable: false,
};
const PLAIN = {
  recallMessageEnable: true,
  transactionCheckInterval: 1000,
  transactionTimeOut: 1000,
  transactionCheckMax: 1000,
};

type Admin = (line: string) => Promise<string>;

/** With `isPassing`, Gantry delivers nothing, so RocketMQ gets back what was imported. */
async function thereAndBack(env: Env, isPassing: boolean): Promise<void> {
  const namesrv = (await env.startNamesrv(env.sutKind)).addr;
  const options = { storeDir: join(env.dir, 'store'), namesrvAddr: namesrv, brokerName: 'rows', smallFiles: true };
  const java = new JavaSession(env.java);
  const tool = env.java.start('mqadmin', {});
  let asked = 0;
  const admin: Admin = async (line) => {
    tool.write(JSON.stringify({ words: `${line} -n ${namesrv}`.split(' ') }));
    asked++;
    return String((await tool.until(line, (rows) => rows[asked]))['output']);
  };
  const timed: unknown[] = [];
  let turns = 0;
  const leaveWaiting = async (delayMs: number): Promise<void> => {
    const produce = { namesrv, topic: TIMED, prefix: 'timed', keys: true, count: 4, 'timer-ms': delayMs };
    const [recalled, ...kept] = sent(await java.run('produce', produce));
    await java.run('recall', { namesrv, topic: TIMED, handles: String(recalled!['recallHandle']) });
    timed.push(...kept.map((row) => row['msgId']));
    const start = 6 * turns++;
    const ends = { count: 6, start, local: 'commit,rollback,unknown', check: 'unknown' };
    const producer = env.java.start('transact', { namesrv, topic: TRANS, group: 'T-rows', ...ends });
    await producer.until('a check', (rows) => rows.some((row) => row['checked'] === start + 5));
    await producer.kill();
  };

  const first = await env.startBroker('java', { ...options, conf: { ...PLAIN, ...ENGINES } });
  const again = { ...options, port: splitAddress(first.brokerAddr)[1] };
  await admin(`updateTopic -b ${first.brokerAddr} -t ${TIMED} -r 4 -w 4`);
  await leaveWaiting(OUTLASTS_STOP_MS);
  assert.equal(await storedMessages(first.brokerAddr, TIMED), 0);
  await first.stop();

  const conf = { ...PLAIN, ...ENGINES, timerStopEnqueue: true };
  const ours = await env.startBroker('gantry', { ...again, conf: { ...conf, timerStopDequeue: isPassing } });
  const report = await until('the import', () => /imported from RocksDB.*/.exec(ours.tail(200))?.[0]);
  assert.match(report, /the timed messages, the index, 2 open transactions/);
  if (!isPassing) {
    await finish(env, ours, admin, turns, timed);
    assert.match(await admin(`updateBrokerConfig -b ${ours.brokerAddr} -k timerStopDequeue -v true`), /success/);
    await leaveWaiting(6000);
  }
  await ours.stop();

  const kept = Object.entries(conf).filter(([key]) => !report.includes(key));
  assert.deepEqual(Object.fromEntries(kept), PLAIN);
  // RocketMQ stores a transaction twice if it asks again before it has recorded the first answer, which takes 3 s.
  const last = await env.startBroker('java', { ...again, conf: { ...PLAIN, transactionCheckInterval: 10_000 } });
  await finish(env, last, admin, turns, timed);
  await last.stop();
  await Promise.all([java.close(), tool.close()]);
}

/** Everything that earlier brokers have left arrives once, and is found by its key. */
async function finish(env: Env, broker: RunningBroker, admin: Admin, turn: number, timed: unknown[]): Promise<void> {
  const answers = { namesrv: broker.namesrvAddr, topic: TRANS, group: 'T-rows', check: 'commit' };
  const producer = env.java.start('transact', answers);
  const committed = range(0, 6 * turn).filter((i) => i % 3 !== 1);
  for (const [topic, { length }] of [
    [TRANS, committed],
    [TIMED, timed],
  ] as const) {
    await until(`${length} in ${topic}`, async () => (await storedMessages(broker.brokerAddr, topic)) >= length);
  }
  await producer.kill();
  const all = await drain(env.java, broker, [TIMED, TRANS]);
  assert.deepEqual(indexesOf(ofTopic(all, TRANS)), committed);
  assert.deepEqual(
    ofTopic(all, TIMED)
      .map((row) => row['uniqKey'])
      .sort(),
    timed.toSorted(),
  );
  const found = await admin(`queryMsgByKey -t ${TIMED} -k timed-all`);
  for (const id of timed) assert.ok(found.includes(String(id)), `${id} in ${found}`);
  assert.match(await admin(`queryMsgByUniqueKey -t ${TIMED} -i ${timed[0]}`), /Topic: +RowsTimed/);
}

export const messageRows: Suite = {
  name: 'message-rows',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  scenarios: [{ name: 'from a Java broker, and back while all still waits', run: (env) => thereAndBack(env, true) }],
};

export const messageRowsLong: Suite = {
  ...messageRows,
  name: 'message-rows-long',
  long: true,
  scenarios: [{ name: 'from a Java broker, and back with new messages', run: (env) => thereAndBack(env, false) }],
};
