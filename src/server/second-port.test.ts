import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { until } from '../common/until.test.support.ts';

const program = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));

test('gantry start goes on where the second port of the proxy is taken', async (t) => {
  const base = mkdtempSync(`${tmpdir()}/gantry-port-`);
  t.after(() => rmSync(base, { recursive: true, force: true }));
  const other = createServer().listen(0, '127.0.0.1');
  t.after(() => other.close());
  await once(other, 'listening');
  const { port } = other.address() as AddressInfo;
  writeFileSync(`${base}/rmq-proxy.json`, JSON.stringify({ remotingListenPort: port }));
  const free = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0'];
  const args = ['start', '--json', '--store', `${base}/store`, '--proxy-config', `${base}/rmq-proxy.json`, ...free];
  const child = spawn(process.execPath, [program, ...args], { env: { PATH: process.env['PATH'], HOME: base } });
  let log = '';
  child.stderr.on('data', (data) => (log += data));
  const [ready] = await once(child.stdout, 'data');
  assert.match(JSON.parse(String(ready)).grpcAddr, /^127\.0\.0\.1:\d+$/);
  await until(() => log.includes('is in use'));
  child.kill();
  const [code] = await once(child, 'close');
  // On Windows, a signal ends a process at once, without an exit code.
  assert.equal(code, process.platform === 'win32' ? null : 0);
  assert.match(log, new RegExp(`port ${port} on \\S+ \\(remotingListenPort\\) is in use: clients can use port \\d+`));
});
