// What doctor, metrics and capacity say about the bucket.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brokerSnapshot, diagnose } from '../../src/broker/index.ts';
import { Uploader } from '../../src/bucket/backup/index.ts';
import { MemoryBucket } from '../../src/bucket/target/memory-bucket.test.support.ts';
import { troubleOf } from '../../src/cli/backup.ts';
import { FakeClock, onlyLogging, silentLogger } from '../../src/common/index.ts';
import { bucketMetrics } from '../../src/monitoring/metrics/families/bucket.ts';
import { startBroker } from '../../src/testing/index.ts';
import { Gantry } from './gantry.ts';

test('a full bucket shows in doctor and metrics with its cause, until it has room again', async (t) => {
  const server = await startBroker({ config: { gantryBucket: 'file:///bucket' }, topics: ['orders'] });
  t.after(() => server.stop());
  const { internals: context } = server.broker;
  const upload = (): Promise<void> => context.backup!.uploader.uploadNow();
  const look = async () => {
    const snapshot = await brokerSnapshot(context);
    const metrics = new Map(bucketMetrics(snapshot.bucket).map(({ name, points }) => [name, points[0]!]));
    return { findings: diagnose(snapshot).filter(({ id }) => /^(backup|cold-tier)-/.test(id)), metrics };
  };
  await upload();

  const fault = server.disk!.fail({ operation: 'write', path: '/bucket', code: 'DISK_FULL', times: Infinity });
  await server.publish('orders', { body: 'one' });
  await assert.rejects(upload(), { fault: 'full' });
  await server.advance('1m');
  const { wrote } = context.store.watermarks;
  context.findings.raise({ id: 'cold-tier-failing', severity: 'warning', text: '', advice: '' });
  const full = await look();
  assert.deepEqual(
    full.findings.map(({ id }) => id),
    ['backup-failing'],
  );
  assert.match(
    full.findings[0]!.text,
    /^The backup to file:\/\/\/bucket fails: cannot write.* The backup is \d+ B and 1 min/,
  );
  context.findings.clear('cold-tier-failing');
  assert.deepEqual(full.metrics.get('gantry_bucket_state'), [{ state: 'failing' }, 1]);
  assert.deepEqual(full.metrics.get('gantry_bucket_behind'), [{}, wrote]);

  fault.clear();
  await upload();
  const mended = await look();
  assert.deepEqual([mended.findings, mended.metrics.get('gantry_bucket_log')], [[], [{}, wrote]]);
  Object.assign(server.disk!, { reportedBytes: 1000e9, reportedUsedFraction: 0.25 });
  assert.match(
    await new Gantry(server.namesrvAddress).run('capacity --rate 1MiB'),
    /\nbucket +file:\/\/\/bucket holds \d+ B of the log, and is 0 B behind\nuploads +84\.4 GiB a day\nrequests +[\d,]+ PUT and LIST/,
  );
});

test('a request that hangs is named long before it times out, also on a quiet broker', async (t) => {
  const server = await startBroker({ config: { gantryBucket: 'file:///bucket' } });
  t.after(() => server.stop());
  const snapshot = await brokerSnapshot(server.broker.internals);
  const clock = new FakeClock();
  const bucket = new MemoryBucket();
  const { config, fs, random, store } = server.broker.internals;
  const rest = { ...onlyLogging(silentLogger), term: () => 0, tables: () => [], settings: () => ({}) };
  const uploader = new Uploader({ bucket, clock, config, fs, random, store, ...rest });
  const said = (lag = {}): string[] =>
    diagnose({ ...snapshot, bucket: { ...uploader.status, ...lag } })
      .filter(({ id }) => id === 'backup-behind')
      .map(({ text }) => text);
  const late = { behindBytes: 100, behindMs: 21_000 };
  assert.match(said(late)[0]!, /the upload does not keep up/);

  await new Promise<void>((isAsked) => {
    bucket.before = () => new Promise(() => isAsked());
    uploader.start();
    clock.advance(1);
  });
  clock.advance(6000);
  assert.deepEqual(said(), []);
  assert.match(said(late)[0]!, /is 100 B and 21\S* s behind: a request to the bucket has had no answer for 6/);
  clock.advance(5000);
  assert.match(said()[0]!, /is making no progress: a request to the bucket has had no answer for 11/);
});

test('backup status bears with a request of a few seconds, however short the allowed lag is', () => {
  const row = { broker: 'b', address: 'a', state: 'uploading', maxLagMs: 1000 } as const;
  assert.equal(troubleOf({ ...row, unansweredMs: 1500 }), undefined);
  assert.match(troubleOf({ ...row, unansweredMs: 6000 })!, /has had no answer for 6/);
});
