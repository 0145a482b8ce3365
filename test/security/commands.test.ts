// `gantry users` and `gantry acl` against two brokers with access control.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Gantry } from '../monitoring/gantry.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, grant, ok, SHOP, sendFields } from './configured-cluster.ts';

const SIGNED = { ROCKETMQ_ACCESS_KEY: ADMIN.accessKey, ROCKETMQ_SECRET_KEY: ADMIN.secretKey };

async function twoBrokers(t: TestContext, second: Record<string, string> = {}) {
  const world = new ConfiguredCluster(t);
  const a = await world.broker(ACL_CONF);
  const b = await world.broker({ ...ACL_CONF, brokerName: 'b', ...second }, '/store-b');
  const gantry = new Gantry(world.namesrvAddr, { ...SIGNED, GANTRY_PASSWORD: SHOP.secretKey });
  return { world, a, b, gantry, admin: world.asker(a.address, ADMIN) };
}

test('a user is created, allowed, given a new password and deleted on all brokers', async (t) => {
  const { world, a, b, gantry } = await twoBrokers(t);
  const askAs = (secretKey: string) => world.asker(b.address, { ...SHOP, secretKey })('GET_BROKER_CONFIG');
  assert.deepEqual(await gantry.json('users create shop'), { changed: [a.address, b.address], failed: [] });
  assert.match((await askAs(SHOP.secretKey)).remark!, /no matched policies/);
  await gantry.run('acl set shop Cluster:DefaultCluster topic:orders* --allow get,Pub');
  await ok(askAs(SHOP.secretKey));
  assert.match(await gantry.run('acl'), /^shop +Topic:orders\* +Allow +Get,Pub +anywhere +custom +all$/m);
  assert.doesNotMatch(await gantry.run('users --json'), /secret|password/);

  const folder = mkdtempSync(join(tmpdir(), 'gantry-users-'));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'password'), 'nëw secret\r\nsecond line');
  await gantry.run(`users set shop --password-file ${join(folder, 'password')}`);
  assert.match((await askAs(SHOP.secretKey)).remark!, /signature/);
  await ok(askAs('nëw secret'));

  assert.match(await gantry.run('acl delete shop Cluster:Default', 1), /no custom entry for Cluster:Default;/);
  await gantry.run('acl delete shop Cluster:DefaultCluster');
  assert.match((await askAs('nëw secret')).remark!, /no matched policies/);
  await gantry.run('users delete shop');
  assert.match(await gantry.run('users delete shop', 1), /there is no user shop/);
});

test('a password on the command line is refused and not repeated', async (t) => {
  const { world } = await twoBrokers(t);
  const gantry = new Gantry(world.namesrvAddr, SIGNED);
  for (const words of ['create shop -p hunter2', 'set shop --password=hunter2', 'create shop hunter2']) {
    assert.doesNotMatch(await gantry.run(`users ${words}`, 2), /hunter2/);
  }
  assert.match(await gantry.run('users create shop', 2), /no terminal.*GANTRY_PASSWORD/);
});

test('a broker that refuses is named, and the others are changed all the same', async (t) => {
  const other = JSON.stringify({ ...ADMIN, secretKey: 'another' });
  const { a, b, gantry } = await twoBrokers(t, { innerClientAuthenticationCredentials: other });
  const { changed, failed } = await gantry.json('users create shop', 1);
  assert.deepEqual([changed, failed.length, failed[0].address], [[a.address], 1, b.address]);
  assert.match(failed[0].error, /check signature failed/);
  assert.match(await gantry.run('users show shop', 1), new RegExp(`^shop +normal +enabled +${a.address}$`, 'm'));
});

test('explain names the entry that decides a real request, and copy makes the brokers agree', async (t) => {
  const { world, a, b, gantry, admin } = await twoBrokers(t);
  await createShop(admin);
  await grant(admin, 'Topic:orders', 'Pub', { decision: 'Deny', sourceIps: ['127.0.0.0/8'] });
  const sent = await world.asker(a.address, SHOP)('SEND_MESSAGE_V2', sendFields('orders'), 'x');
  assert.match(sent.remark!, /the decision is deny/);
  const explain = async (words: string): Promise<unknown[]> =>
    (await gantry.json(`acl explain shop ${words}`)).map(({ allowed, reason, servers }: Record<string, unknown>) => [
      allowed,
      reason,
      servers,
    ]);
  assert.deepEqual(await explain('Topic:orders --action Pub --from 127.0.0.1'), [
    [false, 'the entry "Deny Pub on Topic:orders from 127.0.0.0/8"', [a.address]],
    [false, 'there is no such user', [b.address]],
  ]);
  await gantry.run(`users copy ${a.address}`);
  const both = [a.address, b.address];
  assert.deepEqual(await explain('Topic:%RETRY%shop --action Sub,Delete --from 10.0.0.1'), [
    [true, 'the entry "Allow Sub on Group:shop*"', both],
    [false, 'no entry matches', both],
  ]);
  await ok(world.asker(b.address, SHOP)('GET_ALL_TOPIC_CONFIG'));
  assert.match(await gantry.run('acl explain shop Topic:orders', 1), /--from/);
});

test('callers cannot lock themselves out, and an entry that would match nothing is refused', async (t) => {
  const { gantry, admin } = await twoBrokers(t);
  await createShop(admin);
  for (const words of [`set ${ADMIN.accessKey} --enabled false`, `delete ${ADMIN.accessKey}`]) {
    assert.match(await gantry.run(`users ${words}`, 1), /would lock itself out/);
  }
  assert.match(await gantry.run('acl set shop Topic:a,Topic:b --deny Pub', 2), /has a comma/);
  assert.match(await gantry.run('acl explain User:shop Group:shop --action Sub'), /allowed/);
});

test('without credentials, the commands that examine a cluster say how to give them, and nothing else', async (t) => {
  const { world } = await twoBrokers(t);
  for (const environment of [{}, { ...SIGNED, ROCKETMQ_SECRET_KEY: 'wrong' }]) {
    const gantry = new Gantry(world.namesrvAddr, environment);
    for (const words of ['replicas', 'controllers', 'doctor', 'status', 'trace k']) {
      const output = (await gantry.run(words, 1)) + gantry.stderr;
      assert.match(output, /ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY/, words);
      assert.doesNotMatch(output, /registers only|-a names|hangs|network|\w\.\.\s/, words);
    }
  }
});
