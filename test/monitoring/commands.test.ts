import assert from 'node:assert/strict';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { brokerSnapshot } from '../../src/broker/index.ts';
import { forecastOf } from '../../src/cli/commands/capacity.ts';
import { SimpleConsumer } from '../../src/client/index.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';
import { goldenFiles, goldenManifest, packed, unpack } from '../compat/golden.ts';
import { until } from '../interop/wait.ts';
import { everyday } from './everyday.ts';
import { Gantry } from './gantry.ts';
import { runLoad } from './load.ts';

const broker = await startBroker();
const gantry = new Gantry(broker.namesrvAddress);
const base = mkdtempSync(`${tmpdir()}/gantry-commands-`);
after(() => broker.stop().finally(() => rmSync(base, { recursive: true })));

test("topics, groups, offsets, messages and settings, also by mqadmin's names", () => everyday(gantry));

test('status, top and dead letters show what clients have done', async () => {
  const close = await runLoad(broker.namesrvAddress);
  await until('a dead letter', async () => (await broker.messages('%DLQ%pushers')).length > 0).finally(close);
  await until('two ends', async () => (await brokerSnapshot(broker.broker.internals)).transactions.open === 1);
  assert.match(await gantry.run('status'), /2 groups, \d+ messages behind, 1 dead letter\n.* 1 open transaction\n/);
  assert.match(await gantry.run('top'), /WROTE +FLUSHED.*\npoppers +plain +\S+ +0 +[78] /s);
  assert.match(await gantry.run('dead-letters'), /^pushers +1 /m);
  assert.match(await gantry.run('dlq read pushers'), /^body +m0$/m);
  assert.equal((await gantry.json('dlq replay pushers --to later')).topic, 'later');
});

test('topics show tells how long a topic keeps its messages', async () => {
  assert.match(await gantry.run('topics create clicks --queues 1'), /: topic clicks is created\n/);
  assert.doesNotMatch(await gantry.run('topics show clicks'), /KEEP/);
  assert.match(await gantry.run('topics set clicks --keep 2h'), /: topic clicks is saved\n/);
  assert.match(await gantry.run('topics show clicks'), /KEEP\n.* 2h\n$/);
  assert.equal((await gantry.json('topics show clicks'))[0].keep, '2h');
});

test('topics show tells the size of a topic, and whether it accepts deduplication ids', async () => {
  await gantry.run('topics create invoices --queues 2');
  assert.match(await gantry.run('topics show invoices'), /^size +0 B\nde-duplication +off\n/);
  await gantry.run('topics set invoices --deduplication true');
  await gantry.run(`produce invoices ${'x'.repeat(2000)}`);
  assert.match(await gantry.run('topics show invoices'), /^size +2\.\d KiB\nde-duplication +on\n.* SIZE /s);
  const rows: Array<{ bytes: number; deduplication: boolean }> = await gantry.json('topics show invoices');
  const listed = (await gantry.json('topics')).find(({ topic }: { topic: string }) => topic === 'invoices');
  assert.deepEqual([rows[0]!.bytes + rows[1]!.bytes, rows[0]!.deduplication], [listed.bytes, true]);
});

test("produce does not give a delayed message's place in the timer as its offset in the topic", async () => {
  await gantry.run('topics create reminders --queues 1');
  for (const delay of ['--delay 1h', '--delay-level 17']) {
    assert.match(await gantry.run(`produce reminders x ${delay}`), / queue 0 {2}delayed\n$/);
    assert.equal((await gantry.json(`produce reminders x ${delay}`)).isDelayed, true);
  }
  assert.match(await gantry.run('produce reminders x'), / queue 0 offset 0\n$/);
});

test('a replayed dead letter reaches a group that pops', async () => {
  const group = 'workers';
  await broker.publish('jobs', 'hard');
  const consumer = new SimpleConsumer({
    namesrvAddr: broker.namesrvAddress,
    group,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
  });
  const next = (invisibleMs: number) =>
    until('a message', async () => (await consumer.receive(1, invisibleMs, 100))[0]);
  await consumer.start();
  try {
    await consumer.subscribe('jobs');
    await next(1000);
    await broker.advance('20s');
    const giveUp = { group, offset: (await next(3_600_000)).physicalOffset, delayLevel: -1, maxReconsumeTimes: 0 };
    await consumer.instance.invokeBroker(broker.address, RequestCode.CONSUMER_SEND_MSG_BACK, giveUp);
    await brokerOf(broker).registration.registerAll();
    await gantry.run(`dead-letters replay ${group}`);
    const again = await next(3_600_000);
    assert.deepEqual([again.topic, again.text(), again.reconsumeTimes], ['jobs', 'hard', 0]);
    assert.equal(broker.broker.internals.groups.has('workers_jobs'), false);
  } finally {
    await consumer.close();
  }
});

test('capacity tells when the disk is full, and which retention fits', async () => {
  Object.assign(broker.disk!, { reportedBytes: 1000e9, reportedUsedFraction: 0.25 });
  const now = await brokerSnapshot(broker.broker.internals);
  const log = { ...now.log, firstMs: now.atMs - 86_400_000, watermarks: { ...now.log.watermarks, wrote: 200e9 } };
  const afterADay = { ...now, log, totals: { ...now.totals, bytesIn: 0 } };
  const growth = { derivedRatio: 0 };
  assert.equal(forecastOf(afterADay, { hours: 72 }, growth)!.daysUntilFull, undefined);
  const { daysUntilFull, hoursThatFit } = forecastOf(afterADay, { hours: 168 }, growth)!;
  assert.deepEqual([daysUntilFull!.toFixed(3), hoursThatFit], ['3.000', 95]);
  const retention = { ...now.retention, kept: { files: 1, bytes: 100e9, holders: [] } };
  const [without, withKept] = [afterADay, { ...afterADay, retention }].map((one) => forecastOf(one, {}, growth)!);
  const added = (['neededBytes', 'roomBytes'] as const).map((name) => Math.round(withKept![name] - without![name]));
  assert.deepEqual([withKept!.keptFileBytes, ...added], [100e9, 100e9, 100e9]);
  assert.match(await gantry.run('capacity --rate 10MB --copies 3'), /3 copies .* TiB.*\nfull +in 1\d h/s);
  await gantry.run('config set fileReservedTime 72 --yes');
  assert.doesNotMatch(await gantry.run('capacity --rate 10MB'), /\nunread /);
  await gantry.run('config unset fileReservedTime');
  const text = await gantry.run('capacity --rate 10MB');
  assert.match(text, /\nunread +.*beyond that time/);
  assert.match(text, /set gantryKeepConsumedHours to \d+ or less/);
});

test('capacity counts on gantryLocalReservedBytes if the log reaches it before its hours are over', async (t) => {
  Object.assign(broker.disk!, { reportedBytes: 1000e9, reportedUsedFraction: 0.25 });
  await gantry.run(`config set gantryLocalReservedBytes ${100 * 1024 ** 3}`);
  t.after(() => gantry.run('config set gantryLocalReservedBytes 0'));
  assert.match(await gantry.run('capacity --rate 10MB'), /to keep 100\.0 GiB of the log .*\nfull +never/s);
  assert.match(await gantry.run('capacity --rate 1KB --keep 72h'), /to keep 72 hours/);
});

test('wrong input is refused in one line', async () => {
  assert.match(await gantry.run('reset g t --to yesterday', 2), /^gantry: .*must look like.*\n$/);
  assert.match(await gantry.run('status --cluster \x1b[2J', 1), /no broker in the cluster \\u001b/);
  assert.match(await gantry.run('config set flushDiskTyp x', 1), /did you mean flushDiskType/);
});

test('a shell completes commands, options and their choices', async () => {
  assert.equal(await gantry.run('__complete -- to'), 'topics\ntop\n');
  assert.equal(await gantry.run('__complete -- topics create t --re'), '--read-queues\n');
  assert.equal(await gantry.run('__complete -- start --log-level w'), 'warn\n');
});

test('stores of three Java versions are ready to move, and what is not ready is named', async () => {
  const store = `${base}/store`;
  const conf = `${base}/broker.conf`;
  for (const name of ['497-plain-clean', '533-plain-crash', '550-features']) {
    rmSync(store, { recursive: true, force: true });
    unpack(nodeFileSystem, store, goldenFiles(name));
    const settings = {
      ...goldenManifest(name).brokerConf,
      storePathRootDir: store,
      storePathCommitLog: `${store}/commitlog`,
    };
    writeFileSync(
      conf,
      Object.entries(settings)
        .map((pair) => `${pair.join('=')}\n`)
        .join(''),
    );
    const before = packed(nodeFileSystem, store);
    assert.match(await gantry.run(`migrate --check -c ${conf}`), /[1-9]\d* messages in .*\nReady/s);
    assert.deepEqual(packed(nodeFileSystem, store), before);
  }
  appendFileSync(conf, 'storeType=defaultRocksDB\n');
  assert.match(await gantry.run(`migrate --check ${store} -c ${conf}`, 1), /builds the other kind/);
  writeFileSync(`${store}/config/topics.json`, '{');
  assert.match(await gantry.run(`doctor ${store}`, 1), /error +\S+topics.json/);
  assert.ok((await gantry.run(`doctor ${store} --json`, 1)).includes(JSON.stringify('damaged-file')));
});
