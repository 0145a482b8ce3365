// The runbooks for a disk, a store and a bucket.

import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { BucketBrokers } from '../../src/broker/cluster/replication/backup/bucket-brokers.test.support.ts';
import { base, succeed } from '../../src/cli/run.test.support.ts';
import { until } from '../../src/common/until.test.support.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';
import { follow, type Runbook } from './runbook.ts';

function followDiskFull(command: string): void {
  follow('Disk full', `a disk that fills up with unread messages: ${command}`, async (book, t) => {
    const server = await startBroker({ topics: ['orders'], storeConfig: { mappedFileSizeCommitLog: 65_536 } });
    t.after(() => server.stop());
    book.use(server);
    const { store } = server.broker.internals;
    await book.gantry('produce orders first');
    await book.gantry('consume orders --group billing --count 1');
    for (let i = 0; i < 60; i++) await server.publish('orders', { body: 'x'.repeat(3000) });
    await server.advance('30h');
    const fill = async (reportedUsedFraction: number): Promise<void> => {
      Object.assign(server.disk!, { reportedBytes: 1e9, reportedUsedFraction });
      await server.advance('30s');
    };
    await fill(0.95);
    assert.match(await book.gantry('produce orders refused', 1), /disk is full.*the group billing/s);
    assert.match((await book.sees('log-held')).text, /60 messages of orders that the group billing/);
    const refusal = (await book.findings()).find(({ id }) => id === 'sends-refused');
    assert.match(refusal?.text ?? '', /the group billing.*[^.]\.$/s);
    await book.sees('disk-nearly-full');
    assert.match(await book.run('gantry doctor', { exitCode: 1 }), /gantry groups delete billing/);
    await book.run('gantry maintain expire-log');
    assert.match(await book.run('gantry capacity'), /growth .* a day/);
    assert.equal(store.watermarks.minimum, 0);

    await book.run(command);
    await fill(0.95);
    await until(() => store.watermarks.minimum > 0, { everyMs: 20 });
    await fill(0.5);
    await book.gantry('produce orders taken');
    await server.advance('1m');
    assert.ok((await book.findings()).every(({ id }) => id !== 'log-held' && id !== 'disk-nearly-full'));
  });
}

for (const command of [
  'gantry groups unsubscribe billing orders',
  'gantry reset billing orders --to end --yes',
  'gantry groups delete billing',
  'gantry topics set orders --keep 24h',
  'gantry topics purge orders --yes',
]) {
  followDiskFull(command);
}

/** Stores 600 messages in two files of the log, and returns a function that corrupts the body of one in the first. */
async function fill(book: Runbook): Promise<() => void> {
  await book.gantry('topics create orders --queues 1');
  const lines = Array.from({ length: 600 }, (_, at) => `order-${at} ${'x'.repeat(2000)}\n`);
  await succeed(['produce', 'orders', '-', '--quiet', '-n', book.environment['NAMESRV_ADDR']!], lines.join(''));
  return () => {
    const path = `${book.names['DIRECTORY']}/commitlog/${'0'.repeat(20)}`;
    const file = fs.openSync(path, 'r+');
    fs.writeSync(file, 'corrupt', fs.readFileSync(path).indexOf('order-100 ') + 50);
    fs.closeSync(file);
  };
}

async function expectOthers(book: Runbook): Promise<void> {
  const printed = await book.gantry('consume orders --group audit --from-start --count 599');
  assert.match(printed, /order-99 [\s\S]*order-101 /);
  assert.doesNotMatch(printed, /corrupt/);
}

follow('Corrupt store', 'a corrupt record of a running broker that has no other copy', async (book) => {
  book.configure('running', 'gantryCheckPauseMillis=1000');
  const server = await book.start();
  (await fill(book))();
  // The finding offers the discard only once a repair has failed.
  const offered = async () => /gantryDiscardDamage[= ](\d+)/.exec((await book.sees('log-damaged')).advice)?.[1];
  book.names['NUMBER'] = await until(offered, { everyMs: 500 });
  await book.run('gantry config set gantryDiscardDamage NUMBER -b MASTER:PORT');
  await until(async () => /1 message was discarded/.test(await book.gantry('events')), { everyMs: 500 });
  await book.gantry('events ack --all');
  await until(async () => (await book.findings()).every(({ id }) => id !== 'log-damaged'), { everyMs: 500 });
  await expectOthers(book);
  assert.equal(await server.stop(), 0);
  await book.run('gantry store verify /var/lib/gantry -c broker.conf');
});

follow('Corrupt store', 'a corrupt record for which a start is refused', async (book) => {
  book.configure('stopped');
  const server = await book.start();
  const corrupt = await fill(book);
  await server.stop();
  corrupt();
  fs.rmSync(`${base}/stopped/consumequeue`, { recursive: true });
  const refused = book.launch();
  assert.equal(await refused.end(), 1);
  assert.match(refused.stderr, new RegExp(book.says('gantryDamagedRecord')));

  const verify = (exitCode: number) => book.run('gantry store verify /var/lib/gantry -c broker.conf', { exitCode });
  assert.match(await verify(1), /corrupt/);
  const preview = await book.run('gantry store repair /var/lib/gantry -c broker.conf --dry-run', { exitCode: 1 });
  assert.match(preview, new RegExp(book.says('--skip-damaged')));
  const repair = () => book.gantry(`store repair ${base}/stopped -c stopped.conf --yes --skip-damaged`);
  await repair();
  await verify(0);
  await book.run('gantry store undo DIRECTORY --yes');
  await verify(1);
  await repair();
  book.names['OFFSET'] = 0;
  assert.match(await book.run('gantry store cat DIRECTORY --at OFFSET'), /order-0 /);
  const next = await book.start();
  await expectOthers(book);
  assert.equal(await next.stop(), 0);
});

follow('Backup failing', 'a bucket whose disk is not mounted', async (book) => {
  const bucket = `${base}/bucket`;
  fs.mkdirSync(bucket);
  book.configure('backed-up', `gantryBucket=file://${bucket}\ngantryBucketMaxLagMillis=1000`);
  const server = await book.start();
  await book.gantry('produce orders first');
  const isUploaded = async (): Promise<boolean> => {
    const [{ behindBytes, state }] = JSON.parse(await book.gantry('backup status --json').catch(() => '[{}]'));
    return behindBytes === 0 && state !== 'failing';
  };
  await until(isUploaded, { everyMs: 500, limitMs: 20_000 });
  fs.renameSync(bucket, `${bucket}-away`);
  await book.gantry('produce orders second');
  await book.sees('backup-failing');
  assert.match(await book.run('gantry backup status', { exitCode: 1 }), /directory is gone/);
  assert.match(await book.run('gantry backup check -c broker.conf', { exitCode: 1 }), /is missing, though .* mount/);
  assert.equal(fs.existsSync(bucket), false);
  fs.renameSync(`${bucket}-away`, bucket);
  await book.run('gantry backup check -c broker.conf');
  await book.resolved('backup-failing');
  await book.run('gantry backup verify -c broker.conf');
  assert.match(await book.gantry(`backup check --from file://${bucket}-other`), /passed +list.*is created now/s);
  assert.equal(fs.existsSync(`${bucket}-other`), true);
  assert.equal(await server.stop(), 0);
});

follow('Cold tier failing', 'a bucket that is away, and then has lost an object', async (book, t) => {
  const world = await BucketBrokers.start(t, { config: { brokerIP1: '127.0.0.1' } });
  book.use({ namesrvAddress: await world.group.namesrvAddr() }, { GROUP: 'G', TOPIC: 'T' });
  await world.setTopic('T');
  await world.fill('T', 100);
  await world.freeze();
  await book.gantry('groups create G');
  await book.gantry('reset G T --to start --yes');
  const pulls = async (): Promise<boolean> => {
    const offset = world.broker.internals.offsets.query('G', 'T', 0);
    for (let left = 2; left > 0; left--) if ((await world.pull('T', offset)).code === ResponseCode.SUCCESS) return true;
    return false;
  };
  world.bucket.outage = 'away';
  await world.restart();
  assert.equal(await pulls(), false);
  await book.sees('cold-read-failed');
  const unmounted = { more: `--from file://${base}/unmounted`, exitCode: 1 };
  assert.match(await book.run('gantry backup check --no-create', unmounted), /is missing; mount its disk/);
  assert.equal(fs.existsSync(`${base}/unmounted`), false);
  world.bucket.outage = undefined;
  await world.group.until(pulls);
  await world.settle();
  await book.resolved('cold-read-failed');

  await world.broker.stop();
  for (const key of world.keys('log/')) world.bucket.objects.delete(key);
  await world.restart();
  await world.fill('T', 1);
  assert.equal(await pulls(), false);
  await book.sees('cold-read-failed');
  Object.assign(book.names, { BROKER: world.broker.internals.config.brokerName, ID: 0, OFFSET: 100 });
  await book.run('gantry reset GROUP TOPIC -b BROKER --queue ID --offset OFFSET --yes');
  assert.equal(await pulls(), true);
});
