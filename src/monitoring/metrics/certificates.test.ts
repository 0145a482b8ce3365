import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { silentLogger, systemClock } from '../../common/index.ts';
import { selfSignedCertificate } from '../../remoting/certificate.ts';
import { Tls } from '../../remoting/index.ts';
import { withCertificates } from './certificates.ts';

test('the expiry of a trust file is that of the authority in use, whatever else the file holds', async () => {
  const [older, own, newer] = [3, 2, 1].map((days) => selfSignedCertificate(systemClock.now() - days * 86_400_000));
  const files: Record<string, string> = { ...own!, ca: [older!.cert, own!.cert, newer!.cert].join('\n') };
  const deps = { clock: systemClock, logger: silentLogger, read: (path: string) => files[path]! };
  const tls = new Tls({ server: { certPath: 'cert', keyPath: 'key', trustCertPath: 'ca' } }, deps);
  const atMs = Date.parse(new X509Certificate(own!.cert).validTo);
  assert.deepEqual(tls.expiries(), [
    { path: 'cert', atMs },
    { path: 'ca', atMs },
  ]);
  const source = { scope: 'test', labels: {}, collect: async () => [] };
  assert.match(JSON.stringify(await withCertificates(source, tls).collect()), new RegExp(`"ca".*${atMs / 1000}`));
  assert.deepEqual(await withCertificates(source, new Tls({}, deps)).collect(), []);
});
