// `gantry jobs` and `gantry reset --drop-retries`, as an operator runs them against two masters.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { AdminClient, Producer, PushConsumer, SimpleConsumer, Worker } from '../../src/client/index.ts';
import { HOUR_MS, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import type { JobList } from '../../src/protocol/index.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  createTopic,
  grant,
  SHOP,
} from '../security/configured-cluster.ts';
import { Gantry } from './gantry.ts';

const topic = 'orders';
const group = 'shop-mail';
const FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;

/** Each broker has three waiting jobs, with keys such as `a0`. Those that end in 0 have another error than the rest. */
async function withWaitingJobs(t: TestContext, names: readonly string[], conf: Record<string, string> = {}) {
  const world = new ConfiguredCluster(t);
  const credentials = 'authenticationEnabled' in conf ? ADMIN : undefined;
  const brokers = [];
  for (const brokerName of names) {
    const broker = await world.broker({ ...conf, brokerName }, `/store-${brokerName}`);
    await createTopic(world.asker(broker.address, credentials), topic);
    brokers.push(broker);
  }
  const base = { namesrvAddr: world.namesrvAddr, credentials, logger: silentLogger, requestTimeoutMs: 60_000 };
  const started = async <C extends { start(): Promise<void>; close(): Promise<unknown> }>(client: C): Promise<C> => {
    world.atEnd.push(() => client.close());
    await client.start();
    return client;
  };
  const admin = await started(new AdminClient(base));
  await until(async () => (await admin.topicRoute(topic))?.queueDatas.length === names.length);
  await admin.createSubscriptionGroup(group);
  const producer = await started(new Producer({ ...base, group: 'shop', sendTimeoutMs: 60_000 }));
  const ids: Record<string, string> = {};
  for (const brokerName of names) {
    for (const key of [0, 1, 2].map((at) => `${brokerName}${at}`)) {
      const queue = { topic, brokerName, queueId: 0 };
      ids[key] = (await producer.send({ topic, body: key, keys: key }, { queue })).msgId;
    }
  }
  const retried: string[] = [];
  const worker = new Worker({
    ...base,
    ...FIRST,
    group,
    retryDelayMs: HOUR_MS / 2,
    handler(message) {
      if (message.reconsumeTimes > 0) return void retried.push(message.text());
      throw new Error(message.text().endsWith('0') ? 'no such user' : 'ECONNREFUSED');
    },
  });
  worker.subscribe(topic);
  await started(worker);
  await until(async () => (await admin.listJobs(group).catch(() => undefined))?.waiting === 3 * names.length);
  const waitingKeys = async () => (await admin.listJobs(group, { state: 'waiting' })).jobs.map(({ key }) => key).sort();
  const gantry = new Gantry(world.namesrvAddr);
  return { admin, base, brokers, gantry, ids, retried, started, waitingKeys, worker, world };
}

test('jobs list counts by error, selects, and pages over two brokers', async (t) => {
  const { gantry, ids } = await withWaitingJobs(t, ['a', 'b']);
  const text = await gantry.run(`jobs list ${group}`);
  assert.match(
    text,
    /^0 running jobs, 6 waiting\.\n\nWAITING +LAST ERROR\n +4 +Error: ECONNREFUSED\n +2 +Error: no such/,
  );
  assert.match(text, new RegExp(`^orders +${ids['b0']} +b0 +waiting +2 .* Error: no such user$`, 'm'));
  assert.doesNotMatch(text, /next page/);

  const keysOf = async (words: string) =>
    ((await gantry.json(`jobs list ${group} ${words}`)) as JobList).jobs.map(({ key }) => key).sort();
  assert.deepEqual(
    {
      error: await keysOf('--error USER'),
      key: await keysOf('--key a1'),
      id: await keysOf(`--id ${ids['b2']}`),
      running: await keysOf('--state running'),
      both: await keysOf(`--topic ${topic} --key a1 --error user`),
    },
    { error: ['a0', 'b0'], key: ['a1'], id: ['b2'], running: [], both: [] },
  );

  const pages: JobList[] = [await gantry.json(`jobs list ${group} --count 2`)];
  while (pages.at(-1)!.next)
    pages.push(await gantry.json(`jobs list ${group} --count 2 --after ${pages.at(-1)!.next}`));
  const jobs = pages.flatMap((page) => page.jobs);
  assert.deepEqual(
    { waiting: pages.map(({ waiting }) => waiting), jobs: jobs.map((job) => `${job.brokerName} ${job.key}`).sort() },
    { waiting: [6, 6, 6], jobs: Object.keys(ids).map((key) => `${key[0]} ${key}`) },
  );
  assert.ok(jobs.every(({ dueMs }, at) => at === 0 || jobs[at - 1]!.dueMs <= dueMs));
  assert.ok((await gantry.run(`jobs list ${group} --count 2`)).endsWith(`add: --after '${pages[0]!.next}'\n`));
});

test('an action is a preview without --yes, and with it changes the selected jobs of both brokers', async (t) => {
  const { gantry, retried, waitingKeys } = await withWaitingJobs(t, ['a', 'b']);
  for (const [action, would] of Object.entries({ retry: 'run now', drop: 'be dropped', 'dead-letter': 'go to the' })) {
    const preview = await gantry.run(`jobs ${action} ${group} --error user`);
    assert.match(preview, new RegExp(`^2 jobs would ${would}[^]*Nothing was changed. Add --yes`));
    const { changed, written } = await gantry.json(`jobs ${action} ${group}`);
    assert.deepEqual({ changed, written }, { changed: 6, written: false });
  }
  assert.equal((await waitingKeys()).length, 6);

  assert.match(await gantry.run(`jobs dead-letter ${group} --error user --yes`), /^Done: 2 jobs moved to the dead/);
  assert.match(await gantry.run(`jobs drop ${group} --key b1 --yes`), /^Done: 1 job dropped\./);
  assert.deepEqual(await waitingKeys(), ['a1', 'a2', 'b2']);
  const { changed, written } = await gantry.json(`jobs retry ${group} --yes`);
  assert.deepEqual({ changed, written }, { changed: 3, written: true });
  await until(() => retried.length >= 3);
  assert.deepEqual(
    { retried: retried.sort(), waiting: await waitingKeys() },
    { retried: ['a1', 'a2', 'b2'], waiting: [] },
  );
  await until(async () => /^shop-mail +2\b/m.test(await gantry.run('dead-letters')));
  assert.match(await gantry.run(`jobs retry ${group} --yes`), /^Done: 0 jobs/);
});

test('jobs exits with 2 for a mistaken call, and with 1 for what it cannot do', async (t) => {
  const { base, gantry, started, waitingKeys } = await withWaitingJobs(t, ['a']);
  for (const words of ['drop', `drop ${group} --state failed --yes`, `list ${group} --count many`]) {
    await gantry.run(`jobs ${words}`, 2);
  }
  assert.match(await gantry.run('jobs list nobody', 1), /no group nobody/);
  assert.match(await gantry.run(`jobs drop ${group} --topic nothing --yes`, 1), /nothing/);

  let pulled = 0;
  const puller = new PushConsumer({ ...base, ...FIRST, group: 'puller', handler: () => void pulled++ });
  puller.subscribe(topic);
  await started(puller);
  await until(() => pulled === 3);
  await puller.close();
  assert.match(await gantry.run('jobs retry puller --yes', 1), /puller pulls orders.*Worker/);
  assert.match(await gantry.run(`reset puller ${topic} --to end --drop-retries --yes`, 1), /it pulls/);
  assert.deepEqual(await waitingKeys(), ['a0', 'a1', 'a2']);
});

test('jobs exits with 1 and names a job that stays', async (t) => {
  const { admin, base, brokers, gantry, ids, started } = await withWaitingJobs(t, ['a']);
  // The timer refuses the copies, which then wait at a delay level.
  const isFar = (slotMs: number): boolean => slotMs > Date.now() + HOUR_MS;
  t.mock.method(brokers[0]!.internals.timer, 'pendingAt', (slotMs: number) => (isFar(slotMs) ? 2 ** 40 : 0));
  const handler = () => Promise.reject(new Error('later'));
  const worker = new Worker({ ...base, ...FIRST, group: 'slow', retryDelayMs: 2 * HOUR_MS, handler });
  worker.subscribe(topic);
  await started(worker);
  await until(async () => (await admin.listJobs('slow').catch(() => undefined))?.waiting === 3);
  const text = await gantry.run('jobs drop slow --key a1 --yes', 1);
  assert.match(text, new RegExp(`^0 jobs dropped.\\nUnchanged: 1 job, because .*delay level.*${ids['a1']}`));
  assert.match(gantry.stderr, /not all waiting jobs were changed/);
  const reset = await gantry.run(`reset slow ${topic} --to end --drop-retries --yes`);
  assert.match(
    reset,
    /It drops 0 retries\.\nUnchanged: 3 jobs.*\nThe offsets are reset, but the unchanged jobs will still run/,
  );
});

test('--id and --key may be repeated, any other selecting option may not, and --limit holds over two brokers', async (t) => {
  const { gantry, ids, waitingKeys, world } = await withWaitingJobs(t, ['a', 'b']);
  const repeats = ['--error user --error REFUSED', '--topic a --topic b', '--state waiting --state running'];
  for (const words of [...repeats, '--limit 1 --limit 9', '-b a -b b', '--cluster a --cluster b']) {
    assert.match(await gantry.run(`jobs drop ${group} ${words} --yes`, 2), /is given more than once/);
  }
  assert.match(
    await gantry.run(`jobs drop ${group} --id ${ids['a0']} --id ${ids['b0']} --timeout 20s --timeout 30s --yes`),
    /^Done: 2 jobs dropped/,
  );
  assert.deepEqual((await gantry.json(`jobs list ${group} --key a1 --key b2`)).waiting, 2);
  // A script may override what its wrapper has set, as in every other command.
  const overridden = await gantry.json(`jobs list ${group} -n 127.0.0.1:1 -n ${world.namesrvAddr} --count 9 --count 1`);
  assert.equal(overridden.jobs.length, 1);
  assert.match(await gantry.run(`jobs drop ${group} --limit 3`), /^3 jobs would be dropped/);
  assert.match(await gantry.run(`jobs drop ${group} --limit 3 --yes`), /^Done: 3 jobs dropped/);
  assert.equal((await waitingKeys()).length, 1);
});

test('an id or key that matches nothing is named, with exit code 0 and without "Done"', async (t) => {
  const { gantry } = await withWaitingJobs(t, ['a', 'b']);
  const text = await gantry.run(`jobs drop ${group} --key b1 --key c1 --yes`);
  assert.match(text, /^1 job dropped\.\nNo selected job has the key "c1"\. "gantry trace" .*"gantry cancel"/);
  assert.deepEqual((await gantry.json(`jobs retry ${group} --id 17 --yes`)).unmatched, { msgIds: ['17'], keys: [] });
  assert.match(await gantry.run(`jobs list ${group} --id 17`), /No selected job has the id 17\./);
});

test('a running job that --id names makes the command fail, and one that --key names does not', async (t) => {
  const { admin, base, gantry, ids, started } = await withWaitingJobs(t, ['a']);
  const releases: Array<() => void> = [];
  const worker = new Worker({
    ...base,
    ...FIRST,
    group: 'busy',
    handler: () => new Promise<void>((resolve) => releases.push(resolve)),
  });
  worker.subscribe(topic);
  await started(worker);
  await until(async () => (await admin.listJobs('busy').catch(() => undefined))?.running === 3);
  try {
    assert.match(
      await gantry.run(`jobs drop busy --id ${ids['a0']} --yes`, 1),
      /^0 jobs dropped\.\nUnchanged: 1 running job/,
    );
    assert.match(gantry.stderr, /it is running.*dead-letters move/);
    assert.match(await gantry.run('jobs drop busy --key a0 --yes'), /^0 jobs dropped\.\nUnchanged: 1 running job/);
  } finally {
    await until(() => releases.length === 3);
    for (const release of releases) release();
  }
});

test("a simple consumer's jobs change only with --with-held", async (t) => {
  const { base, gantry, ids, started } = await withWaitingJobs(t, ['a']);
  const simple = await started(new SimpleConsumer({ ...base, ...FIRST, group: 'simple' }));
  await simple.subscribe(topic);
  await until(async () => (await simple.receive(1, HOUR_MS)).length > 0);
  assert.match(await gantry.run('jobs drop simple --yes'), /^Done: 0 jobs dropped\.\nUnchanged: 1 job .* --with-held/);
  await gantry.run(`jobs drop simple --id ${ids['a0']} --yes`, 1);
  assert.match(gantry.stderr, /add --with-held to change it/);
  assert.match(await gantry.run('jobs drop simple --with-held --yes'), /^Done: 1 job dropped\.\n$/);
});

test('a reset names the retries that stay, and drops them only with --drop-retries and --yes', async (t) => {
  const { gantry, waitingKeys, worker } = await withWaitingJobs(t, ['a', 'b']);
  await worker.close();
  const reset = `reset ${group} ${topic}`;
  assert.match(await gantry.run(`${reset} --to start`), /6 retries stay.* 6 of them again, so those run twice/);
  assert.match(await gantry.run(`${reset} --to end --yes`), /6 retries stay, and will still run.*--drop-retries/);
  assert.match(await gantry.run(`${reset} --to end --drop-retries`), /It drops 6 retries\.\nNothing was changed/);
  const { dropped, retries, written } = await gantry.json(`${reset} --to end`);
  assert.deepEqual({ count: retries.count, dropped, written }, { count: 6, dropped: undefined, written: false });
  assert.match(await gantry.run(`${reset} --to end --queue 0 --drop-retries --yes`, 1), /reset all queues/);
  assert.equal((await waitingKeys()).length, 6);

  assert.equal((await gantry.json(`${reset} --to end --drop-retries --yes`)).dropped, 6);
  assert.deepEqual(await waitingKeys(), []);
  assert.doesNotMatch(await gantry.run(`${reset} --to end`), /retr/);
});

test('the preview of a reset has the counts of its result, with and without order', async (t) => {
  const { admin, base, gantry, started, worker } = await withWaitingJobs(t, ['a', 'b']);
  await worker.close();
  const handler = () => Promise.reject(new Error('later'));
  const ordered = new Worker({ ...base, ...FIRST, group: 'ordered', order: 'queue', retryDelayMs: HOUR_MS, handler });
  ordered.subscribe(topic);
  await started(ordered);
  await until(async () => (await admin.listJobs('ordered').catch(() => undefined))?.waiting === 2);
  for (const [name, counts] of Object.entries({
    [group]: { dropped: 6, skipped: 0 },
    ordered: { dropped: 0, skipped: 6 },
  })) {
    for (const yes of ['', ' --yes']) {
      const { dropped, skipped } = await gantry.json(`reset ${name} ${topic} --to end --drop-retries${yes}`);
      assert.deepEqual({ name, yes, dropped, skipped }, { name, yes, ...counts });
    }
  }
});

for (const order of [undefined, 'key', 'queue'] as const) {
  test(`with useServerSideResetOffset=false, a reset moves a group that pops with order ${order ?? 'none'}`, async (t) => {
    const { admin, base, gantry, started } = await withWaitingJobs(t, ['a'], { useServerSideResetOffset: 'false' });
    const finished: string[] = [];
    const worker = new Worker({
      ...base,
      ...FIRST,
      group: 'moved',
      order,
      retryDelayMs: HOUR_MS,
      handler(message) {
        if (message.text() !== 'new') throw new Error('later');
        finished.push(message.text());
      },
    });
    worker.subscribe(topic);
    await started(worker);
    // The messages have no sharding key, so with either order the first failure blocks the others.
    const failed = order === undefined ? 3 : 1;
    const waiting = async () => (await admin.listJobs('moved').catch(() => undefined))?.waiting;
    await until(async () => (await waiting()) === failed);

    assert.match(await gantry.run(`reset moved ${topic} --to end --drop-retries --yes`), /Done\./);
    assert.equal(await waiting(), 0);
    const producer = await started(new Producer({ ...base, group: 'later', sendTimeoutMs: 60_000 }));
    await producer.send({ topic, body: 'new' }, { queue: { topic, brokerName: 'a', queueId: 0 } });
    await until(() => finished.length === 1);

    await gantry.run(`reset moved ${topic} --to start --yes`);
    await until(async () => (await waiting()) === failed);
  });
}

test('Get on a group lists its jobs, only Update changes them, and the event and the trace name the user', async (t) => {
  const { admin, brokers, ids, waitingKeys, world } = await withWaitingJobs(t, ['a'], ACL_CONF);
  const { address } = brokers[0]!;
  const root = world.asker(address, ADMIN);
  await createShop(root);
  const as = ({ accessKey, secretKey }: typeof SHOP) =>
    new Gantry(world.namesrvAddr, { ROCKETMQ_ACCESS_KEY: accessKey, ROCKETMQ_SECRET_KEY: secretKey });
  const shop = as(SHOP);
  const expectNoChange = async (): Promise<void> => {
    for (const action of ['retry', 'drop', 'dead-letter']) {
      assert.match(await shop.run(`jobs ${action} ${group} --yes`, 1), /permission|right/i);
      const { code } = await world.asker(address, SHOP)('GANTRY_CHANGE_JOBS', { group, action });
      assert.equal(code, ResponseCode.NO_PERMISSION);
    }
    assert.deepEqual(await waitingKeys(), ['a0', 'a1', 'a2']);
  };
  // The user may consume, which is not enough.
  assert.match(await shop.run(`jobs list ${group}`, 1), /permission|right/i);
  await expectNoChange();
  await grant(root, 'Group:shop*', 'Get');
  assert.equal((await shop.json(`jobs list ${group}`)).waiting, 3);
  assert.match(await shop.run(`jobs drop ${group}`), /^3 jobs would be dropped/);
  await expectNoChange();
  await grant(root, 'Group:other', 'Update');
  await grant(root, 'Topic:orders*', 'Pub,Sub,Get,Update');
  await expectNoChange();

  await grant(root, 'Group:shop*', 'Update');
  assert.match(await shop.run(`jobs drop ${group} --key a1 --yes`), /^Done: 1 job dropped/);
  assert.match(await as(ADMIN).run(`events --group ${group}`), /cancelled .* by .*\bshop\b.*\n.*1 waiting job/);
  const fate = await until(async () => {
    const { messages } = await admin.traceMessage(ids['a1']!, topic);
    return messages[0]?.groups.find((one) => one.group === group && one.droppedBy !== undefined);
  });
  assert.equal(fate.state, 'skipped-by-reset');
  assert.match(fate.droppedBy!, /\bshop\b/);
  assert.match(await as(ADMIN).run(`trace a1 --topic ${topic}`), /dropped by .*\bshop\b/);
});

test('the jobs of a topic that is denied to the user are neither listed nor changed', async (t) => {
  const { brokers, waitingKeys, world } = await withWaitingJobs(t, ['a'], ACL_CONF);
  const root = world.asker(brokers[0]!.address, ADMIN);
  await createShop(root);
  await grant(root, 'Group:shop*', 'Get,Update');
  const shop = new Gantry(world.namesrvAddr, {
    ROCKETMQ_ACCESS_KEY: SHOP.accessKey,
    ROCKETMQ_SECRET_KEY: SHOP.secretKey,
  });
  await grant(root, `Topic:${topic}`, 'All', { decision: 'Deny' });
  await assert.rejects(shop.run(`jobs list ${group}`), /no permission to access Topic:orders/);
  // From here on, the group also reads a topic that the user may see.
  await grant(root, 'Topic:secret', 'Get');
  brokers[0]!.internals.offsets.commit('test', group, 'secret', 0, 0);
  const expectNoChange = async (): Promise<void> => {
    const { changed, notes } = await shop.json(`jobs drop ${group} --yes`);
    assert.deepEqual({ changed, notes: notes.length }, { changed: 0, notes: 1 });
    assert.match(notes[0], /lacks the permission for some topics/);
    assert.doesNotMatch(await shop.run(`jobs drop ${group} --yes`), /Done/);
    const { code } = await world.asker(brokers[0]!.address, SHOP)('GANTRY_CHANGE_JOBS', {
      group,
      topic,
      action: 'drop',
    });
    assert.deepEqual(
      { code, waiting: await waitingKeys() },
      { code: ResponseCode.NO_PERMISSION, waiting: ['a0', 'a1', 'a2'] },
    );
  };
  await grant(root, `Topic:${topic}`, 'Update', { decision: 'Deny' });
  assert.equal((await shop.json(`jobs list ${group}`)).waiting, 3);
  await expectNoChange();
  await grant(root, `Topic:${topic}`, 'All', { decision: 'Deny' });
  const { errors, jobs, unmatched, waiting } = await shop.json(`jobs list ${group} --key a1`);
  assert.deepEqual(
    { errors, jobs, unmatched, waiting },
    { errors: [], jobs: [], unmatched: { msgIds: [], keys: ['a1'] }, waiting: 0 },
  );
  await expectNoChange();
});
