// Every service here is a server of this test. Should a default address be used all the same, no connection is made.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { type AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { FakeClock, SeededRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { nodeFileSystem } from '../../io/index.ts';
import { FAKE_BUCKET, refuse, startFakeS3 } from './fake-s3.test.support.ts';
import { type BucketAccess, openBucket } from './index.ts';

const HOUR_MS = 3_600_000;

interface Asked {
  /** The method and the path. */
  readonly line: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}
type Keys = readonly [id: string, secret: string, token: string, expiration: string];
/** Returns undefined to refuse. */
type Service = (asked: Asked, issue: () => Keys) => string | object | undefined;

async function setUp(t: TestContext, service: Service) {
  const { connect } = Socket.prototype;
  t.mock.method(Socket.prototype, 'connect', function (this: Socket, ...given: unknown[]) {
    assert.equal((given.flat()[0] as { host?: string }).host, '127.0.0.1');
    return Reflect.apply(connect, this, given);
  });
  const s3 = await startFakeS3();
  const clock = new FakeClock(Date.now());
  const home = mkdtempSync(join(tmpdir(), 'gantry-home-'));
  const state = { requests: 0, issued: 0, isDown: false, hangs: false };
  const issue = (): Keys => {
    const id = `key${++state.issued}`;
    s3.keys.set(id, 'hush token');
    return [id, 'hush', 'token', new Date(clock.now() + HOUR_MS).toISOString()];
  };
  const server = createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString();
    state.requests++;
    if (state.hangs) return;
    const answer = state.isDown
      ? undefined
      : service({ line: `${request.method} ${request.url}`, headers: request.headers, body }, issue);
    if (answer === undefined) response.writeHead(403).end(JSON.stringify({ Code: 'Denied', Message: body }));
    else response.end(typeof answer === 'string' ? answer : JSON.stringify(answer));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const original = process.env;
  t.after(() => {
    process.env = original;
    server.close().closeAllConnections();
    rmSync(home, { recursive: true });
    return s3.close();
  });
  const write = (name: string, text: string): string => {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), text);
    return join(home, name);
  };
  const open = (access: BucketAccess, variables: Record<string, string> = {}) => {
    // AWS's library reads the variables of the process.
    const defaults = { AWS_EC2_METADATA_SERVICE_ENDPOINT: address, AWS_ENDPOINT_URL_STS: address };
    process.env = { PATH: original['PATH'], HOME: home, USERPROFILE: home, ...defaults, ...variables };
    const deps = { fs: nodeFileSystem, clock, random: new SeededRandom(1), env: process.env };
    const bucket = openBucket(
      `s3://${FAKE_BUCKET}`,
      { endpoint: s3.endpoint, credentialsEndpoint: address, ...access },
      deps,
    );
    t.after(() => bucket.close());
    return bucket;
  };
  return { s3, clock, state, address, write, open };
}

const awsJson = ([AccessKeyId, SecretAccessKey, Token, Expiration]: Keys) => ({
  AccessKeyId,
  SecretAccessKey,
  Token,
  Expiration,
});
const alibabaJson = ([AccessKeyId, AccessKeySecret, SecurityToken, Expiration]: Keys) => ({
  AccessKeyId,
  AccessKeySecret,
  SecurityToken,
  Expiration,
});
const tencentJson = ([TmpSecretId, TmpSecretKey, Token, Expiration]: Keys) => ({
  TmpSecretId,
  TmpSecretKey,
  Token,
  Expiration,
});

function metadata(folder: string, header: string | undefined, json: (keys: Keys) => object): Service {
  return ({ line, headers }, issue) => {
    if (line === 'PUT /latest/api/token') return headers[`${header}-ttl-seconds`] && 'session';
    if (header !== undefined && headers[header] !== 'session') return undefined;
    const path = `GET /latest/meta-data/${folder}/security-credentials/`;
    return line === path ? 'backup' : line === `${path}backup` ? json(issue()) : undefined;
  };
}

function sts(action: string, accepts: (form: URLSearchParams, asked: Asked) => boolean): Service {
  return (asked, issue) => {
    const form = new URLSearchParams(asked.body);
    if (form.get('Action') !== action || form.get('RoleArn') !== 'the-role' || !accepts(form, asked)) return undefined;
    const { Token: SessionToken, ...others } = awsJson(issue());
    const xml = Object.entries({ ...others, SessionToken }).map(([name, value]) => `<${name}>${value}</${name}>`);
    return `<${action}Response><${action}Result><Credentials>${xml.join('')}</Credentials></${action}Result></${action}Response>`;
  };
}

const OF_AWS = metadata('iam', 'x-aws-ec2-metadata-token', awsJson);
type CredentialServers = Awaited<ReturnType<typeof setUp>>;

const ROLES: Record<string, [Service, (world: CredentialServers) => ReturnType<CredentialServers['open']>]> = {
  'an instance of AWS': [OF_AWS, ({ open }) => open({ instanceRole: 'aws' })],
  'an instance of Alibaba': [
    metadata('ram', 'x-aliyun-ecs-metadata-token', alibabaJson),
    ({ open }) => open({ instanceRole: 'alibaba' }),
  ],
  'an instance of Tencent': [metadata('cam', undefined, tencentJson), ({ open }) => open({ instanceRole: 'tencent' })],
  'an instance of Huawei, whose service has no sessions': [
    ({ line }, issue) => {
      if (line !== 'GET /openstack/latest/securitykey') return undefined;
      const [access, secret, securitytoken, expires_at] = issue();
      return { credential: { access, secret, securitytoken, expires_at } };
    },
    ({ open }) => open({ instanceRole: 'huawei' }),
  ],
  'a web identity': [
    sts('AssumeRoleWithWebIdentity', (form) => form.get('WebIdentityToken') === 'of-the-pod'),
    ({ open, write }) =>
      open(
        {},
        {
          AWS_ROLE_ARN: 'the-role',
          AWS_WEB_IDENTITY_TOKEN_FILE: write('token', 'of-the-pod'),
          AWS_DEFAULTS_MODE: 'auto',
        },
      ),
  ],
  'a container': [
    ({ headers }, issue) => (headers.authorization === 'of-the-pod' ? awsJson(issue()) : undefined),
    ({ open, write, address }) =>
      open(
        {},
        {
          AWS_CONTAINER_CREDENTIALS_FULL_URI: address,
          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: write('token', 'of-the-pod'),
        },
      ),
  ],
  'a profile that assumes a role': [
    sts('AssumeRole', (_, { headers }) => headers.authorization!.includes('Credential=base/')),
    ({ open, write }) => {
      write('.aws/credentials', '[backup]\naws_access_key_id=base\naws_secret_access_key=base');
      write('.aws/config', '[profile backup]\nrole_arn=the-role\nsource_profile=backup');
      return open({}, { AWS_PROFILE: 'backup' });
    },
  ],
  'a pod of Alibaba': [
    ({ line, body }, issue) => {
      const { RoleArn, OIDCProviderArn, OIDCToken } = Object.fromEntries(new URLSearchParams(body));
      const isRight =
        line.startsWith('POST /?Action=AssumeRoleWithOIDC&') &&
        `${RoleArn} ${OIDCProviderArn} ${OIDCToken}` === 'the-role ack of-the-pod';
      return isRight ? { Credentials: alibabaJson(issue()) } : undefined;
    },
    ({ open, write }) =>
      open(
        {},
        {
          ALIBABA_CLOUD_ROLE_ARN: 'the-role',
          ALIBABA_CLOUD_OIDC_PROVIDER_ARN: 'ack',
          ALIBABA_CLOUD_OIDC_TOKEN_FILE: write('token', 'of-the-pod\n'),
        },
      ),
  ],
  'a pod of Tencent': [
    ({ headers, body }, issue) => {
      const { RoleArn, ProviderId, WebIdentityToken } = JSON.parse(body);
      const given = [
        headers['x-tc-action'],
        headers['x-tc-region'],
        headers.authorization,
        RoleArn,
        ProviderId,
        WebIdentityToken,
      ];
      if (given.join(' ') !== 'AssumeRoleWithWebIdentity here SKIP the-role tke of-the-pod') return undefined;
      const { Expiration, ...Credentials } = tencentJson(issue());
      return { Response: { Credentials, Expiration } };
    },
    ({ open, write }) =>
      open(
        {},
        {
          TKE_REGION: 'here',
          TKE_ROLE_ARN: 'the-role',
          TKE_PROVIDER_ID: 'tke',
          TKE_WEB_IDENTITY_TOKEN_FILE: write('token', 'of-the-pod'),
        },
      ),
  ],
};

for (const [name, [service, open]] of Object.entries(ROLES)) {
  test(`the credentials of ${name} are fetched once, and renewed before they expire`, async (t) => {
    const world = await setUp(t, service);
    const { s3, clock, state } = world;
    const bucket = open(world);
    await Promise.all([bucket.list(''), bucket.list('')]);
    const { requests } = state;
    clock.advance(HOUR_MS / 2);
    await bucket.list('');
    assert.deepEqual([state.issued, state.requests], [1, requests]);
    clock.advance(HOUR_MS / 2 - 60_000);
    await bucket.list('');
    await until(() => state.issued === 2);
    assert.equal(bucket.counts.failures, 0);
    s3.keys.delete('key1');
    await bucket.list('');
    assert.equal(state.issued, 2);
  });
}

test('no metadata service is asked without the setting, whatever the home folder holds', async (t) => {
  const { state, write, open } = await setUp(t, OF_AWS);
  const message = /no credentials for S3: set AWS_ACCESS_KEY_ID.*gantryBucketInstanceRole/;
  await assert.rejects(open({ instanceRole: 'none' }).list(''), { fault: 'refusing', message });
  write('.aws/config', '[default]\nregion=eu-west-1');
  await assert.rejects(open({}).list(''), { fault: 'refusing', message });
  write('.aws/config', '[default]\nrole_arn=the-role\nsource_profile=absent');
  await assert.rejects(open({}).list(''), { fault: 'refusing', message: /the profile default: / });
  assert.equal(state.requests, 0);
});

test("keys in the home folder are used, and a file may hold any cloud's answer for a role", async (t) => {
  const { s3, write, open } = await setUp(t, () => undefined);
  s3.keys.set('id', 'hush token');
  for (const json of [awsJson, alibabaJson, tencentJson]) {
    await open({ credentialsFile: write('role.json', JSON.stringify(json(['id', 'hush', 'token', '']))) }).list('');
  }
  write(
    '.aws/credentials',
    '[default]\naws_access_key_id = id\naws_secret_access_key = hush\naws_session_token = token',
  );
  await open({}).list('');
});

test('a service that fails is asked less and less often, and the old credentials serve meanwhile', async (t) => {
  const { s3, clock, state, open } = await setUp(t, metadata('cam', undefined, tencentJson));
  const bucket = open({ instanceRole: 'tencent' });
  await bucket.list('');
  Object.assign(state, { isDown: true, requests: 0 });
  clock.advance(HOUR_MS);
  for (let second = 0; second < 240; second++, clock.advance(1000)) await bucket.list('');
  assert.equal(state.requests, 9);
  s3.keys.clear();
  await assert.rejects(bucket.list(''), {
    message: /expired at .*not renewed: the metadata service at .*names no role/,
  });
  state.isDown = false;
  clock.advance(60_000);
  await bucket.list('');
});

test('a missing right makes the broker ask for new credentials at most once a minute', async (t) => {
  const { s3, clock, state, open } = await setUp(t, OF_AWS);
  const bucket = open({ instanceRole: 'aws' });
  s3.tricks.push(...Array(100).fill((response: Parameters<typeof refuse>[0]) => refuse(response, 403, 'AccessDenied')));
  for (let n = 0; n < 12; n++, clock.advance(10_000)) await assert.rejects(bucket.delete('x'), { fault: 'refusing' });
  assert.deepEqual([state.issued, s3.requests], [2, 13]);
});

test('a service that hangs is given up, and closing does not wait for it', async (t) => {
  const { clock, state, open } = await setUp(t, OF_AWS);
  state.hangs = true;
  const first = open({ instanceRole: 'aws' });
  const second = open({ instanceRole: 'aws' });
  const ends = [
    assert.rejects(first.list(''), { message: /was closed/ }),
    assert.rejects(second.list(''), { message: /no answer for/ }),
  ];
  await until(() => state.requests === 2);
  first.close();
  await ends[0];
  clock.advance(30_000);
  await ends[1];
});

test("a token service's refusal is told without the pod's token", async (t) => {
  const world = await setUp(t, () => undefined);
  const message = /^(?!.*of-the-pod).*the token service at .*HTTP 403, Denied/;
  await assert.rejects(ROLES['a pod of Alibaba']![1](world).list(''), { fault: 'refusing', message });
});
