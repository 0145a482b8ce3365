// Each server takes the options of RocketMQ's start script for it.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { base, Run, succeed } from '../cli/run.test.support.ts';

const NAMES = '127.0.0.1:1';
writeFileSync(`${base}/proxy.json`, JSON.stringify({ namesrvAddr: NAMES, grpcServerPort: 0, remotingListenPort: 0 }));
writeFileSync(`${base}/broker.conf`, 'brokerName=local\nlistenPort=0\nhaListenPort=0\nbindAddress=127.0.0.1\n');

/** Returns what a server prints when it is ready, and stops it. */
async function banner(line: string): Promise<string> {
  const run = new Run([...line.split(' '), '--host', '127.0.0.1']);
  await run.until(/Ctrl-C stops it/);
  assert.equal(await run.stop(), 0);
  return run.stdout;
}

test('proxy -pc serves with that file, and runs no broker', async () => {
  const text = await banner('proxy -pc proxy.json -pm cluster');
  assert.match(text, /gRPC +RocketMQ 5 clients connect to 127\.0\.0\.1:(?!8081)/);
  assert.doesNotMatch(text, /^ +broker/m);
});

for (const line of [
  'proxy -pm local -pc=proxy.json -bc broker.conf',
  'broker -c broker.conf --enable-proxy -pc proxy.json',
]) {
  test(`${line} runs a broker with a proxy`, async () => {
    assert.match(await banner(line), /gRPC .*broker +local in .*registers +with 127\.0\.0\.1:1\n/s);
  });
}

test('the options of the other scripts are understood', async () => {
  assert.match(await succeed(['broker', '-pc', 'broker.conf']), /^brokerName=local$/m);
  assert.match(await succeed(['namesrv', '-n', NAMES, '-p']), /^listenPort=9876$/m);
  assert.match(await succeed(['controller', '-n', NAMES, '-p']), /^controllerType=/m);
  assert.match(await succeed(['container', '-b', 'a.conf:b.conf', '-p']), /^brokerConfigPaths=a\.conf:b\.conf$/m);
  await succeed(['container', '-m']);
  const wrong = new Run(['proxy', '-pm', 'both']);
  assert.equal(await wrong.end(), 1);
  assert.match(wrong.stderr, /-pm both is not allowed/);
});
