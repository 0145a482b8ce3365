// Starts of the program on a machine without the RocksDB library.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { nodeFileSystem } from '../../src/io/index.ts';
import { goldenFiles, goldenManifest, unpack } from './golden.ts';

const PROGRAM = `${import.meta.dirname}/../../src/bin/gantry.js`;

/** Stops the broker as soon as it is up. */
async function start(t: TestContext, lines: readonly string[], golden?: string) {
  const root = mkdtempSync(`${tmpdir()}/gantry-no-rocksdb-`);
  t.after(() => rmSync(root, { recursive: true }));
  const conf = `${root}/broker.conf`;
  const store = `${root}/store`;
  const sizes = Object.entries(golden === undefined ? {} : goldenManifest(golden).brokerConf)
    .filter(([key]) => /^(mappedFileSize|maxHash|maxIndex)/.test(key))
    .map((pair) => pair.join('='));
  writeFileSync(conf, [...lines, ...sizes, 'brokerIP1=127.0.0.1'].join('\n'));
  if (golden !== undefined) unpack(nodeFileSystem, store, goldenFiles(golden));
  const args = [PROGRAM, 'broker', '-c', conf, '--store', store, '--host', '127.0.0.1', '--port', '0'];
  const env = { HOME: root, GANTRY_ROCKSDB_LIBRARY: `${root}/none.so` };
  const child = spawn(process.execPath, args, { env, timeout: 60_000 });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  child.stdout.once('data', () => child.kill());
  const [code] = await once(child, 'close');
  return { code, output, hasStore: existsSync(store) };
}

for (const setting of ['storeType=defaultRocksDB', 'rocksdbCQDoubleWriteEnable=true']) {
  test(`${setting} says what to install, and creates nothing`, async (t) => {
    const { code, output, hasStore } = await start(t, [setting]);
    assert.match(output, new RegExp(`${setting} \\(.*line 1\\) needs .*install`));
    assert.deepEqual([code, hasStore], [1, false]);
  });
}

test('a store that Java wrote with its defaults starts without a word about RocksDB', async (t) => {
  const { code, output } = await start(t, [], '550-plain-clean');
  assert.equal(code, 0, output);
  assert.doesNotMatch(output.replaceAll('gantry-no-rocksdb-', ''), /rocksdb/i);
});

test('timed messages in RocksDB are not left behind', async (t) => {
  const { code, output } = await start(t, [], '550-rocksmessage');
  assert.match(output, /rocksdbstore needs .*install/);
  assert.equal(code, 1);
});

test('the settings of the engines that are imported need no library on a store without their databases', async (t) => {
  const settings = ['indexRocksDBEnable', 'timerRocksDBEnable', 'transRocksDBEnable', 'popConsumerKVServiceEnable'];
  const lines = settings.map((key) => `${key}=true`);
  const { code, output } = await start(t, lines, '550-plain-clean');
  assert.equal(code, 0, output);
});

test('configManagerVersion=v2 needs no library on a store without its database', async (t) => {
  const { code, output } = await start(t, ['configManagerVersion=v2'], '550-plain-clean');
  assert.equal(code, 0, output);
});

test('tables in RocksDB are not replaced by empty files', async (t) => {
  const { code, output } = await start(t, [], '550-rdbv2-popkv');
  assert.match(output, /config\/rdb needs .*install/);
  assert.equal(code, 1);
});
