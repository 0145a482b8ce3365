// The runbooks for clients, and for messages that do not arrive.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { base } from '../../src/cli/run.test.support.ts';
import { PushConsumer, SimpleConsumer, TransactionProducer, Worker } from '../../src/client/index.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { onlyLogging, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { type StartBrokerOptions, startBroker } from '../../src/testing/index.ts';
import { FIRST, setUp } from '../monitoring/with-clients.ts';
import { ANY, follow, type Runbook } from './runbook.ts';

async function brokerFor(book: Runbook, t: TestContext, options?: StartBrokerOptions) {
  const all = await setUp(t, options);
  book.use(all.server, { GROUP: 'G', TOPIC: 'T' });
  return all;
}

follow(
  'Clients cannot connect',
  'a name server that the broker does not know, and a missing topic',
  async (book, t) => {
    const { server } = await brokerFor(book, t, { config: { autoCreateTopicEnable: false } });
    const deps = { fs: new MemoryFileSystem(), clock: systemClock, ...onlyLogging(silentLogger) };
    const other = await NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', deps });
    t.after(() => other.stop());
    const both = `${server.namesrvAddress};${other.address}`;
    Object.assign(book.names, { ADDRESS: other.address, TOPIC: 'orders' });
    const send = (exitCode: number): Promise<string> =>
      book.gantry(`produce orders hello -n ${other.address}`, exitCode);
    assert.match(await send(1), /route|no broker/i);
    await book.sees('wrong-route', `-n ${both}`);
    assert.match(await book.run('gantry status -n ADDRESS', { exitCode: ANY }), /no broker/i);
    await book.gantry(`config set ${book.says('namesrvAddr')} ${both}`);
    await book.resolved('wrong-route', `-n ${both}`);
    await send(1);
    await book.run('gantry topics route TOPIC', { exitCode: 1 });
    await book.run('gantry topics create TOPIC');
    assert.match(await book.run('gantry topics route TOPIC'), new RegExp(server.address));
    await send(0);
  },
);

for (const kind of ['orderlyHandler', 'handler'] as const) {
  follow('Consumer lag', `one message that blocks a queue (${kind})`, async (book, t) => {
    const { fate, push, send, server } = await brokerFor(book, t);
    const first = await send('first');
    await send('odd');
    await send('third');
    const handled = new Set<string>();
    let release = (): void => {};
    await push({
      [kind]: async (message: { text(): string }) => {
        if (message.text() !== 'odd') return void handled.add(message.text());
        if (kind === 'orderlyHandler') throw new Error('poison');
        await new Promise<void>((resolve) => {
          release = resolve;
        });
      },
    });
    try {
      await until(() => server.committedOffset('G', 'T') === 1);
      await server.advance(61_000);
      const stuck = await book.sees('consumer-stuck');
      assert.match(stuck.text, /^G has been stuck for 1 min .* at offset 1 \(message \w+\) in queue 0 of T/);
      assert.match(await book.run('gantry lag GROUP'), /^G +T +broker-a +0 +2 /m);
      assert.match(await book.run('gantry groups show GROUP'), /T: \*/);
      const more = /"gantry dead-letters move (G \w+)"/.exec(stuck.advice)![1]!;
      assert.match(await book.gantry(`dead-letters move G ${first.msgId} --yes`, 1), /not the first unfinished one/);
      const preview = await book.run('gantry dead-letters move', { more });
      assert.match(preview, /gets 1 later message again[\s\S]*Nothing was changed/);
      assert.equal(/restart of that consumer/.test(preview), kind === 'orderlyHandler');
      assert.equal(server.committedOffset('G', 'T'), 1);
      await book.run('gantry dead-letters move', { more: `${more} --yes` });
      await until(() => handled.has('third') && server.committedOffset('G', 'T') === 3);
    } finally {
      release();
    }
    assert.deepEqual([await fate('odd'), await fate('third')], ['dead-letter', 'passed']);
    assert.match(await book.gantry('events --group G'), /dead-lettered .* by 127.0.0.1\n +Message \w+ of T is moved/);
    assert.deepEqual(
      (await book.findings()).map(({ id }) => id),
      ['dead-letters-waiting'],
    );
  });
}

follow('Consumer lag', 'jobs that have failed, and a backlog with retries', async (book, t) => {
  const { send, server } = await brokerFor(book, t);
  const done: string[] = [];
  const worker = new Worker({
    ...FIRST,
    namesrvAddr: server.namesrvAddress,
    logger: silentLogger,
    group: 'G',
    retryDelayMs: 1_800_000,
    handler(message) {
      if (message.reconsumeTimes === 0) throw new Error('ECONNREFUSED');
      done.push(message.text());
    },
  });
  const fail = async (body: string): Promise<void> => {
    await send(body);
    await until(async () => (await server.listJobs('G').catch(() => undefined))?.waiting === 1);
  };
  worker.subscribe('T');
  await worker.start();
  try {
    await fail('wanted');
    assert.match(await book.run('gantry jobs list GROUP'), /^ +1 +Error: ECONNREFUSED$/m);
    await book.run('gantry jobs retry GROUP --yes');
    await until(() => done.length > 0);
    await fail('unwanted');
    assert.match(await book.run('gantry reset GROUP TOPIC --to end --drop-retries --yes'), /It drops 1 retry/);
    await server.advance('1h');
    await server.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(done, ['wanted']);
  } finally {
    await worker.close();
  }
});

follow('Misconfigured consumers', 'members that differ, and a FIFO topic without order', async (book, t) => {
  const topics = { T: {}, steps: { attributes: { 'message.type': 'FIFO' } } };
  const { own, server, started } = await brokerFor(book, t, { topics });
  const join = (instanceName: string, tags: string): Promise<PushConsumer> => {
    const consumer = new PushConsumer({ ...own, group: 'G', instanceName, handler: async () => {} });
    consumer.subscribe('T', tags);
    return started(consumer);
  };
  const old = await join('old', 'paid');
  await join('new', 'paid || refund');
  await book.sees('subscriptions-differ');
  assert.match(await book.run('gantry groups show GROUP'), /paid \|\| refund/);
  await old.close();
  await book.resolved('subscriptions-differ');

  book.names['GROUP'] = 'shipping';
  const receive = async (fifo: boolean): Promise<void> => {
    const consumer = await started(new SimpleConsumer({ ...own, ...FIRST, group: 'shipping', fifo }));
    await consumer.subscribe('steps');
    await server.publish('steps', { body: 'packed', shardingKey: 'order-17' });
    await consumer.ack(await until(async () => (await consumer.receive({ invisibleDurationMs: 60_000 }))[0]));
    await consumer.close();
  };
  await receive(false);
  await book.sees('fifo-topic-read-without-order');
  await book.run('gantry groups set GROUP --orderly true');
  await receive(true);
  await book.resolved('fifo-topic-read-without-order');
});

follow('Missing message', 'one that a filter has rejected, and one without a key', async (book, t) => {
  const storeConfig = { mappedFileSizeCommitLog: 1 << 20 };
  const { own, server, started } = await brokerFor(book, t, {
    dir: `${base}/missing`,
    topics: ['orders'],
    storeConfig,
  });
  const got: string[] = [];
  const join = (tags: string): Promise<PushConsumer> => {
    const handler = async (message: { text(): string }) => void got.push(message.text());
    const consumer = new PushConsumer({ ...own, ...FIRST, group: 'G', handler });
    consumer.subscribe('orders', tags);
    return started(consumer);
  };
  await server.publish('orders', { body: 'refund 4711', keys: ['order-4711'], tags: 'refund' });
  await server.publish('orders', { body: 'paid 4712', tags: 'paid' });
  const wrong = await join('paid');
  await until(() => got.length > 0);
  assert.match(await book.run('gantry trace order-4711 --topic orders'), /G: not matched by filter paid/);
  await wrong.close();
  await join('paid || refund');
  await book.gantry('reset G orders --to 1h --yes');
  await until(() => got.includes('refund 4711'));
  await until(async () =>
    /G: consumed, as far as the broker knows/.test(await book.run('gantry trace order-4711 --topic orders')),
  );
  Object.assign(book.names, { DIRECTORY: server.broker.internals.store.config.storePathRootDir, TEXT: 4712 });
  assert.match(await book.run('gantry store grep DIRECTORY TEXT'), /paid 4712/);
  assert.match(
    await book.run('gantry events'),
    /subscribe to "paid \|\| refund". Before, that was "paid"[\s\S]*G is reset/,
  );
});

follow('Lost messages', 'messages that expire unread', async (book, t) => {
  const storeConfig = { mappedFileSizeCommitLog: 65_536, fileReservedTime: 72 };
  const { admin, send, server } = await brokerFor(book, t, { storeConfig });
  const { offsets, store } = server.broker.internals;
  await admin.createSubscriptionGroup('G');
  offsets.commit('test', 'G', 'T', 0, 0);
  const expire = async (): Promise<void> => {
    const { wrote } = store.watermarks;
    for (let i = 0; i < 40; i++) await send('x', { body: 'x'.repeat(3000) });
    await server.advance(80 * 3_600_000);
    await until(() => {
      store.retention.request();
      return store.watermarks.minimum > wrote && store.statistics.logFiles <= 2;
    });
  };
  await expire();
  const lost = await book.sees('messages-lost');
  assert.match(lost.text, /^\d+ messages of T for group G expired unread\..* queue 0 offsets 0 to \d+/);
  assert.doesNotMatch(await book.gantry('doctor --ignore-losses'), /expired unread/);
  assert.match(await book.gantry('doctor --ignore-losses'), /no consumer has used .*: G\./);
  book.names['ID'] = /not acknowledged, id (\S+)/.exec(await book.run('gantry events --unacknowledged'))![1]!;
  assert.ok(lost.advice.includes(`"gantry events ack ${book.names['ID']}"`));
  await book.run('gantry events ack ID');
  assert.match(await book.gantry('events --topic T --kind expired-unread'), /acknowledged at .* by 127.0.0.1/);
  await book.run('gantry groups silence GROUP');
  await expire();
  assert.deepEqual(await book.findings(), []);
  assert.match(await book.gantry('events --kind silenced'), /It has lost \d+ messages/);
});

follow('Delayed messages late', 'a delay level that was taken out, and a timer that was stopped', async (book, t) => {
  let server = await startBroker({ topics: ['T'] });
  t.after(() => server.stop());
  const restart = async (messageDelayLevel?: string): Promise<void> => {
    await server.stop();
    server = await startBroker({
      disk: server.disk!,
      ...(messageDelayLevel && { storeConfig: { messageDelayLevel } }),
    });
    book.use(server);
  };
  const arrives = (count: number) => until(async () => (await server.messages('T')).length === count, { everyMs: 50 });
  await server.publish('T', { body: 'delayed', delayLevel: 17 });
  await restart('1s 5s');
  assert.match((await book.sees('delay-level-stuck')).text, new RegExp(book.says('messageDelayLevel')));
  await restart();
  await book.resolved('delay-level-stuck');
  await server.advance('1h');
  await arrives(1);

  await book.gantry(`config set ${book.says('timerStopDequeue')} true`);
  await server.publish('T', { body: 'timed', deliverAt: server.now() + 5000 });
  await server.advance('1m');
  await book.sees('timer-behind');
  await book.gantry('config set timerStopDequeue false');
  await arrives(2);
  await book.resolved('timer-behind');
});

follow('Stuck transactions', 'a producer that does not know their outcomes', async (book, t) => {
  const config = { transactionCheckMax: 5, transactionCheckInterval: 60_000 };
  const { own, server, started, trace } = await brokerFor(book, t, { config });
  let answer: 'COMMIT_MESSAGE' | 'UNKNOW' = 'UNKNOW';
  const producer = await started(new TransactionProducer({ ...own, group: 'PID_pay', check: async () => answer }));
  for (const key of ['paid', 'failed', 'parked']) {
    await producer.sendInTransaction({ topic: 'T', body: key, keys: [key] }, async () => 'UNKNOW');
  }
  const reaches = (key: string, state: string) =>
    until(async () => (await trace(key)).state === state || void (await server.advance(30_000)));
  const choose = async (listed: string, key: string): Promise<void> => {
    const { msgId } = await trace(key);
    assert.ok(listed.includes(msgId), listed);
    book.names['ID'] = msgId;
  };
  await server.advance(200_000);
  await book.sees('hanging-transactions');
  const open = await book.run('gantry transactions list');
  await choose(open, 'paid');
  await book.run('gantry transactions commit ID');
  await choose(open, 'failed');
  await book.run('gantry transactions rollback ID');
  assert.deepEqual([(await trace('paid')).state, (await trace('failed')).state], ['visible', 'rolled-back']);
  const history = await book.gantry('events --topic T');
  assert.match(history, /committed .* by 127.0.0.1\n.*\n.*rolled-back .* by 127.0.0.1\n.*rolled back a transaction/);

  await reaches('parked', 'transaction-parked');
  assert.match((await book.sees('transactions-parked')).text, /^1 transaction of T was parked/);
  answer = 'COMMIT_MESSAGE';
  await choose(await book.run('gantry transactions list', { more: book.says('--parked') }), 'parked');
  await book.run('gantry transactions recheck ID');
  await reaches('parked', 'visible');
  await book.resolved('transactions-parked');
});
