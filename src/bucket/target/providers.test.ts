// Servers that differ from AWS as the providers' documents say.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { checkContract, keysOf } from './contract.test.support.ts';
import { FAKE_BUCKET, FAKE_CREDENTIALS, type FakeS3, startFakeS3 } from './fake-s3.test.support.ts';
import { proxyFor } from './https-proxy.ts';
import { type Bucket, type BucketAccess, BucketError, checkBucket, openBucket } from './index.ts';
import { MemoryBucket } from './memory-bucket.test.support.ts';
import { s3AddressOf } from './s3-address.ts';

const BYTES = Buffer.from('some bytes');

async function setUp(t: TestContext, switches: Partial<FakeS3>, access: BucketAccess = {}, variables = {}) {
  const s3 = Object.assign(await startFakeS3(), switches);
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const deps = {
    fs: new MemoryFileSystem(),
    clock,
    logger,
    random: new SeededRandom(1),
    env: { ...FAKE_CREDENTIALS, ...variables },
  };
  const bucket = openBucket(`s3://${FAKE_BUCKET}/a`, { endpoint: s3.endpoint, ...access }, deps);
  t.after(() => {
    bucket.close();
    return s3.close();
  });
  return { s3, clock, logger, bucket };
}

/** Returns the checks that have not passed. */
async function troubles(bucket: Bucket): Promise<string[]> {
  const found: string[] = [];
  for await (const { name, result } of checkBucket(bucket, new SeededRandom(1))) {
    if (result !== 'passed') found.push(`${name} ${result}`);
  }
  return found;
}

const SERVERS: Array<[name: string, switches: Partial<FakeS3>, told: RegExp]> = [
  ['is like AWS', {}, /was probed; server: \S+ credentials: from the environment$/],
  ['ignores the second version of the listing', { paging: 'marker' }, /paging: by marker/],
  ['refuses the second version of the listing', { paging: 'marker-only' }, /paging: by marker/],
  ['ignores the condition of a put', { condition: 'ignored' }, /a conditional PUT is ignored/],
  ['refuses the condition of a put', { condition: 'refused' }, /a conditional PUT is refused/],
  ['demands a checksum', { needsChecksum: true }, /demands Content-MD5/],
];

for (const [name, switches, told] of SERVERS) {
  test(`a server that ${name} keeps the contract, passes the check, and is described`, async (t) => {
    const { s3, bucket, logger } = await setUp(t, { ...switches, pageObjects: 2 });
    assert.deepEqual(await troubles(bucket), []);
    assert.deepEqual([...s3.objects.keys()], []);
    await checkContract(bucket, switches.condition === 'refused' ? 1 : 0);
    assert.match(`${logger.lines[0]?.text}${bucket.describe?.()['paging'] ? '; paging: by marker' : ''}`, told);
  });
}

test('a client that only reads stores no probe, and finds its place on a server that pages by marker', async (t) => {
  const { s3, bucket } = await setUp(t, { paging: 'marker', pageObjects: 2 });
  for (const name of 'abcdefghi') s3.objects.set(`a/${name}`, BYTES);
  assert.deepEqual(await keysOf(bucket, '', 'f'), ['g', 'h', 'i']);
  assert.deepEqual([bucket.counts.lists, bucket.counts.puts, bucket.counts.deletes], [3, 0, 0]);
});

test('a server that begins to ignore the condition later is noticed before anything is overwritten', async (t) => {
  const { s3, clock, bucket } = await setUp(t, {});
  await bucket.put('x', BYTES, { ifAbsent: true });
  s3.condition = 'ignored';
  clock.advance(600_000);
  assert.equal(await bucket.put('x', Buffer.from('other'), { ifAbsent: true }), false);
  assert.deepEqual([...s3.objects], [['a/x', BYTES]]);
});

test("Tencent's listings count as late without a probe", () => {
  const listsLate = (endpoint: string): boolean => s3AddressOf('s3://name', { endpoint }, {}).listsLate;
  assert.deepEqual(['https://cos.ap-beijing.myqcloud.com', 'https://localhost'].map(listsLate), [true, false]);
});

test('the check names each right that is missing, and a server that returns other bytes', async () => {
  const without = (denied: string): MemoryBucket =>
    Object.assign(new MemoryBucket(), {
      before: (operation: string) => {
        if (operation === denied) throw new BucketError('refusing', 'AccessDenied');
      },
    });
  assert.deepEqual(await troubles(without('list')), ['list failed', 'paging skipped']);
  assert.deepEqual(await troubles(without('get')), ['get failed', 'round trip failed', 'conditions skipped']);
  assert.deepEqual(await troubles(without('put')), [
    'put failed',
    'round trip skipped',
    'paging skipped',
    'conditions skipped',
  ]);
  assert.deepEqual(await troubles(without('delete')), ['delete failed']);
  const altering = new MemoryBucket();
  altering.before = () => {
    for (const bytes of altering.objects.values()) bytes[0] = bytes[1]! + 1;
  };
  assert.deepEqual(await troubles(altering), ['round trip failed', 'conditions skipped']);
});

test('encryption is asked for in every put, and a server that ignores that is named once', async (t) => {
  const access = { encryption: 'aws:kms', encryptionKeyId: 'alias/backup' };
  const { s3, bucket } = await setUp(t, { encrypted: new Map() }, access);
  await bucket.put('x', BYTES);
  assert.equal(s3.encrypted?.get('a/x'), 'aws:kms alias/backup');
  assert.deepEqual(await troubles(bucket), []);

  const ignoring = await setUp(t, {}, access);
  assert.deepEqual(await troubles(ignoring.bucket), ['encryption failed']);
  assert.equal(ignoring.logger.lines.filter(({ level }) => level === 'warn').length, 1);
  for (const wrong of [{ encryptionKeyId: 'id' }, { encryption: 'a\r\nb' }]) {
    assert.throws(() => s3AddressOf('s3://name', wrong, {}), { code: 'CONFIG_VALUE' });
  }
});

test('HTTPS goes through the proxy, and an error names the proxy without its password', async (t) => {
  const tunnels: string[] = [];
  const proxy = createServer().on('connect', ({ url, headers }, socket) => {
    tunnels.push(`${url} ${atob(headers['proxy-authorization']!.slice('Basic '.length))}`);
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close());
  const HTTPS_PROXY = `me:hush%21@127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const { bucket, clock } = await setUp(t, {}, { endpoint: 'https://localhost:1' }, { HTTPS_PROXY });
  let error: unknown;
  bucket.get('x').catch((thrown) => (error = thrown));
  await until(() => error, { step: () => clock.nextMs() < 1000 && clock.advance(clock.nextMs()) });
  assert.match(String(error), /localhost:1, through the proxy 127\.0\.0\.1:\d+: .*403/);
  assert.doesNotMatch(String(error), /hush/);
  assert.deepEqual(tunnels, Array(3).fill('localhost:1 me:hush!'));
});

test('NO_PROXY exempts domains, addresses, networks and ports, and plain HTTP takes no proxy', () => {
  const isDirect = (server: string, NO_PROXY: string): boolean =>
    proxyFor(new URL(server), { https_proxy: 'http://proxy.test', NO_PROXY }) === undefined;
  for (const list of ['*', 'b.test', '.b.test', '*.b.test', 'x, A.B.TEST', 'b.test:443']) {
    assert.ok(isDirect('https://a.b.test', list), list);
  }
  for (const list of ['', ',', 'ab.test', 'b.test:9000', '10.0.0.0/8']) {
    assert.ok(!isDirect('https://a.b.test', list), list);
  }
  assert.ok(isDirect('https://127.0.0.2:9000', '127.0.0.0/8') && isDirect('https://[::1]', '::1'));
  assert.ok(!isDirect('https://127.0.0.2', '127.0.0.1,::/0,10.0.0.0/99') && isDirect('http://a.b.test', ''));
  assert.throws(() => proxyFor(new URL('https://a.test'), { HTTPS_PROXY: 'socks5://me:hush@b.test' }), {
    message: /^HTTPS_PROXY(?!.*hush)/,
  });
});
