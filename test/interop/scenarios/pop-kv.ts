// Pops in kvStore. The store moves between Gantry and RocketMQ, each time with unacknowledged messages.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { nodeFileSystem } from '../../../src/io/index.ts';
import { readRows } from '../../../src/io/rocksdb/rows.test.support.ts';
import { goldenFiles, goldenManifest, unpack } from '../../compat/golden.ts';
import { splitAddress } from '../probe.ts';
import { indexesOf } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { all, Hand, send } from './pop.ts';

const TOPIC = 'PopKv';
const LONG_MS = 300_000;
const PATIENCE_MS = 60_000;
const conf = { popConsumerKVServiceInit: true, popConsumerKVServiceEnable: true };

/** The values of the rows, without their numbers. */
async function rowsIn(storeDir: string): Promise<string[]> {
  const rows = (await readRows(nodeFileSystem, `${storeDir}/kvStore`))['popState']!;
  return rows.map(([, value]) =>
    Buffer.from(value!, 'hex')
      .toString()
      .replace(/("popTime"|"offset"):\d+/g, '$1'),
  );
}

async function thereAndBack(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const storeDir = join(env.dir, 'store');
  const options = { storeDir, namesrvAddr, smallFiles: true, brokerName: 'pop-broker', conf };
  const one = await env.startBroker('gantry', options);
  const restarted = { ...options, port: splitAddress(one.brokerAddr)[1] };
  await send(env, one, TOPIC, 0, 20, 1);
  const hand = new Hand(env, one);
  const ours = await hand.pop(TOPIC, 10, PATIENCE_MS, LONG_MS);
  const ourRows = await rowsIn(storeDir);
  assert.deepEqual(await hand.acknowledge('batch-ack', TOPIC, ours.slice(0, 4)), all(1));
  const inOrder = (attempt: string) => hand.pop(TOPIC, 2, 0, LONG_MS, { group: 'GID_fifo', attempt });
  assert.deepEqual(indexesOf(await inOrder('first')), [0, 1]);
  await one.stop();

  const two = await env.startBroker('java', restarted);
  assert.deepEqual(await inOrder('other'), []);
  assert.deepEqual(await hand.acknowledge('ack', TOPIC, ours.slice(4, 8)), all(4));
  const theirs = await hand.pop(TOPIC, 10, PATIENCE_MS, LONG_MS);
  assert.deepEqual((await rowsIn(storeDir)).slice(2), ourRows);
  assert.deepEqual(await hand.change(TOPIC, ours.slice(8), 100), all(2));
  const back = await hand.pop(TOPIC, 2, PATIENCE_MS, LONG_MS);
  assert.deepEqual(indexesOf(back), [8, 9]);
  // RocketMQ commits the offset of a pop only with the next one.
  assert.deepEqual(await hand.pop(TOPIC, 1, 0, LONG_MS), []);
  await two.stop();

  const three = await env.startBroker('gantry', restarted);
  assert.deepEqual(await inOrder('other'), []);
  assert.deepEqual(await hand.acknowledge('ack', TOPIC, [...back, ...theirs.slice(0, 5)]), all(7));
  await three.kill();
  assert.equal((await rowsIn(storeDir)).length, 5);

  const four = await env.startBroker('gantry', restarted);
  const broker = ['-n', namesrvAddr, '-b', four.brokerAddr];
  assert.match(
    await env.java.mqadmin(['updateBrokerConfig', ...broker, '-k', 'popConsumerKVServiceEnable', '-v', 'false']),
    /success/,
  );
  await env.java.mqadmin(['exportPopRecord', ...broker]);
  assert.deepEqual(await hand.change(TOPIC, theirs.slice(7), 100), all(3));
  assert.deepEqual(indexesOf(await hand.pop(TOPIC, 3, PATIENCE_MS, LONG_MS)), [17, 18, 19]);
  assert.deepEqual(await rowsIn(storeDir), []);
  await hand.close();
  await four.stop();
}

/** Each broker revives the two rows that the one before has left. */
async function goldenStore(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const storeDir = join(env.dir, 'golden');
  unpack(nodeFileSystem, storeDir, goldenFiles('550-rdbv2-popkv'));
  const settings = Object.entries(goldenManifest('550-rdbv2-popkv').brokerConf);
  const conf = Object.fromEntries(settings.filter(([key]) => !/^storePath|Port$|^namesrvAddr$/.test(key)));
  for (const [i, kind] of (['gantry', 'java', 'gantry'] as const).entries()) {
    const broker = await env.startBroker(kind, { storeDir, namesrvAddr, brokerName: 'golden-a', conf });
    const hand = new Hand(env, broker);
    const got = await hand.pop('GoldenPop', 2, PATIENCE_MS, 8000, { group: 'GID_pop' });
    assert.deepEqual(
      got.map((row) => row['reconsumeTimes']),
      [2 + i, 2 + i],
    );
    assert.deepEqual(await hand.pop('GoldenPop', 1, 0, LONG_MS, { group: 'GID_pop' }), []);
    await hand.close();
    await broker.stop();
  }
}

export const popKv: Suite = {
  name: 'pop-kv',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  scenarios: [{ name: 'to RocketMQ and back, through a kill, and from kvStore to the log', run: thereAndBack }],
};

export const popKvLong: Suite = {
  ...popKv,
  name: 'pop-kv-long',
  long: true,
  scenarios: [{ name: 'a store that RocketMQ wrote, with queues and tables in RocksDB too', run: goldenStore }],
};
