// `gantry backup`, as the real program, with a broker of this process and a directory as its bucket.

import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Broker } from '../../src/broker/index.ts';
import { runCommand } from '../../src/cli/commands.test.support.ts';
import { PutResult } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';

async function backup(exitCode: number, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(['backup', ...words]);
  assert.equal(code, exitCode, stdout + stderr);
  return stdout + stderr;
}

test('status asks the broker or the bucket, and verify names a piece that is cut', async (t) => {
  const base = mkdtempSync(join(tmpdir(), 'gantry-backup-'));
  const url = pathToFileURL(join(base, 'bucket')).href;
  const broker = await Broker.start({
    config: { listenPort: 0, gantryBucket: url, timerWheelEnable: false },
    storeConfig: {
      storePathRootDir: join(base, 'store'),
      mappedFileSizeCommitLog: 65_536,
      maxHashSlotNum: 100,
      maxIndexNum: 400,
    },
    host: '127.0.0.1',
  });
  t.after(async () => {
    await broker.stop();
    rmSync(base, { recursive: true, force: true });
  });
  const { backup: running, store } = broker.internals;
  store.put(putRequest('T', 'body'), new PutResult());
  await store.whenDispatched(store.watermarks.wrote);
  await running!.uploader.uploadNow();

  assert.match(await backup(0, 'status', '-b', broker.address), /broker-a +file:\S+ +uploading /);
  assert.equal(JSON.parse(await backup(0, 'status', '--from', url, '--json')).end, store.watermarks.wrote);
  assert.match(await backup(0, 'verify', '--from', url), /All is intact: 1 piece/);
  const folder = join(base, 'bucket/log', '0'.repeat(20));
  truncateSync(join(folder, readdirSync(folder).find((name) => name.startsWith('0'))!), 10);
  assert.match(
    await backup(1, 'verify', '--quick', '--from', url),
    /corrupt: log\/\S+ in \S+ is truncated.*\(the log from 0 to/,
  );
});
