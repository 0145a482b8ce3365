// Does without an image builder what the Dockerfile says: only the files that it copies, its command and its health check.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { parse } from 'yaml';
import { base, startServer } from '../src/cli/run.test.support.ts';
import { AdminClient } from '../src/client/index.ts';
import { silentLogger } from '../src/common/index.ts';
import { withRunbook } from '../src/common/runbooks.ts';
import { defaultFolder } from '../src/server/data-folder.ts';
import { Gantry } from './monitoring/gantry.ts';

const root = join(import.meta.dirname, '../..');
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
  const set = await restarted(['set fileReservedTime 168', 'set diskMaxUsedSpaceRatio 80']);
  assert.deepEqual(set.match(/(?<=only until the broker stops.*: )\w+/g), ['diskMaxUsedSpaceRatio']);
  const get = ['get fileReservedTime'];
  for (let start = 0; start < 2; start++) assert.match(await restarted(get), /\b168\b/);
  writeFileSync(`${base}/other.conf`, 'fileReservedTime=96\n');
  assert.match(await restarted(get, '-c', `${base}/other.conf`), /\b96\b/);
  assert.match(await restarted(get), /\b72\b/);
});
