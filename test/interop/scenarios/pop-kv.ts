// RocketMQ keeps its pops in kvStore. The store moves to Gantry and back, each time with unacknowledged messages.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { nodeFileSystem } from '../../../src/io/index.ts';
import { goldenFiles, goldenManifest, unpack } from '../../compat/golden.ts';
import { splitAddress } from '../probe.ts';
import { indexesOf } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { until } from '../wait.ts';
import { all, Hand, send } from './pop.ts';

const TOPIC = 'PopKv';
/** This outlasts two starts and stops of a broker. */
const INVISIBLE_MS = 90_000;
const LONG_MS = 300_000;
const PATIENCE_MS = 60_000;
/** The settings that must go before a return to RocketMQ. */
const REMOVED = /^(popConsumerKVService|configManagerVersion)/;
const conf = { popConsumerKVServiceInit: true, popConsumerKVServiceEnable: true };

async function thereAndBack(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const storeDir = join(env.dir, 'store');
  const options = { storeDir, namesrvAddr, smallFiles: true, brokerName: 'pop-broker', conf };
  const one = await env.startBroker('java', options);
  const restarted = { ...options, port: splitAddress(one.brokerAddr)[1] };
  await send(env, one, TOPIC, 0, 12, 1);
  const hand = new Hand(env, one);
  const popped = await hand.pop(TOPIC, 12, PATIENCE_MS, INVISIBLE_MS);
  assert.deepEqual(await hand.acknowledge('batch-ack', TOPIC, popped.slice(0, 3)), all(1));
  // RocketMQ commits the offset of a pop only with the next one.
  assert.deepEqual(await hand.pop(TOPIC, 1, 0, LONG_MS), []);
  await one.stop();

  const two = await env.startBroker('gantry', restarted);
  const report = await until('the import', () => /imported from RocksDB.*/.exec(two.tail(200))?.[0]);
  assert.match(
    report,
    /9 unfinished pops.*remove these settings: popConsumerKVServiceInit, popConsumerKVServiceEnable/,
  );
  assert.equal(existsSync(`${storeDir}/kvStore`), false);
  assert.deepEqual(await hand.acknowledge('ack', TOPIC, popped.slice(3, 5)), all(2));
  assert.deepEqual(await hand.acknowledge('batch-ack', TOPIC, popped.slice(5, 7)), all(1));
  assert.deepEqual(await hand.change(TOPIC, popped.slice(7, 9), 100), all(2));
  const back = await hand.pop(TOPIC, 2, PATIENCE_MS, LONG_MS);
  assert.deepEqual(indexesOf(back), [7, 8]);
  await two.stop();

  const three = await env.startBroker('java', { ...restarted, conf: {} });
  assert.deepEqual(await hand.acknowledge('ack', TOPIC, back), all(2));
  assert.deepEqual(indexesOf(await hand.pop(TOPIC, 3, INVISIBLE_MS + PATIENCE_MS, LONG_MS)), [9, 10, 11]);
  assert.deepEqual(await hand.pop(TOPIC, 1, 5000, LONG_MS), []);
  await hand.close();
  await three.stop();
}

async function refusedAsSlave(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const group = { namesrvAddr, brokerName: 'pop-broker' };
  const master = await env.startBroker('java', { ...group, conf });
  // The slave learns of its master when it registers, so it may end before or after it counts as started.
  const slave = await env.startBroker('gantry', { ...group, conf: { brokerId: 1, brokerRole: 'SLAVE' } }).catch(String);
  const output = (): string => (typeof slave === 'string' ? slave : slave.tail());
  await until('the refusal', () => /does not follow the master .*popConsumerKVServiceInit/.test(output()));
  await master.stop();
}

/** Each broker revives the two messages that the one before has left unacknowledged. */
async function goldenStore(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const storeDir = join(env.dir, 'golden');
  unpack(nodeFileSystem, storeDir, goldenFiles('550-rdbv2-popkv'));
  const settings = Object.entries(goldenManifest('550-rdbv2-popkv').brokerConf);
  const conf = Object.fromEntries(settings.filter(([key]) => !/^storePath|Port$|^namesrvAddr$/.test(key)));
  for (const [i, kind] of (['gantry', 'java', 'gantry'] as const).entries()) {
    const own =
      kind === 'java' ? Object.fromEntries(settings.filter(([key]) => key in conf && !REMOVED.test(key))) : conf;
    const broker = await env.startBroker(kind, { storeDir, namesrvAddr, brokerName: 'golden-a', conf: own });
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
  scenarios: [
    { name: 'from RocketMQ, with its receipt handles, and back', run: thereAndBack },
    { name: 'a slave refuses a master that keeps its pops in kvStore', run: refusedAsSlave },
  ],
};

export const popKvLong: Suite = {
  ...popKv,
  name: 'pop-kv-long',
  long: true,
  scenarios: [{ name: 'a store that RocketMQ wrote, with queues and tables in RocksDB too', run: goldenStore }],
};
