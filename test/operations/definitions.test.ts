// Definitions hold on every master: when a broker creates something, and in a file.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { base, Run, startServer, succeed } from '../../src/cli/run.test.support.ts';
import { loadDefinitions } from '../../src/client/definitions/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { RequestCode, type Responder, ResponseCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, ok, SHOP, sendFields } from '../security/configured-cluster.ts';

const FILE = `topics:
  orders: { queues: 2, keep: 2h }
groups:
  shop: { orderly: key, retries: 3, handlerMinutes: 20, retryDelaysMs: [1000, 5000] }
users:
  shop:
    password: { env: SHOP }
    acl:
      - { resource: "Topic:orders", allow: [Sub, Pub] }
quotas:
  User:shop: { sendMessages: 50 }
`;

function fileWith(text: string | Buffer): string {
  writeFileSync(`${base}/definitions.yaml`, text);
  return `${base}/definitions.yaml`;
}

/** Only the first broker has the definitions. */
async function twoBrokers(world: ConfiguredCluster) {
  const a = await world.broker(ACL_CONF);
  const b = await world.broker({ ...ACL_CONF, brokerName: 'b' }, '/b');
  const keys = { ROCKETMQ_ACCESS_KEY: ADMIN.accessKey, ROCKETMQ_SECRET_KEY: ADMIN.secretKey, SHOP: SHOP.secretKey };
  const gantry = new Gantry(world.namesrvAddr, keys);
  await gantry.run(`definitions apply ${fileWith(FILE)} -b a --yes`);
  return { a, b, gantry, askA: world.asker(a.address, ADMIN), askB: world.asker(b.address, ADMIN) };
}

function heartbeat(groupName: string): object {
  const consumer = { groupName, consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING', subscriptionDataSet: [] };
  return { clientID: 'c', consumerDataSet: [consumer], producerDataSet: [] };
}

test('an added broker takes groups and topics from the others, doctor names the rest, and apply adds it', async (t) => {
  const { a, askB, b, gantry } = await twoBrokers(new ConfiguredCluster(t));
  await ok(askB('HEART_BEAT', {}, heartbeat('shop')));
  assert.deepEqual(b.internals.groups.find('shop'), a.internals.groups.find('shop'));
  const sends = await Promise.all([0, 1, 2].map(() => ok(askB('SEND_MESSAGE_V2', sendFields('orders'), 'x'))));
  assert.deepEqual(
    sends.map(({ ext }) => ext['queueOffset']),
    ['0', '1', '2'],
  );
  assert.deepEqual(b.internals.topics.select('orders'), a.internals.topics.select('orders'));

  const all: Array<{ findings: Array<{ id: string; text: string }> }> = await gantry.json('doctor --timeout 30s', 1);
  assert.deepEqual(
    all
      .flatMap(({ findings }) => findings)
      .filter(({ id }) => id === 'definitions-differ')
      .map(({ text }) => text),
    ['The user shop exists on a, but not on b.', 'The quota User:shop exists on a, but not on b.'],
  );
  assert.doesNotMatch(await gantry.run(`definitions apply ${fileWith(FILE)}`), /shop-secret/);
  assert.match(await gantry.run(`definitions apply ${fileWith(FILE)} --yes`), /Made 2 changes/);
  const exported = await gantry.run('definitions export');
  assert.equal(gantry.stderr, '');
  assert.doesNotMatch(exported, /-secret/);
  assert.match(await gantry.run(`definitions apply ${fileWith(exported)}`), /^Nothing to change/);
});

test('a silent master does not keep a group from being created, and its late answer still counts', async (t) => {
  const world = new ConfiguredCluster(t);
  const a = await world.broker({});
  const b = await world.broker({ brokerName: 'b' }, '/b');
  const asked: Responder[] = [];
  a.server.register(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, (request) => {
    const responder = request.defer();
    // A master that has just joined also asks for all groups.
    if (request.header.get('gantryGroup') === 'shop') asked.push(responder);
  });
  await ok(world.asker(b.address)('HEART_BEAT', {}, heartbeat('shop')));
  assert.equal(b.internals.groups.find('shop')?.consumeMessageOrderly, false);
  const body = JSON.stringify({ subscriptionGroupTable: { shop: { consumeMessageOrderly: true } } });
  (await until(() => asked[0])).respond(ResponseCode.SUCCESS, null, null, Buffer.from(body));
  await until(() => b.internals.groups.find('shop')?.consumeMessageOrderly);
});

test('heartbeats that have waited for the same answer are not all handled in one turn', async (t) => {
  const world = new ConfiguredCluster(t);
  const a = await world.broker({});
  const b = await world.broker({ brokerName: 'b' }, '/b');
  a.server.register(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, (request) => void request.defer());
  const perTurn = [0];
  b.internals.consumers.onMemberChange((_group, _id, how) => {
    if (how !== 'joined') return;
    if (perTurn[perTurn.length - 1]!++ === 0) setImmediate(() => perTurn.push(0));
    // This makes each heartbeat longer than a time slice.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  });
  const members = Array.from({ length: 20 }, (_, i) => ({ ...heartbeat('shop'), clientID: `c${i}` }));
  await Promise.all(members.map((member) => ok(world.asker(b.address)('HEART_BEAT', {}, member))));
  assert.equal(b.internals.consumers.find('shop')!.channels.size, members.length);
  assert.ok(Math.max(...perTurn) < members.length, perTurn.join());
});

test('a mistake in a file names its line', async () => {
  for (const [right, wrong, message] of [
    ['queues', 'queus', /line 2: .*did you mean queues/],
    ['2h', 'long', /line 2: keep/],
    ['retries: 3', 'retries: 3, retries: 4', /line 4: retries appears twice/],
    ['5000]', '5,000]', /line 4: .*without separators/],
    ['[1000, 5000]', '{ initial: 50, max: 10, multiplier: 2 }', /line 4: max must be .* from 50/],
    ['{ env: SHOP }', 'hunter2', /line 7: a password is a reference/],
    ['Pub]', 'Publish]', /line 9: allow must be one of/],
    ['User:shop', 'Group:shop', /line 11: a group has no limit sendMessages/],
  ] as const) {
    await assert.rejects(
      loadDefinitions(fileWith(FILE.replace(right, wrong)), { fs: nodeFileSystem, environment: {} }),
      message,
    );
  }
});

test('a file means the same with other line ends, non-breaking spaces, a last separator, or in UTF-16', async () => {
  const load = (text: string | Buffer) => loadDefinitions(fileWith(text), { fs: nodeFileSystem, environment: {} });
  const forms = [
    FILE.replaceAll('\n', '\r'),
    FILE.replaceAll(' ', '\u00a0'),
    `${FILE}\n---\n`,
    Buffer.from(`\ufeff${FILE}`, 'utf16le'),
  ];
  for (const form of forms) assert.deepEqual(await load(form), await load(FILE));
});

test('a file may come through a pipe, with aliases, null, and a time in another unit', async (t) => {
  const broker = await startBroker({ definitions: fileWith(FILE) });
  t.after(() => broker.stop());
  const text =
    'topics:\n  orders: &usual { queues: 2, keep: 120m, type: null }\n  bills: *usual\n  plain: ~\nusers: null';
  const { changes } = JSON.parse(
    await succeed(['definitions', 'apply', '-', '--json', '-n', broker.namesrvAddress], text),
  );
  assert.deepEqual(
    changes.map(({ name }: { name: string }) => name),
    ['bills', 'plain'],
  );
  assert.match(changes[0].text, /readQueues 2/);
});

test('a file of nearly 64 MiB is read', async () => {
  const path = fileWith(`${`#${'x'.repeat(1022)}\n`.repeat(63 * 1024)}topics: { last: {} }`);
  assert.match(JSON.stringify(await loadDefinitions(path, { fs: nodeFileSystem, environment: {} })), /"last"/);
});

test('a wrong or oversized file is refused before it exhausts a small heap', async () => {
  const nested = Array.from({ length: 30 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]\n`).join('');
  for (const [text, message] of [
    ['{"topic":"orders","keys":["a","b"]}\n'.repeat(100_000), /line 2: /],
    [`a:\n${'  b: c: d\n'.repeat(10_000)}`, /line 2: Nested mappings/],
    [`[${'1,'.repeat(2_000_000)}]`, /does not fit into memory/],
    [`a0: &a0 x\n${nested}`, /the aliases stand for more than/],
    [' '.repeat(65 * 1024 * 1024), /larger than 64 MiB/],
  ] as const) {
    const run = new Run(['definitions', 'apply', '-', '-n', '127.0.0.1:1'], {
      NODE_OPTIONS: '--max-old-space-size=128',
    });
    run.child.stdin.end(text);
    await run.end();
    assert.match(run.stderr, message);
  }
});

test('gantry start and the test broker get the same from one file', async (t) => {
  const definitions = fileWith(FILE);
  const broker = await startBroker({ definitions });
  t.after(() => broker.stop());
  const { namesrv, run } = await startServer(`${base}/store`, '--proxy-port', '0', '--definitions', definitions);
  t.after(() => run.stop());
  const exported = await new Gantry(namesrv).json('definitions export');
  assert.deepEqual(exported.topics, { orders: { queues: 2, keep: '2h' } });
  assert.deepEqual(await new Gantry(broker.namesrvAddress).json('definitions export'), exported);
});
