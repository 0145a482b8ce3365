import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { AdminRequests, unsetSetting } from '../client/index.ts';
import { base, Run, startServer, succeed } from './run.test.support.ts';

test('config set exits with 0 only if the value is in force, or if saving it was asked for', async () => {
  const file = `${base}/broker.conf`;
  writeFileSync(file, 'flushDiskType=ASYNC_FLUSH\n');
  const { run, namesrv } = await startServer(`${base}/store`, '-c', file, '--host', '127.0.0.1');
  const set = (...words: string[]) => ['config', 'set', ...words, '-n', namesrv];

  assert.match(await succeed(set('fileReservedTime', '100', '--yes')), /fileReservedTime is changed/);
  const later = new Run(set('flushDiskType', 'SYNC_FLUSH'));
  assert.equal(await later.end(), 1);
  assert.match(later.stdout, /flushDiskType is saved for the next start, and the old value stays in force/);
  assert.match(later.stderr, /not in force on 127\.0\.0\.1:\d+; if that is enough, pass --next-start\n$/);
  assert.match(readFileSync(file, 'utf8'), /^flushDiskType=SYNC_FLUSH$/m);
  assert.match(await succeed(set('flushDiskType', 'SYNC_FLUSH', '--next-start')), /saved for the next start/);
  // The running value is in force, even though only a start reads the setting.
  assert.match(await succeed(set('flushDiskType', 'ASYNC_FLUSH')), /flushDiskType is changed/);

  const ignored = new Run(set('sendMessageThreadPoolNums', '7'));
  assert.equal(await ignored.end(), 1);
  assert.match(ignored.stdout, /is saved, but has no effect in Gantry/);
  assert.equal(await run.stop(), 0);
});

for (const hasFile of [true, false]) {
  test(`a default that is set counts as written, also after a restart ${hasFile ? 'with' : 'without'} a file`, async () => {
    const file = `${base}/written.conf`;
    writeFileSync(file, '');
    const start = () =>
      startServer(`${base}/written-${hasFile}`, ...(hasFile ? ['-c', file] : []), '--host', '127.0.0.1');
    const written = async (namesrv: string): Promise<string[]> => {
      const rows: Array<{ key: string; written: boolean }> = JSON.parse(
        await succeed(['config', 'get', '--json', '-n', namesrv]),
      );
      return rows.filter((row) => row.written).map(({ key }) => key);
    };
    const first = await start();
    const before = await written(first.namesrv);
    assert.match(await succeed(['config', 'get', 'fileReservedTime', '-n', first.namesrv]), / default +72\n/);
    await succeed(['config', 'set', 'fileReservedTime', '72', '--yes', '-n', first.namesrv]);
    assert.match(await succeed(['config', 'get', 'fileReservedTime', '-n', first.namesrv]), / written +72\n/);
    assert.equal(await first.run.stop(), 0);
    assert.doesNotMatch(first.run.stdout + first.run.stderr, /give up acknowledged/);

    const second = await start();
    assert.deepEqual(await written(second.namesrv), [...before, 'fileReservedTime'].sort());
    assert.equal(await second.run.stop(), 0);
    assert.match(
      second.run.stdout + second.run.stderr,
      /give up acknowledged messages: fileReservedTime=72 \([^)]*\); /,
    );
  });
}

test('config unset takes a setting back, at once or for the next start, and is an event', async () => {
  const file = `${base}/unset.conf`;
  writeFileSync(file, 'fileReservedTime=168\n# why\nflushDiskType=ASYNC_FLUSH\n');
  const { run, namesrv } = await startServer(`${base}/unset`, '-c', file, '--host', '127.0.0.1');
  const unset = (...words: string[]) => ['config', 'unset', ...words, '-n', namesrv];

  const live = new Run(unset('fileReservedTime'));
  assert.equal(await live.end(), 0, live.stderr);
  assert.match(live.stdout, /fileReservedTime is unset/);
  assert.match(live.stderr, /takes away the consumed messages from before/);
  assert.match(await succeed(['config', 'get', 'fileReservedTime', '-n', namesrv]), / default +72\n/);
  assert.match(await succeed(['events', '-n', namesrv]), /Settings are unset: fileReservedTime/);

  const later = new Run(unset('flushDiskType'));
  assert.equal(await later.end(), 1);
  assert.match(later.stderr, /if that is enough, pass --next-start\n$/);
  assert.match(await succeed(unset('flushDiskType', '--next-start')), /is unset for the next start/);
  assert.match(await succeed(['config', 'get', 'flushDiskType', '-n', namesrv]), / written +ASYNC_FLUSH\n/);
  assert.equal(readFileSync(file, 'utf8'), '# why\n');
  assert.equal(await run.stop(), 0);
  assert.match(run.stdout + run.stderr, /give up acknowledged messages: .*"gantry config unset KEY"/);
});

test('a broker that ignores an unset is not taken to have made it', async () => {
  const requests = new AdminRequests(async () => ({ code: 0, ext: {}, body: new Uint8Array() }) as never);
  await assert.rejects(unsetSetting(requests, '127.0.0.1:1', 'fileReservedTime'), /cannot unset/);
});
