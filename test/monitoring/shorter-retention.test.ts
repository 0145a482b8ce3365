// A command that shortens a retention says what would go.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { startBroker } from '../../src/testing/index.ts';
import { PROGRAM } from './gantry.ts';

async function withBroker(t: TestContext, gantryBucket: string) {
  const broker = await startBroker({ config: { gantryBucket }, topics: ['orders'] });
  t.after(() => broker.stop());
  const options = { env: { NAMESRV_ADDR: broker.namesrvAddress } };
  return async (words: string): Promise<string> =>
    (await promisify(execFile)(process.execPath, [PROGRAM, ...words.split(' ')], options)).stderr;
}

test('with a bucket, a shorter time names its grace period, and a longer one names only unread messages', async (t) => {
  const warningOf = await withBroker(t, 'file:///bucket');
  assert.match(
    await warningOf('topics set orders --keep 30d'),
    /^[^\n]*expire after 30 d, also if they are unread\.\n$/,
  );
  assert.equal(await warningOf('topics set orders --keep 30d'), '');
  assert.match(
    await warningOf('topics set orders --keep 5s'),
    /orders is kept for 5 s instead of 30 d, which takes away 0 messages from before .* within 24 h/,
  );
  assert.match(await warningOf('config set gantryBucketReservedHours 1'), /takes away the messages .* within 24 h/);
});

test('a shorter fileReservedTime says what goes, and only a terminal is asked', async (t) => {
  const broker = await startBroker();
  t.after(() => broker.stop());
  const asTerminal = ['--import', 'data:text/javascript,process.stdin.isTTY=process.stderr.isTTY=true'];
  const set = async (hours: number, answer?: string): Promise<string> => {
    const words = [
      ...(answer === undefined ? [] : asTerminal),
      PROGRAM,
      'config',
      'set',
      'fileReservedTime',
      `${hours}`,
    ];
    const run = promisify(execFile)(process.execPath, words, { env: { NAMESRV_ADDR: broker.namesrvAddress } });
    run.child.stdin!.end(answer);
    const { stderr, code = 0 } = await run.catch((error) => error);
    assert.match(stderr, /takes away the messages from before .* for good/);
    return `${code} ${stderr.includes('[y/N]')} ${broker.broker.internals.store.config.fileReservedTime}`;
  };
  assert.deepEqual([await set(3, '\n'), await set(2, 'y\n'), await set(1)], ['1 true 72', '0 true 2', '0 false 1']);
});

test('a script writes its first fileReservedTime only with --yes, and learns of the setting that spares unread messages', async (t) => {
  const warningOf = await withBroker(t, '');
  const stderr = /also deletes unread messages.*set gantryKeepConsumedHours instead.*add --yes/s;
  await assert.rejects(warningOf('config set fileReservedTime 168'), { code: 1, stderr });
  assert.equal(await warningOf('config set gantryKeepConsumedHours 168'), '');
  assert.match(await warningOf('config set gantryKeepConsumedHours 100'), /takes away the consumed messages/);
  assert.match(await warningOf('config set fileReservedTime 200 --yes'), /also deletes unread messages/);
  assert.equal(await warningOf('config set fileReservedTime 300'), '');
  const isCutShort = /is saved, but .* deletes messages after 300 h; run "gantry config unset fileReservedTime"/;
  await assert.rejects(warningOf('config set gantryKeepConsumedHours 400'), { code: 1, stderr: isCutShort });
  assert.equal(await warningOf('config unset fileReservedTime'), '');
});

test('without a bucket, a topic may be kept longer, and a shorter time promises no grace period', async (t) => {
  const warningOf = await withBroker(t, '');
  assert.match(await warningOf('topics set orders --keep 90d'), /expire after 90 d, also if they are unread/);
  assert.match(await warningOf('topics set orders --keep 1d'), /Those older than 3 d go for good/);
});

const HOLDER = { kind: 'group', topic: 'orders', group: 'billing', count: 7, position: 0 } as const;

/** Starts a broker that holds messages of 100 hours, and returns a function that answers a question with no. */
async function withHolder(t: TestContext, gantryBucket: string) {
  const broker = await startBroker({ config: { gantryBucket } });
  t.after(() => broker.stop());
  const { heldLog, store } = broker.broker.internals;
  const holders = [{ ...HOLDER, sinceMs: Date.now() - 100 * 3_600_000 }];
  Object.defineProperty(heldLog, 'reported', { get: () => holders, set() {} });
  const asTerminal = ['--import', 'data:text/javascript,process.stdin.isTTY=process.stderr.isTTY=true'];
  const declined = async (key: string, value: string): Promise<string> => {
    const words = [...asTerminal, PROGRAM, 'config', 'set', key, value];
    const run = promisify(execFile)(process.execPath, words, { env: { NAMESRV_ADDR: broker.namesrvAddress } });
    run.child.stdin!.end('\n');
    return (await run.catch((error) => error)).stderr;
  };
  return { declined, disk: broker.disk, holders, store };
}

const ASKED = /unread messages .*7 messages of orders \(group billing\).*\[y\/N\].*nothing is changed/s;

test('writing fileReservedTime for the first time asks, and names the unread messages that would go', async (t) => {
  const { declined, store } = await withHolder(t, '');
  assert.match(await declined('fileReservedTime', '72'), ASKED);
  assert.match(await declined('fileReservedTime', '96'), ASKED);
  assert.match(await declined('fileReservedTime', '120'), /unread messages after 120 h\.\n.*\[y\/N\].*nothing is/s);
  assert.equal(store.isGiven('fileReservedTime'), false);
  assert.equal(await declined('cleanFileForciblyEnable', 'true'), '');
});

test('with a bucket, only the time of the bucket takes unread messages away', async (t) => {
  const { declined, holders } = await withHolder(t, 'file:///bucket');
  holders[0]!.sinceMs -= 100 * 3_600_000;
  assert.equal(await declined('fileReservedTime', '72'), '');
  assert.match(await declined('gantryBucketReservedHours', '168'), ASKED);
});

test('writing cleanFileForciblyEnable=true asks if the disk is short', async (t) => {
  const { declined, disk } = await withHolder(t, '');
  Object.assign(disk!, { reportedBytes: 10e9, reportedUsedFraction: 0.88 });
  assert.match(await declined('cleanFileForciblyEnable', 'true'), ASKED);
  assert.equal(await declined('cleanFileForciblyEnable', 'false'), '');
});
