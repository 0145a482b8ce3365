// Gantry's commands for administrators, against Java's name server and brokers.

import assert from 'node:assert/strict';
import { Gantry } from '../../monitoring/gantry.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, ok, SHOP, sendFields } from '../../security/configured-cluster.ts';
import type { Env, Scenario } from '../runner.ts';

async function run(env: Env): Promise<void> {
  const world = new ConfiguredCluster();
  const a = await env.startBroker('java', { conf: ACL_CONF, brokerName: 'a' });
  const b = await env.startBroker('java', { conf: ACL_CONF, brokerName: 'b', namesrvAddr: a.namesrvAddr });
  const gantry = new Gantry(a.namesrvAddr, {
    ROCKETMQ_ACCESS_KEY: ADMIN.accessKey,
    ROCKETMQ_SECRET_KEY: ADMIN.secretKey,
    GANTRY_PASSWORD: SHOP.secretKey,
  });
  const send = (address: string) =>
    world.asker(address, SHOP)('SEND_MESSAGE_V2', { ...sendFields('ledger'), n: '__syslo__global__' }, 'x');
  try {
    await gantry.run('users create shop -b a');
    await gantry.run('acl set shop Topic:led* Group:shop --allow Pub,Sub -b a');
    await gantry.run(`users copy ${a.brokerAddr}`);
    assert.match(await gantry.run('acl'), /^shop +Topic:led\* +Allow +Pub,Sub +anywhere +custom +all$/m);
    assert.match(await gantry.run('acl explain shop Topic:ledger --action Pub'), /allowed +the entry .* all$/m);

    await gantry.run('topics static ledger --queues 2 --on a');
    await ok(send(a.brokerAddr));
    await gantry.run('topics static ledger --on b');
    assert.equal((await ok(send(b.brokerAddr))).ext['queueOffset'], '10000');
    assert.notEqual((await send(a.brokerAddr)).code, 0);

    await gantry.run('groups mode shop ledger pop');
    await gantry.run('writes stop -b b');
    await gantry.run('kv set space key value');
    assert.match(await gantry.run('kv get space'), /^key +value +all$/m);
    await gantry.run('acl delete shop Group:shop');
    await gantry.run('users set shop --enabled false');
    assert.match(await gantry.run('users'), /^shop +normal +disabled +all$/m);
    await gantry.run('users delete shop');
  } finally {
    await world.close();
  }
}

export const adminCommands: Scenario = { name: "Gantry's commands manage users, ACLs and static topics of Java", run };
