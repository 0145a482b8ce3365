// `gantry backup check` and sealed users, as the real program, with a broker of this process and a directory as its bucket.

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Broker } from '../../src/broker/index.ts';
import { readTable } from '../../src/bucket/index.ts';
import { runCommand } from '../../src/cli/commands.test.support.ts';

const PASSWORD = 'password-of-the-admin';

async function gantry(exitCode: number, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(words);
  assert.equal(code, exitCode, stdout + stderr);
  return stdout + stderr;
}

test('passwords are sealed before their upload, and only their key restores them', async (t) => {
  const base = mkdtempSync(join(tmpdir(), 'gantry-sealed-'));
  const write = (name: string, text: string): string => {
    writeFileSync(join(base, name), text);
    return join(base, name);
  };
  const url = pathToFileURL(join(base, 'bucket')).href;
  const key = 'k'.repeat(44);
  const other = 'o'.repeat(44);
  mkdirSync(join(base, 'store/config/users'), { recursive: true });
  const start = (keyFile: string): Promise<Broker> =>
    Broker.start({
      config: { listenPort: 0, gantryBucket: url, gantryBucketSecretsKeyFile: keyFile, timerWheelEnable: false },
      storeConfig: {
        storePathRootDir: join(base, 'store'),
        mappedFileSizeCommitLog: 65_536,
        maxHashSlotNum: 100,
        maxIndexNum: 400,
      },
      host: '127.0.0.1',
    });
  await assert.rejects(start(write('short', 'hush')), { code: 'CONFIG_VALUE', message: /^(?!.*hush).*32 characters/ });
  const broker = await start(write('key', `${key}\n`));
  t.after(async () => {
    await broker.stop();
    rmSync(base, { recursive: true, force: true });
  });
  write('store/config/users/000001.log', PASSWORD);
  const { bucket, uploader } = broker.internals.backup!;
  await uploader.uploadNow();
  const { manifest } = uploader;
  for (const table of manifest!.tables) assert.ok(!Buffer.from(await readTable(bucket, table)).includes(PASSWORD));
  await uploader.uploadNow();
  assert.equal(uploader.manifest, manifest, 'an unchanged table is not uploaded again');

  const conf = (name: string, keys: string): string =>
    write(`${name}.conf`, `gantryBucket=${url}\ngantryBucketSecretsKeyFile=${write(name, keys).replaceAll('\\', '/')}`);
  const { checks } = JSON.parse(
    await gantry(0, 'backup', 'check', '-c', conf('rotated', `${other}\r\n${key}`), '--json'),
  );
  assert.deepEqual(checks.at(-1), { name: 'secrets key', result: 'passed', text: 'it opens the users in the backup' });
  assert.deepEqual(readdirSync(join(base, 'bucket/probes')), []);
  assert.match(
    await gantry(1, 'backup', 'check', '-c', conf('other', other)),
    /passed +paging.*failed +secrets key .*another key/s,
  );

  const restore = (code: number, name: string, ...words: string[]) =>
    gantry(code, 'restore', '--from', url, join(base, name), '--rehearse', ...words);
  assert.match(await gantry(2, 'restore', '--from', url, join(base, 'a')), /either --take-over.* or --rehearse/);
  assert.match(await restore(1, 'a'), /sealed, and no key is given.*--without-users/);
  await restore(0, 'a', '--secrets-key', join(base, 'key'));
  assert.equal(readFileSync(join(base, 'a/config/users/000001.log'), 'utf8'), PASSWORD);
  assert.match(await restore(0, 'b', '--without-users'), /the users are left out/);
  assert.ok(!existsSync(join(base, 'b/config/users')));
});
