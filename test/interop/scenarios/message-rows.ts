// Index, timed messages and transactions in RocksDB. Each broker leaves some waiting, and the next one finishes them.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { drain, ofTopic } from '../drained.ts';
import { splitAddress, storedMessages } from '../probe.ts';
import { indexesOf, range, sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { JavaSession } from '../steps.ts';
import type { RunningBroker, SystemKind } from '../system.ts';
import { until } from '../wait.ts';

const TIMED = 'RowsTimed';
const TRANS = 'RowsTrans';
const CONF = {
  indexRocksDBEnable: true,
  indexFileWriteEnable: false,
  indexFileReadEnable: false,
  timerRocksDBEnable: true,
  transRocksDBEnable: true,
  transWriteOriginTransHalfEnable: false,
  recallMessageEnable: true,
  transactionCheckInterval: 1000,
  transactionTimeOut: 1000,
  transactionCheckMax: 1000,
};

type Admin = (line: string) => Promise<string>;

async function handOver(env: Env, order: readonly SystemKind[]): Promise<void> {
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
  let place = {};
  for (const [turn, kind] of order.entries()) {
    const broker = await env.startBroker(kind, { ...options, ...place, conf: CONF });
    place = { port: splitAddress(broker.brokerAddr)[1] };
    if (turn === 0) await admin(`updateTopic -b ${broker.brokerAddr} -t ${TIMED} -r 4 -w 4`);
    else await finish(env, broker, admin, turn, timed);
    if (turn < order.length - 1) {
      // So they wait at the stop, however slow the machine is.
      assert.match(await admin(`updateBrokerConfig -b ${broker.brokerAddr} -k timerStopDequeue -v true`), /success/);
      const produce = { namesrv, topic: TIMED, prefix: 'timed', keys: true, count: 4, 'timer-ms': 6000 };
      for (const engine of kind === 'gantry' ? 'FR' : 'R') {
        assert.match(await admin(`switchTimerEngine -b ${broker.brokerAddr} -e ${engine}`), /success/);
        assert.match(readFileSync(broker.confFile, 'utf8'), new RegExp(`timerRocksDBStopScan=${engine === 'F'}`));
        const [recalled, ...kept] = sent(await java.run('produce', produce));
        await java.run('recall', { namesrv, topic: TIMED, handles: String(recalled!['recallHandle']) });
        timed.push(...kept.map((row) => row['msgId']));
      }
      const ends = { count: 6, start: 6 * turn, local: 'commit,rollback,unknown', check: 'unknown' };
      const producer = env.java.start('transact', { namesrv, topic: TRANS, group: 'T-rows', ...ends });
      await producer.until('a check', (rows) => rows.some((row) => row['checked'] === 6 * turn + 5));
      await producer.kill();
    }
    await broker.stop();
  }
  await Promise.all([java.close(), tool.close()]);
}

/** Everything that earlier brokers have left arrives once, and is found page by page. */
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
  const keys: string[] = [];
  while (keys.length < timed.length) {
    const page = await admin(`queryMsgByKey -t ${TIMED} -k timed-all -p K -m 2${keys[0] ? ` -l ${keys.at(-1)}` : ''}`);
    keys.push(...(page.match(/\d+@\S+/g) ?? assert.fail(page)).sort());
  }
  assert.deepEqual(keys.map((key) => key.split('@')[4]).sort(), timed.toSorted());
  assert.match(await admin(`queryMsgByUniqueKey -t ${TIMED} -i ${timed[0]}`), /Topic: +RowsTimed/);
}

export const messageRows: Suite = {
  name: 'message-rows',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  scenarios: [{ name: 'to a Java broker and back', run: (env) => handOver(env, [env.sutKind, 'java', env.sutKind]) }],
};

export const messageRowsLong: Suite = {
  ...messageRows,
  name: 'message-rows-long',
  long: true,
  scenarios: [{ name: 'from a Java broker and back', run: (env) => handOver(env, ['java', env.sutKind, 'java']) }],
};
