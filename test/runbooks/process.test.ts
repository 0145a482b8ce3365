// The runbooks for a broker's process, with real ones.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { connect } from 'node:net';
import { base, type Run } from '../../src/cli/run.test.support.ts';
import { until } from '../../src/common/until.test.support.ts';
import { splitAddress } from '../../src/remoting/index.ts';
import { ANY, follow, type Runbook } from './runbook.ts';

/** SIGUSR2 blocks the event loop of this server until `release` is called. `gantry profile` finds no other server. */
async function startBlockable(book: Runbook, name: string): Promise<{ server: Run; release(): void }> {
  const folder = fs.mkdtempSync(`${base}/t`);
  const spin = `function spinInTest() { while (!fs.existsSync('${folder}/go')) Atomics.wait(cell, 0, 0, 5); }`;
  const cell = 'const cell = new Int32Array(new SharedArrayBuffer(4));';
  fs.writeFileSync(`${folder}/spin.cjs`, `const fs = require('fs'); ${cell} process.on('SIGUSR2', ${spin});`);
  Object.assign(book.environment, { TMPDIR: folder, NODE_OPTIONS: `--require ${folder}/spin.cjs` });
  book.configure(name);
  const server = await book.start();
  await until(() => fs.existsSync(`${folder}/gantry-${server.child.pid}.sock`), { everyMs: 20 });
  return { server, release: () => fs.writeFileSync(`${folder}/go`, '') };
}

follow('Stalls', 'an event loop that is blocked for a while', async (book) => {
  const { release, server } = await startBlockable(book, 'stalls');
  server.child.kill('SIGUSR2');
  await server.until(new RegExp(`${book.says('The event loop has been blocked')}[\\s\\S]*spinInTest`));
  assert.match(await book.run('gantry profile', { more: '--duration 1s' }), /spinInTest/);
  release();
  await server.until(new RegExp(book.says('The event loop was blocked')));
  await book.resolved();
  assert.equal(await server.stop(), 0);
});

follow('Hung broker', 'a process that answers nothing', async (book) => {
  const { server } = await startBlockable(book, 'hung');
  await book.gantry('produce orders before');
  server.child.kill('SIGUSR2');
  await server.until(new RegExp(`${book.says('The event loop has been blocked')}[\\s\\S]*spinInTest`));
  await book.gantry('status --timeout 1s', 1);
  assert.match(
    await book.run('gantry profile', { more: '--duration 1s' }),
    /stack:[\s\S]*spinInTest[\s\S]*\.cpuprofile/,
  );
  await server.stop('SIGKILL');

  book.goTo('Find the runbook');
  assert.match(await book.run('gantry doctor DIRECTORY', { exitCode: ANY }), /Runbook for not-stopped/);
  await book.run('gantry store verify', { more: 'DIRECTORY' });
  const next = await book.start();
  assert.match(await book.run('gantry doctor', { exitCode: ANY }), /Gantry \d/);
  await book.resolved();

  book.goTo('Report a bug');
  fs.writeFileSync(`${base}/broker.log`, server.stderr);
  await book.run('gantry doctor --report report.json -c broker.conf --log broker.log', { exitCode: ANY });
  const report = JSON.parse(fs.readFileSync(`${base}/report.json`, 'utf8'));
  assert.match(report.log.join('\n'), /spinInTest/);
  assert.equal(report.configFile.maxHashSlotNum, '100');
  assert.match(await book.gantry('consume orders --group g --from-start --count 1'), /before/);
  assert.equal(await next.stop(), 0);
});

follow('Out of file descriptors', 'a client that leaks connections', async (book) => {
  const withLimit = (limit: number): string[] => ['sh', '-c', `ulimit -n ${limit} && exec "$@"`, 'sh'];
  const leak = async () => {
    const { host, port } = splitAddress(`${book.names['MASTER:PORT']}`);
    const sockets = Array.from({ length: 200 }, () => connect(port, host).on('error', () => {}));
    await Promise.all(sockets.map((socket) => once(socket, 'connect')));
    return () => sockets.map((socket) => socket.destroy());
  };
  book.configure('descriptors');
  const server = await book.start('', withLimit(200));
  const close = await leak();
  await server.until(/could not be accepted/);
  await book.gantry('produce orders refused', 1);
  close();
  await book.sees('connections-refused');
  assert.equal(await server.stop(), 0);

  const next = await book.start('', withLimit(1000));
  const closeAgain = await leak();
  await book.gantry('produce orders taken');
  await book.resolved('connections-refused');
  closeAgain();
  assert.equal(await next.stop(), 0);
});

follow('Broker does not start', 'a lock, a port and a file size', async (book) => {
  const lastLine = async (more = ''): Promise<string> => {
    const refused = book.launch(more);
    assert.equal(await refused.end(), 1);
    return refused.stderr.trimEnd().split('\n').at(-1)!;
  };
  book.configure('other');
  const other = await book.start();
  await book.gantry('produce orders kept');
  const { port } = splitAddress(`${book.names['MASTER:PORT']}`);
  delete book.environment['NAMESRV_ADDR'];
  assert.match(await lastLine(), new RegExp(`process ${other.child.pid}`));
  book.configure('second');
  assert.match(await lastLine(`--port ${port}`), new RegExp(`${port}.* in use`));
  assert.equal(await other.stop(), 0);

  book.configure('other', 'mappedFileSizeCommitLog=2097152');
  assert.match(await lastLine(), /mappedFileSizeCommitLog/);
  assert.match((await book.sees('start-refused', 'other -c other.conf')).text, /mappedFileSizeCommitLog/);
  book.configure('other');
  await book.resolved('start-refused', 'other -c other.conf');
  assert.equal(await (await book.start()).stop(), 0);
});

follow('Unprotected access', 'a store that all users can read', async (book) => {
  fs.chmodSync(base, 0o755);
  book.configure('readable');
  const server = await book.start();
  await book.gantry('produce orders private');
  fs.chmodSync(`${base}/readable`, 0o755);
  fs.chmodSync(`${base}/readable/commitlog`, 0o755);
  const { advice } = await book.sees('store-readable-by-others');
  execSync(/chmod o= \S+[^.\s]/.exec(advice)![0]);
  await book.resolved('store-readable-by-others');
  assert.equal(await server.stop(), 0);
});

follow('Sends refused', 'a user without the permission', async (book) => {
  const admin = { ROCKETMQ_ACCESS_KEY: 'admin', ROCKETMQ_SECRET_KEY: 'first-secret' };
  book.configure(
    'secured',
    `authenticationEnabled=true
authorizationEnabled=true
initAuthenticationUser={"username":"admin","password":"first-secret"}
innerClientAuthenticationCredentials={"accessKey":"cluster","secretKey":"other-secret"}`,
  );
  const server = await book.start();
  Object.assign(book.environment, admin);
  await book.gantry('topics create orders');
  book.environment['GANTRY_PASSWORD'] = 'third-secret';
  await book.gantry('users create shop');
  Object.assign(book.names, { USER: 'shop', 'Topic:TOPIC': 'Topic:orders' });
  const sendAsShop = async (exitCode: number): Promise<string> => {
    Object.assign(book.environment, { ROCKETMQ_ACCESS_KEY: 'shop', ROCKETMQ_SECRET_KEY: 'third-secret' });
    return await book.gantry('produce orders hello', exitCode).finally(() => Object.assign(book.environment, admin));
  };
  assert.match(await sendAsShop(1), /NO_PERMISSION|no permission/);
  assert.match(await book.run('gantry acl explain USER Topic:TOPIC'), /Pub +Topic:orders +refused/);
  await book.gantry('acl set shop Topic:orders --allow Pub');
  await sendAsShop(0);
  assert.equal(await server.stop(), 0);
});
