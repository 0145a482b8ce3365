// Who can read a store that a command has made.

import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { describe, test } from 'node:test';
import { base, Run, startServer, succeed } from '../cli/run.test.support.ts';
import { isOpenToOthers, nodeFileSystem } from '../io/index.ts';

const SMALL = 'mappedFileSizeCommitLog=1048576\nmaxMessageSize=65536\nmaxHashSlotNum=100\nmaxIndexNum=1000\n';
const NOTE = 'store-readable-by-others';
fs.chmodSync(base, 0o755);
process.umask(0o022);

const modeOf = (path: string): string => (fs.statSync(`${base}/${path}`).mode & 0o777).toString(8);

function start(name: string, settings = ''): ReturnType<typeof startServer> {
  fs.writeFileSync(`${base}/${name}.conf`, SMALL + settings, { mode: 0o600 });
  return startServer(`${base}/${name}`, '-c', `${name}.conf`, '--host', '127.0.0.1', '--no-dashboard');
}

/** The exit code of doctor also depends on the machine's disk. */
async function doctor(...words: string[]): Promise<string> {
  const run = new Run(['doctor', '--json', ...words]);
  await run.end();
  assert.match(run.stdout, /"findings"/);
  return run.stdout;
}

describe('a store', { skip: !isOpenToOthers(nodeFileSystem, base) }, () => {
  test('is private when it is new or restored, keeps its modes later, and doctor notes them', async () => {
    const bucket = `gantryBucket=file://${base}/bucket\n`;
    fs.mkdirSync(`${base}/bucket`);
    const first = await start('new', `${bucket}storePathCommitLog=${base}/log\n`);
    await succeed(['produce', 'orders', 'private', '-n', first.namesrv]);
    await succeed(['config', 'set', 'fileReservedTime', '100', '--yes', '-n', first.namesrv]);
    assert.deepEqual(['new', 'log', 'new.conf', 'new.conf.bak'].map(modeOf), ['750', '750', '600', '600']);
    assert.equal(await first.run.stop(), 0);

    fs.chmodSync(`${base}/log`, 0o755);
    assert.match(await doctor('new', '-c', 'new.conf'), new RegExp(`chmod o= ${base}/log\\.`));
    const second = await start('new', `${bucket}storePathCommitLog=${base}/log\n`);
    assert.equal(modeOf('log'), '755');
    assert.ok((await doctor('-n', second.namesrv)).includes(NOTE));
    fs.chmodSync(`${base}/log`, 0o750);
    assert.ok(!(await doctor('-n', second.namesrv)).includes(NOTE));
    assert.equal(await second.run.stop(), 0);

    fs.writeFileSync(`${base}/restored.conf`, `${SMALL}storePathCommitLog=${base}/restored-log\n`);
    await succeed(['restore', '--from', `file://${base}/bucket`, '-c', 'restored.conf', 'restored', '--take-over']);
    assert.deepEqual(['restored', 'restored-log'].map(modeOf), ['750', '750']);
  });

  test('in a directory that holds other files protects only its own folders', async () => {
    fs.mkdirSync(`${base}/shared/www`, { recursive: true });
    assert.equal(await (await start('shared')).run.stop(), 0);
    const modes = ['', 'www', 'commitlog', 'compaction', 'config', 'gantry'].map((name) => modeOf(`shared/${name}`));
    assert.deepEqual(modes, ['755', '755', '750', '750', '750', '750']);
  });

  test('is open if the setting says so', async () => {
    const { run, namesrv } = await start('open', 'gantryStoreReadableByOthers=true\n');
    assert.deepEqual(['open', 'open/commitlog'].map(modeOf), ['755', '755']);
    assert.ok(!(await doctor('-n', namesrv)).includes(NOTE));
    assert.equal(await run.stop(), 0);
  });
});
