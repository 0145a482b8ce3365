import assert from 'node:assert/strict';
import { PropertyName } from '../../../src/message/index.ts';
import { createGroup } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const LEASE_MS = 30_000;
const KINDS = [
  ['without order', {}],
  ['by key', { order: true, gantryOrder: 'key' }],
  ['by queue', { order: true, gantryOrder: 'queue' }],
] as const;

for (const [kind, fields] of KINDS) {
  const wants = { ...fields, gantryLease: true, invisibleTime: LEASE_MS };

  const begin = async (s: Scenario) => {
    const pops = new RawPops(s.operator, 'workers', TOPIC);
    const next = (): Promise<Popped> => s.until(async () => (await pops.pop(wants))?.[0], 500);
    const staysEmpty = async (ms: number): Promise<void> => {
      for (const end = s.time.elapsed + ms; s.time.elapsed < end; await s.time.sleep(500)) {
        assert.deepEqual(await s.until(() => pops.pop(wants)), []);
      }
    };
    const outage = async (): Promise<void> => {
      const master = await s.master();
      await master.stop();
      await s.time.sleep(2 * LEASE_MS);
      master.start();
    };
    await createGroup(s, 'workers');
    await s.send();
    return { pops, next, staysEmpty, outage, job: await next() };
  };

  scenario(`an outage that outlasts a lease ${kind} repeats nothing`, { mode: 'single' }, async (s) => {
    const { job, outage, pops, staysEmpty } = await begin(s);
    await outage();
    await staysEmpty(3500);
    assert.notEqual(await pops.change(job, LEASE_MS), 'lost');
    // The consumer has missed that answer, and asks again.
    const renewed = await pops.change(job, LEASE_MS);
    assert.ok(typeof renewed === 'object');
    await staysEmpty(15_000);
    await outage();
    await staysEmpty(3500);
    assert.ok(await pops.ack(renewed));
    await staysEmpty(20_000);
  });

  scenario(`a lease ${kind} that nobody renews is lost`, { mode: 'single' }, async (s) => {
    const { job, next, outage, pops } = await begin(s);
    await outage();
    assert.equal((await next()).body, job.body);
    assert.equal(await pops.change(job, LEASE_MS), 'lost');
    await outage();
    assert.equal(await s.until(() => pops.change(job, LEASE_MS)), 'lost');
  });

  scenario(`a back-off ${kind} survives a failover with its error`, { mode: 'controller' }, async (s) => {
    const { job, next, pops } = await begin(s);
    const failedAt = s.time.elapsed;
    await pops.change(job, 40_000, { gantryFailed: true, gantryLastError: 'out of stock' });
    await s.time.sleep(1000);
    (await s.master()).end('kill');
    assert.equal((await next()).message.properties.get(PropertyName.LAST_ERROR), 'out of stock');
    assert.ok(s.time.elapsed - failedAt > 39_000);
  });

  if (!('order' in fields)) continue;

  for (const mode of ['controller', 'dledger'] as const) {
    scenario(`a new ${mode} master adopts a lease ${kind} that it has not heard of`, { mode }, async (s) => {
      const { job, next, pops, staysEmpty } = await begin(s);
      const [, third] = await s.send(2);
      await s.time.sleep(1000);
      await pops.ack(job);
      const running = await next();
      (await s.master()).end('kill');
      await staysEmpty(1);
      assert.notEqual(await s.until(() => pops.change(running, LEASE_MS)), 'lost');
      await staysEmpty(15_000);
      await pops.ack(running);
      assert.equal((await next()).body, third);
    });
  }
}

scenario('a consumer that unregisters first gets the answers to its waiting pops', { mode: 'single' }, async (s) => {
  const answers = new Map<string, Popped[] | undefined>();
  for (const group of ['leaving', 'staying']) {
    await createGroup(s, group);
    const pop = new RawPops(s.operator, group, TOPIC).pop({ pollTime: 20_000, invisibleTime: LEASE_MS });
    void pop.then((popped) => answers.set(group, popped));
  }
  await s.time.sleep(300);
  await s.operator.ask('UNREGISTER_CLIENT', { clientID: 'one', consumerGroup: 'leaving' });
  await s.time.sleep(1);
  assert.deepEqual([...answers], [['leaving', []]]);
});

scenario('a retry still arrives after its group has become ordered by key', { mode: 'single' }, async (s) => {
  const pops = new RawPops(s.operator, 'workers', TOPIC);
  const wants = { order: true, gantryOrder: 'key', invisibleTime: 1000 };
  await createGroup(s, 'workers');
  const [body] = await s.send();
  await pops.pop({ invisibleTime: 1000 });
  for (const attempts of [1, 2]) {
    const retry = await s.until(async () => (await pops.pop(wants))?.[0]);
    assert.deepEqual([retry.body, retry.message.reconsumeTimes], [body, attempts]);
    if (attempts === 2) await pops.ack(retry);
  }
  await s.time.sleep(10_000);
  assert.deepEqual(await pops.pop(wants), []);
});

scenario('the last attempts of unordered pops come alone', { mode: 'single' }, async (s) => {
  const pops = new RawPops(s.operator, 'workers', TOPIC);
  await createGroup(s, 'workers', { retryMaxTimes: 2 });
  await s.send(2);
  for (const count of [2, 2, 1]) {
    assert.equal((await pops.pop({ invisibleTime: 1000 }))!.length, count);
    await s.time.sleep(20_000);
  }
});
