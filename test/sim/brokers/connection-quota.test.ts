import assert from 'node:assert/strict';
import { Producer } from '../../../src/client/index.ts';
import { GrpcClient } from './grpc-client.ts';
import type { Machine } from './machine.ts';
import { attempt } from './operator.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const SHOP = { accessKey: 'shop', secretKey: 'shop-password' };

async function limitShop({ operator }: Scenario): Promise<void> {
  await operator.ask(
    'AUTH_CREATE_USER',
    { username: 'shop' },
    { username: 'shop', password: SHOP.secretKey, userType: 'Normal' },
  );
  const entries = [{ resource: `Topic:${TOPIC}`, actions: ['Pub'], decision: 'Allow' }];
  await operator.ask(
    'AUTH_CREATE_ACL',
    { subject: 'User:shop' },
    { subject: 'User:shop', policies: [{ policyType: 'Custom', entries }] },
  );
  await operator.admin.setQuota('User:shop', { connections: 1 });
}

async function senderOn(s: Scenario, machine: Machine, proxy: Machine | undefined): Promise<() => Promise<boolean>> {
  if (proxy !== undefined) {
    const client = new GrpcClient(machine, [proxy], SHOP);
    return () => client.send(TOPIC, 'x');
  }
  const producer = new Producer({ ...s.clientOptions(machine), credentials: SHOP, group: 'shop' });
  await producer.start();
  return async () => (await attempt(producer.send({ topic: TOPIC, body: 'x' }))) !== undefined;
}

for (const protocol of ['remoting', 'gRPC']) {
  const title = `over ${protocol}, an idle connection keeps its place in a user's limit, and a dead one loses it`;
  scenario(title, { mode: 'single', hasUsers: true }, async (s) => {
    await limitShop(s);
    const proxy = protocol === 'gRPC' ? await s.startProxy() : undefined;
    const machine = s.machine();
    await s.until(await senderOn(s, machine, proxy));
    const second = await senderOn(s, s.machine(), proxy);
    for (const end = s.time.elapsed + 20_000; s.time.elapsed < end; await s.time.sleep(1000)) {
      assert.equal(await second(), false);
    }
    machine.end('power cut');
    const diedAt = s.time.elapsed;
    await s.until(second);
    assert.ok(s.time.elapsed - diedAt < 15_000, "it has waited for TCP's keep-alive");
  });
}
