// Real server processes whose event loop is blocked.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { test } from 'node:test';
import { base, Run } from '../../cli/run.test.support.ts';
import { until } from '../../common/until.test.support.ts';

const onLinux = { skip: process.platform !== 'linux' };
const PORTS = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0', '--no-dashboard'];

/** In its own TMPDIR, a server is the only one that `gantry profile` finds. SIGUSR2 blocks it until `release`. */
function place(name: string) {
  const folder = fs.mkdtempSync(`${base}/${name}`);
  const spin = `function spinInTest() { while (!fs.existsSync('${folder}/go')) for (let i = 0; i < 1e7; i++); }`;
  fs.writeFileSync(`${folder}/spin.cjs`, `const fs = require('fs'); process.on('SIGUSR2', ${spin});`);
  const env = { TMPDIR: folder, NODE_OPTIONS: `--require ${folder}/spin.cjs` };
  return { folder, env, release: () => fs.writeFileSync(`${folder}/go`, '') };
}

async function profile(folder: string, code: number, ...more: string[]): Promise<string> {
  const run = new Run(['profile', '--duration', '1s', '--out', folder, ...more], { TMPDIR: folder });
  assert.equal(await run.end(), code, run.stderr);
  return run.stdout || run.stderr;
}

test('a blocked server logs its stack and can be profiled, and a stopped one is named', onLinux, async () => {
  const { env, folder, release } = place('one');
  assert.match(await profile(folder, 1), /no server has a socket/);
  const server = new Run(['start', '--store', `${folder}/store`, ...PORTS, '--log-json'], env);
  await server.until(/"msg":"ready"/);
  const socket = `${folder}/gantry-${server.child.pid}.sock`;
  await until(() => fs.existsSync(socket) && (fs.statSync(socket).mode & 0o777) === 0o600);
  server.child.kill('SIGUSR2');
  const [line] = await server.until(/^.*The event loop has been blocked since .*spinInTest.*\n/m);
  assert.equal(JSON.parse(line).pid, server.child.pid);

  const [{ busiest, file, stack, stalledMs }] = JSON.parse(await profile(folder, 0, '--json'));
  assert.match(stack.join(), /spinInTest/);
  assert.match(busiest[0].name, /^spinInTest \(spin.cjs:1\)/);
  assert.ok(stalledMs > 0 && JSON.parse(fs.readFileSync(file, 'utf8')).samples.length > 0);
  release();
  await server.until(/The event loop was blocked for/);
  assert.match(await profile(folder, 0), /^process \d+, gantry start: .*\nstack:\n.*\nCPU time:\n/s);

  server.child.kill('SIGSTOP');
  assert.match(await profile(folder, 1, String(server.child.pid)), /it is stopped by a signal/);
  server.child.kill('SIGCONT');
  assert.equal(await server.stop(), 0);
  assert.doesNotMatch(server.stderr, /debugger/i);
  assert.equal(fs.existsSync(socket), false);
});

test('while all brokers hang, their supervisor is not ready, and logs their stacks', onLinux, async () => {
  const { env, folder, release } = place('two');
  fs.writeFileSync(`${folder}/conf`, 'metricsExporterType=PROM\nmetricsPromExporterPort=0\n');
  const words = [
    'start',
    '-c',
    `${folder}/conf`,
    '--host',
    '127.0.0.1',
    '--store',
    `${folder}/store`,
    '--brokers',
    '2',
  ];
  const server = new Run([...words, ...PORTS, '--json'], env);
  const [, url] = await server.until(/metrics are at (\S+)\/metrics/);
  const { members } = JSON.parse((await server.until(/^\{.*\n/))[0]) as { members: Array<{ pid: number }> };
  const health = async (): Promise<string> => {
    const [ready, alive, page] = await Promise.all(
      ['readyz', 'healthz', 'metrics'].map((path) => fetch(`${url}/${path}`)),
    );
    const up = (await page!.text()).match(/(?<=^gantry_member_up.* )\d$/gm);
    return `${ready!.status} ${alive!.status} ${up}`;
  };
  await until(async () => (await health()) === '200 200 1,1');
  // A process reports the delay of its event loop only after it has taken the first sample.
  const page = await until(async () => {
    const text = await (await fetch(`${url}/metrics`)).text();
    return text.split('\nnodejs_eventloop_lag_max_seconds{').length > 3 && text;
  });
  for (const name of ['process_cpu_seconds_total', 'process_open_fds', 'nodejs_eventloop_lag_max_seconds']) {
    assert.equal(page.split(`# TYPE ${name} `).length, 2);
    assert.equal(page.split(`\n${name}{`).length, 4, 'two members and the supervisor');
  }
  for (const { pid } of members) process.kill(pid, 'SIGUSR2');
  await until(async () => (await health()) === '503 503 0,0', { everyMs: 500 });
  await server.until(/WARN: \S+: The event loop has been blocked .*spinInTest/);
  release();
  await until(async () => (await health()) === '200 200 1,1', { everyMs: 500 });
  assert.equal(await server.stop(), 0);
});

const hasSystemd =
  process.platform === 'linux' &&
  ['python3', 'systemd-notify'].every((name) => spawnSync(name, ['--version']).status === 0);

test("systemd's watchdog is off during the start, and then fed by the event loop", { skip: !hasSystemd }, async (t) => {
  const { env, folder } = place('unit');
  // Node has no datagram sockets of the Unix domain.
  const listen = `import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); s.bind("${folder}/notify"); print(flush=True)
while True: print(s.recv(999).decode(), flush=True)`;
  const systemd = spawn('python3', ['-c', listen]);
  t.after(() => systemd.kill());
  let got = '';
  systemd.stdout.on('data', (text) => {
    got += text;
  });
  await once(systemd.stdout, 'data');
  const variables = { ...env, NOTIFY_SOCKET: `${folder}/notify`, WATCHDOG_USEC: '600000' };
  const server = new Run(['start', '--store', `${folder}/store`, ...PORTS], variables);
  await until(() => got.includes('WATCHDOG=1'));
  const said = got.split('\n').filter((line) => /^(WATCHDOG|READY)/.test(line));
  assert.deepEqual(said.slice(0, 4), ['WATCHDOG_USEC=31536000000000', 'READY=1', 'WATCHDOG_USEC=600000', 'WATCHDOG=1']);
  assert.equal(await server.stop(), 0);
});
