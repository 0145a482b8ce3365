// Does without an image builder what the Dockerfile says: only the files that it copies, its command and its health check.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { parse } from 'yaml';
import { base, Run, startServer } from '../../src/cli/run.test.support.ts';
import { AdminClient } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { withRunbook } from '../../src/common/runbooks.ts';
import { until } from '../../src/common/until.test.support.ts';
import { defaultFolder, warningsOfUnusedMount, warningsOfUnusedStore } from '../../src/server/data-folder.ts';
import { Gantry } from '../monitoring/gantry.ts';

const root = join(import.meta.dirname, '../../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const image = read('Dockerfile')
  .replaceAll('\\\n', '')
  .split(/^FROM .*$/m)
  .at(-1)!;
const instruction = (name: string): string => new RegExp(`^${name} (.*)$`, 'm').exec(image)![1]!;
const wordsOf = (name: string): string[] => JSON.parse(/\[.*\]/.exec(instruction(name))![0]);

function copyImageFiles(folder: string): void {
  for (const [, path] of image.matchAll(/^COPY --from=build \/gantry\/(\S+)/gm)) {
    if (path !== 'node_modules') cpSync(join(root, path!), join(folder, path!), { recursive: true });
  }
  // As after npm prune --omit=dev.
  for (const name of Object.keys(JSON.parse(read('package.json')).dependencies)) {
    const link = join(folder, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), link);
  }
}

test('the image starts from its own files, and advertises the address and port of its environment', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-image-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  copyImageFiles(folder);
  assert.match(readFileSync(join(folder, withRunbook({ id: 'any' }).runbook), 'utf8'), /^# /);
  const here: Record<string, string> = { '0.0.0.0': '127.0.0.1', [instruction('VOLUME')]: join(folder, 'data') };
  const command = [...wordsOf('ENTRYPOINT').slice(1), ...wordsOf('CMD').map((word) => here[word] ?? word)];
  const freePorts = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((name) => [name, '0']);
  const env = { GANTRY_ADVERTISE: '127.0.0.1:20911', GANTRY_HEALTH_SOCKET: `test-${process.pid}` };
  const health = () => spawnSync(process.execPath, wordsOf('HEALTHCHECK').slice(1), { cwd: folder, env }).status;
  const child = spawn(process.execPath, [...command, ...freePorts, '--json'], {
    cwd: folder,
    env,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  t.after(() => child.kill('SIGKILL'));
  const { value: ready } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  assert.ok(ready, 'it starts');
  const admin = new AdminClient({ namesrvAddr: JSON.parse(ready).namesrvAddr, logger: silentLogger });
  t.after(() => admin.close());
  await admin.start();
  assert.match(inspect(await admin.clusterInfo(), { depth: null }), /'127\.0\.0\.1:20911'/);
  if (process.platform === 'linux') assert.equal(health(), 0);
  child.kill('SIGTERM');
  assert.deepEqual(await once(child, 'exit'), [0, null]);
  assert.equal(health(), 1);
});

test('with a file that names no store, the image stores in its volume, unless the old place is in use', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-image-'));
  t.after(() => rmSync(folder, { recursive: true }));
  assert.equal(defaultFolder(join(folder, 'store')), join(folder, 'store'));
  process.env['GANTRY_DATA_DIR'] = /GANTRY_DATA_DIR=(\S+)/.exec(instruction('ENV'))![1];
  t.after(() => delete process.env['GANTRY_DATA_DIR']);
  assert.equal(defaultFolder(join(folder, 'store')), join(instruction('VOLUME')));
  mkdirSync(join(folder, 'store/commitlog'), { recursive: true });
  assert.equal(defaultFolder(join(folder, 'store')), join(folder, 'store'));
});

test('the image names a mounted store that it does not use', (t) => {
  assert.deepEqual(warningsOfUnusedStore('/data', [base]), []);
  process.env['GANTRY_DATA_DIR'] = '/data';
  t.after(() => delete process.env['GANTRY_DATA_DIR']);
  assert.match(warningsOfUnusedStore('/data', [base]).join(), /is mounted, but this broker's store is \/data/);
  assert.deepEqual(warningsOfUnusedStore(base, [base, `${base}-missing`]), []);
});

test("the image for RocketMQ's files names a store that is mounted in another user's home", () => {
  const mounts = (place: string): string =>
    `1 0 0:1 / / rw - overlay overlay rw\n2 1 8:1 /v ${place} rw - ext4 /dev/a rw\n`;
  assert.match(
    warningsOfUnusedMount('/root/store', mounts('/home/rocketmq/store')).join(),
    /^\/home\/rocketmq\/store is mounted, but this broker's store is \/root\/store: mount the volume at \/root\/store/,
  );
  assert.match(
    warningsOfUnusedMount('/home/rocketmq/store', mounts('/root/store')).join(),
    /^\/root\/store is mounted/,
  );
  assert.deepEqual(warningsOfUnusedMount('/root/store', mounts('/root/store')), []);
  assert.deepEqual(warningsOfUnusedMount('/home/rocketmq/store/a', mounts('/home/rocketmq/store')), []);
});

test('the image runs without privileges, and compose.yaml has its ports on the loopback and its volume', () => {
  const { ports, volumes } = parse(read('compose.yaml')).services.gantry;
  assert.equal(instruction('USER'), 'node');
  assert.deepEqual(
    ports,
    instruction('EXPOSE')
      .split(' ')
      .map((port) => `\${GANTRY_PUBLISH:-127.0.0.1}:${port}:${port}`),
  );
  assert.deepEqual(volumes, [`data:${instruction('VOLUME')}`]);
});

test('without a file, the volume keeps a changed setting until a start gives another value', async () => {
  const restarted = async (words: string[], ...options: string[]): Promise<string> => {
    const { namesrv, run } = await startServer(
      `${base}/volume`,
      '--proxy-port',
      '0',
      '--dashboard-port',
      '0',
      ...options,
    );
    const gantry = new Gantry(namesrv);
    let text = '';
    for (const one of words) text += (await gantry.run(`config ${one}`)) + gantry.stderr;
    await run.stop();
    return text;
  };
  const set = await restarted(['set fileReservedTime 168 --yes', 'set diskMaxUsedSpaceRatio 80']);
  assert.deepEqual(set.match(/(?<=only until the broker stops.*: )\w+/g), ['diskMaxUsedSpaceRatio']);
  const get = ['get fileReservedTime'];
  for (let start = 0; start < 2; start++) assert.match(await restarted(get), /\b168\b/);
  writeFileSync(`${base}/other.conf`, 'fileReservedTime=96\n');
  assert.match(await restarted(get, '-c', `${base}/other.conf`), /\b96\b/);
  assert.match(await restarted(get), /\b72\b/);
});

/** Starts a server as in a container whose file is generated. `exec` runs a command there, and returns all its output. */
async function startContainer(name: string, settings: string) {
  const env = { GANTRY_CONFIG_TEMPORARY: 'true', GANTRY_HEALTH_SOCKET: `${name}-${process.pid}` };
  writeFileSync(`${base}/${name}.conf`, settings);
  const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((option) => [option, '0']);
  const run = new Run(['start', '-c', `${name}.conf`, '--store', name, '--host', '127.0.0.1', ...ports], env);
  const [, namesrv] = await run.until(/name server +(\S+:\d+).*Ctrl-C stops it/s);
  const exec = async (words: string): Promise<string> => {
    const command = new Run([...words.split(' '), '-n', namesrv!], env);
    await command.end();
    return command.stdout + command.stderr;
  };
  return { run, exec, namesrv: namesrv! };
}

test('a change outlasts a file that is generated anew, until the value in that file changes', async () => {
  const first = await startContainer('generated', 'fileReservedTime=48\nmaxMessageSize=8388608\n');
  await first.run.until(/maxMessageSize=8388608 has no effect for gRPC/);
  assert.match(await first.exec('config set timerMaxDelaySec 604800'), /no effect for gRPC/);
  assert.match(await first.exec('config set reviveQueueNum 2'), /only until a new container.*: reviveQueueNum/);
  assert.match(await first.exec('config set --namesrv orderMessageEnable true'), /only until the server stops/);
  for (const hours of [100, 168]) {
    assert.doesNotMatch(await first.exec(`config set fileReservedTime ${hours}`), /only until|no effect/);
  }
  await first.run.stop('SIGKILL');
  const inForce = [];
  const sameFile = readFileSync(`${base}/generated.conf`, 'utf8');
  for (const settings of [sameFile, ...[48, 96, 48].map((hours) => `fileReservedTime=${hours}`)]) {
    const { run, exec } = await startContainer('generated', settings);
    inForce.push((await exec('config get fileReservedTime')).trim().split(' ').at(-1));
    await run.stop();
  }
  assert.deepEqual(inForce, ['168', '168', '96', '48']);
});

const LINUX = { skip: process.platform !== 'linux' };

test('a running broker is told its mapped port, and commands in its container still reach it', LINUX, async (t) => {
  const deadEnd = createServer((socket) => socket.destroy());
  await once(deadEnd.listen(0, '127.0.0.1'), 'listening');
  t.after(() => deadEnd.close());
  const { port } = deadEnd.address() as AddressInfo;
  const { exec, namesrv, run } = await startContainer('mapped', '');
  const admin = new AdminClient({ namesrvAddr: namesrv, logger: silentLogger });
  t.after(() => admin.close());
  await admin.start();
  const isRouted = async () => inspect(await admin.clusterInfo(), { depth: null }).includes(`'127.0.0.1:${port}'`);
  assert.match(await exec(`config set listenPort ${port} --next-start`), /saved for the next start/);
  assert.match(await exec('config set brokerIP1 0.0.0.0'), /not in force/);
  assert.doesNotMatch(await exec('doctor'), /inside this container/);
  assert.equal(await isRouted(), false);

  assert.match(await exec('config set brokerIP1 localhost'), /brokerIP1 is changed/);
  assert.match(await exec(`config set listenPort ${port}`), /advertised at once/);
  await until(isRouted, { everyMs: 20 });
  await exec('produce orders hello --keys k1');
  assert.match(await exec('find orders k1'), /hello/);
  const diagnosis = await exec('doctor --json');
  assert.match(diagnosis, /unknown whether clients reach the broker/);
  assert.doesNotMatch(diagnosis, /no-report|member-missing|wrong-address|group-stopped|not-registered/);
  await run.stop();
});

test("the replicas of compose use the image's health check, and know that their files are temporary", () => {
  const { healthcheck, environment } = parse(read('compose.replicas.yaml'))['x-server'];
  assert.deepEqual([healthcheck, environment.GANTRY_CONFIG_TEMPORARY], [undefined, 'true']);
});

test('a generated file that newly names the default overrules the volume, and an unchanged one does not', async () => {
  const file = `${base}/generated.conf`;
  /** Returns the value and its origin at the start, and then changes the value. */
  const started = async (lines: string, change?: number): Promise<string> => {
    writeFileSync(file, lines);
    const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((name) => [name, '0']);
    const options = ['--host', '127.0.0.1', '--store', `${base}/generated`, '-c', file, ...ports];
    const run = new Run(['start', ...options], { GANTRY_CONFIG_TEMPORARY: 'true' });
    const [, namesrv] = await run.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/);
    const gantry = new Gantry(namesrv!);
    const { origin, value } = JSON.parse(await gantry.run('config explain fileReservedTime --json'));
    if (change !== undefined) await gantry.run(`config set fileReservedTime ${change} --yes`);
    await run.stop();
    return `${value} from ${origin}${(run.stdout + run.stderr).includes('which overrules 72') ? ', with a warning' : ''}`;
  };
  const line = 'fileReservedTime=72\n';
  assert.equal(await started('', 1), '72 from default');
  assert.equal(await started(line, 2), `72 from ${file} line 1`);
  assert.match(await started(line), /^2 from an earlier change.*with a warning$/);
  assert.equal(await started(''), '72 from default');
  assert.equal(await started(line), `72 from ${file} line 1`);
});
