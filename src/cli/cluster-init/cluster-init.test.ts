import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { readBrokerSettings, replicaSettings, SAFE_DEFAULTS } from '../../common/config/index.ts';
import { readSettingsFile } from '../../server/settings-file.ts';
import { base, Run, succeed } from '../run.test.support.ts';
import { type ClusterSpec, planCluster } from './cluster-plan.ts';

const SPEC: ClusterSpec = {
  hosts: ['a1', 'a2', 'a3'],
  replicas: 3,
  store: '/var/lib/gantry',
  ports: { broker: 10_911, namesrv: 9876, controller: 9878, proxy: 8081 },
  secrets: { admin: 'one', cluster: 'two' },
  settings: {},
};

const serversOf = (kind: string, change: Partial<ClusterSpec>) =>
  planCluster({ ...SPEC, ...change }).servers.filter((server) => server.kind === kind);

test('neighbours form groups, the first three machines hold the controllers, and all have the safe settings', () => {
  const hosts = ['a1', 'a2', '::1', 'b1', 'b2', 'b3'];
  const brokers = serversOf('broker', { hosts });
  assert.equal(brokers.map(({ settings }) => settings['brokerName']!.at(-1)).join(''), 'aaabbb');
  const safe = replicaSettings({ controllers: ['a1:9878', 'a2:9878', '[::1]:9878'], replicas: 3 });
  for (const { settings } of brokers) assert.deepEqual({ ...settings, ...safe.broker }, settings);
  // A default that is written would count as the user's choice.
  for (const { settings } of brokers)
    assert.deepEqual(
      Object.keys(SAFE_DEFAULTS).filter((key) => key in settings),
      [],
    );
  const selves = serversOf('namesrv', { hosts }).map(({ host, settings }) => host + settings['controllerDLegerSelfId']);
  assert.deepEqual(selves, ['a1n0', 'a2n1', '::1n2']);
});

test('a further setting goes only to the servers that know it', () => {
  const { servers } = planCluster({ ...SPEC, settings: { fileReservedTime: '168' } });
  const kinds = servers.filter(({ settings }) => settings['fileReservedTime'] === '168').map(({ kind }) => kind);
  assert.deepEqual(kinds, ['broker', 'broker', 'broker']);
});

test('each group has a prefix of its own in the bucket', () => {
  const spec = { hosts: ['a1', 'a2', 'b1', 'b2'], replicas: 2, settings: { gantryBucket: 's3://all/mq/' } };
  const buckets = serversOf('broker', spec).map(({ settings }) => settings['gantryBucket']);
  const a = 's3://all/mq';
  const b = 's3://all/mq/brokers/broker-b';
  assert.deepEqual(buckets, [a, a, b, b]);
});

test('whatever weakens the cluster is said', () => {
  const warnings = (change: Partial<ClusterSpec>): string => planCluster({ ...SPEC, ...change }).warnings.join('\n');
  assert.equal(warnings({}), '');
  assert.match(warnings({ settings: { flushDiskType: 'ASYNC_FLUSH' } }), /replaces SYNC_FLUSH/);
  assert.match(warnings({ hosts: ['a1', 'a2'], replicas: 2 }), /group of two refuses.*\nno master is elected/);
  assert.match(warnings({ settings: { inSyncReplicas: '2' } }), /turns allAckInSyncStateSet off/);
  assert.match(warnings({ replicas: 1 }), /only one replica/);
  assert.match(warnings({ secrets: undefined }), /--acl/);
  assert.match(warnings({ store: 'data', tls: './tls' }), /^--store data is relative.*\n--tls \.\/tls is relative/);
  assert.match(warnings({ settings: { gantryBucket: 'file:///backups' } }), /mount the same shared disk/);
  assert.equal(warnings({ tls: '/etc/tls', settings: { gantryBucket: 's3://all/mq' } }), '');
});

test('a cluster that could not work is refused', () => {
  const refused: Array<[Partial<ClusterSpec>, RegExp]> = [
    [{ hosts: [] }, /names no machine/],
    [{ hosts: ['a1', 'a2'] }, /no whole groups of 3/],
    [{ hosts: ['a1', 'A1', 'a3'] }, /A1 twice/],
    [{ hosts: Array.from({ length: 27 }, (_, at) => `h${at}`), replicas: 1 }, /at most 26 groups/],
    ...['../up', 'a1:9876', '0.0.0.0', '10.0.0.256', 'a\nb'].map((host): [Partial<ClusterSpec>, RegExp] => [
      { controllers: [host] },
      /is not the address or name/,
    ]),
    [{ ports: { ...SPEC.ports, proxy: 10_912 } }, /--port and --proxy-port both need the port 10912/],
    [{ ports: { ...SPEC.ports, broker: 65_535 } }, /needs the port 65536/],
    [{ settings: { fileReservedTim: '1' } }, /did you mean fileReservedTime/],
    [{ settings: { brokerName: 'x' } }, /cannot be set for all servers/],
  ];
  for (const [change, reason] of refused) assert.throws(() => planCluster({ ...SPEC, ...change }), reason);
});

test('the files hold one private password, and a second run keeps them', async () => {
  const words = ['cluster', 'init', '--hosts', 'a1,a2,a3', '--acl', '--out', 'made'];
  await succeed(words);
  assert.equal(readdirSync(join(base, 'made/a1')).length, 7);
  const password = /SECRET_KEY="(.{20,})"/.exec(readFileSync(join(base, 'made/a1/client.env'), 'utf8'))![1]!;
  const again = new Run(words);
  const forced = new Run([...words, '--force']);
  assert.deepEqual([await again.end(), await forced.end()], [1, 1]);
  assert.match(again.stderr, /^gantry: made is not empty.*\n$/);
  assert.match(forced.stderr, /needs GANTRY_ADMIN_PASSWORD/);
  const path = join(base, 'made/a3/broker.conf');
  const settings = readBrokerSettings({ file: readSettingsFile(path), strict: true });
  assert.equal(JSON.parse(settings.text('initAuthenticationUser')!).password, password);
  // Files have no modes on Windows.
  if (process.platform !== 'win32') assert.equal(statSync(path).mode & 0o077, 0);
});

test('a value that a server would refuse leaves no file', async () => {
  const run = new Run(['cluster', 'init', '--hosts', 'a1,a2,a3', '--out', 'none', '--set', 'fileReservedTime=long']);
  assert.equal(await run.end(), 1);
  assert.match(run.stderr, /^gantry: .*fileReservedTime.*\n$/);
  assert.ok(!existsSync(join(base, 'none')));
});

test('the servers log in as the user of GANTRY_CLUSTER_USER, and no unit holds up the boot', async () => {
  const words = ['cluster', 'init', '--hosts', 'a1,a2,a3', '--acl', '--out', 'rotated'];
  assert.equal(await new Run(words, { GANTRY_CLUSTER_USER: 'admin' }).end(), 1);
  assert.equal(await new Run(words, { GANTRY_CLUSTER_USER: 'cluster-2' }).end(), 0);
  const read = (name: string): string => readFileSync(join(base, 'rotated/a1', name), 'utf8');
  for (const name of ['broker.conf', 'namesrv.conf', 'rmq-proxy.json']) {
    assert.match(read(name), /accessKey\W+cluster-2/);
  }
  for (const kind of ['broker', 'namesrv', 'proxy']) {
    assert.match(read(`gantry-${kind}.service`), /^DefaultDependencies=no$.*^Conflicts=shutdown.target$/ms);
  }
});

test('the units require the mounts of all folders in which their servers keep data', async () => {
  const mountsOf = async (out: string, ...options: string[]): Promise<Record<string, string | undefined>> => {
    await succeed(['cluster', 'init', '--hosts', 'a1,a2,a3', '--out', out, ...options]);
    const required = (kind: string): string | undefined =>
      /^RequiresMountsFor=(.*)$.*^\[Service]/ms
        .exec(readFileSync(join(base, out, `a1/gantry-${kind}.service`), 'utf8'))?.[1]
        ?.split('\n')[0];
    return { namesrv: required('namesrv'), broker: required('broker'), proxy: required('proxy') };
  };
  assert.deepEqual(
    await mountsOf('mounts', '--store', '/mnt/../data/', '--set', 'storePathCommitLog=/log1,/log 2/100%'),
    {
      namesrv: '/data/namesrv/kvConfig.json /data/controller',
      broker: '/data/broker /log1 "/log 2/100%%"',
      proxy: undefined,
    },
  );
  assert.equal((await mountsOf('relative', '--store', 'data'))['broker'], undefined);
});
