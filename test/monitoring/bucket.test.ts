// What doctor, metrics and capacity say about the bucket.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brokerSnapshot, diagnose } from '../../src/broker/index.ts';
import { clearFinding, raiseFinding } from '../../src/common/index.ts';
import { bucketMetrics } from '../../src/metrics/families/bucket.ts';
import { startBroker } from '../../src/testing/index.ts';
import { Gantry } from './gantry.ts';

test('a full bucket shows in doctor and metrics with its cause, until it has room again', async (t) => {
  const server = await startBroker({ config: { gantryBucket: 'file:///bucket' }, topics: ['orders'] });
  t.after(() => server.stop());
  const { context } = server.broker;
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
  raiseFinding(context.logger, { id: 'cold-tier-failing', severity: 'warning', text: '', advice: '' });
  const full = await look();
  assert.deepEqual(
    full.findings.map(({ id }) => id),
    ['backup-failing'],
  );
  assert.match(full.findings[0]!.text, /^The backup to file:\/\/\/bucket fails: cannot write.* It is \d+ B and 1 min/);
  clearFinding(context.logger, 'cold-tier-failing');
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
