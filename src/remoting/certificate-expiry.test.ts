import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { FakeClock, StandingFindings, silentLogger } from '../common/index.ts';
import { selfSignedCertificate } from './certificate.ts';
import { watchCertificates } from './certificate-expiry.ts';
import { Tls } from './tls.ts';

test('a certificate is reported from 30 days before its end, until its file is replaced', async () => {
  const clock = new FakeClock();
  const lifeMs = Date.parse(new X509Certificate(selfSignedCertificate(clock.now()).cert).validTo) - clock.now();
  const lasting = (days: number): Record<string, string> => ({
    ...selfSignedCertificate(clock.now() - lifeMs + days * 86_400_000),
  });
  let files = lasting(-1);
  const tls = new Tls(
    { server: { certPath: 'cert', keyPath: 'key' } },
    { clock, logger: silentLogger, read: (path) => files[path]! },
  );
  const findings = new StandingFindings(silentLogger, clock);
  const listed = (): string =>
    findings
      .list()
      .map(({ id, severity }) => `${id} ${severity}`)
      .join();
  watchCertificates(tls, clock, findings);
  assert.equal(listed(), 'certificate-expires error');
  for (const [days, expected] of [
    [29, 'certificate-expires warning'],
    [31, ''],
  ] as const) {
    files = lasting(days);
    await clock.advance(30_000);
    assert.equal(listed(), expected);
  }
});
