// The search by text and tag, the sizes of topics, and what a purge hides.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminRequests, applyPurge, planPurge } from '../../client/index.ts';
import { FakeClock } from '../../common/index.ts';
import { messageFromJson } from '../../offline/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import type { ProgressLine, TextSearch } from './api.ts';
import { guardedDashboard, PASSWORD, serve, serveInFront, world } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';
import { withLoopback } from './server/deployment.ts';
import { MAX_FOUND } from './server/text-search.ts';

const topic = 'orders';
const previews = ({ matches }: TextSearch) => matches.map(({ row }) => row.preview);

test('a search finds a text in any letter case and a tag on all brokers, and its lines can be sent again', async (t) => {
  const cluster = await startCluster({ brokers: 2, topics: [topic] });
  t.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) {
    t.after(serveParts(broker, new FakeClock()));
    const own = await serve(t, { broker });
    await own.logIn();
    await own.post('send', { topic, body: `10 EUT at ${broker.internals.config.brokerName}`, tag: 'paid', keys: 'k' });
    await own.post('send', { topic, body: '10 EUR', tag: 'paid' });
    await own.post('send', { topic, body: '5 eut', tag: 'open' });
  }
  const api = await serveInFront(t, cluster.namesrvAddress);
  assert.equal((await api.get('search', { topic, text: ' eut' })).matches.length, 4);
  assert.deepEqual(previews(await api.get('search', { topic, tag: 'open' })), ['5 eut', '5 eut']);
  const { matches, ...figures } = await api.get('search', { topic, text: 'EUT', tag: 'paid' });
  assert.deepEqual(figures, { read: 6, total: 6, isWhole: true });
  assert.equal(new Set(matches.map(({ row }) => row.place.broker)).size, 2);
  for (const { line, row } of matches) {
    const { body, properties } = messageFromJson(line, 0);
    assert.deepEqual([`${Buffer.from(body)}`, properties.get('KEYS')], [`10 EUT at ${row.place.broker}`, 'k']);
    assert.equal((await api.get('message', { ...row.place })).id, row.id);
  }
  await assert.rejects(api.get('search', { topic: 'nothing' }), /404 There is no such topic/);
});

test('a search sends each match once while it runs, and says when it has reached its limit', async (t) => {
  const { api, mq } = await world(t);
  for (let sent = 0; sent <= MAX_FOUND; sent += 100) {
    await Promise.all(Array.from({ length: 100 }, (_, i) => mq.publish(topic, { body: `${sent + i}` })));
  }
  const text = await api.raw({ path: `/api/search?topic=${topic}`, headers: { accept: 'application/x-ndjson' } });
  const lines = text.split('\n').map((line) => JSON.parse(line));
  const last: TextSearch = lines.pop();
  const found = [...lines.map(({ progress }: ProgressLine) => progress.search!), last].flatMap(previews);
  assert.deepEqual([found.length, new Set(found).size, last.isWhole], [MAX_FOUND, MAX_FOUND, false]);
  assert.ok(lines.length > 0);
});

test('a search needs the right to read the topic', async (t) => {
  const { api } = await guardedDashboard(t);
  assert.deepEqual(previews(await api.get('search', { topic: 'secret' })), ['secret']);
  await api.logIn(PASSWORD, 'reader');
  await assert.rejects(api.get('search', { topic: 'secret' }), /403 .*Topic:secret/);
});

test('a list that is sorted by size asks for its topics side by side, and for no others', async (t) => {
  const names = ['sized-1', 'sized-2', 'sized-3'];
  const { api } = await world(t, { topics: [...names, 'other'] });
  const calls: Array<[topic: string, underWay: number]> = [];
  let underWay = 0;
  const { queuesAt } = AdminRequests.prototype;
  t.mock.method(
    AdminRequests.prototype,
    'queuesAt',
    function (this: AdminRequests, ...args: Parameters<typeof queuesAt>) {
      if (args[2] !== true) return queuesAt.apply(this, args);
      calls.push([args[1], underWay++]);
      return queuesAt.apply(this, args).finally(() => underWay--);
    },
  );
  await api.get('topics', { sort: 'bytes', filter: 'sized' });
  assert.deepEqual(
    calls,
    names.map((name, at) => [name, at]),
  );
});

test('topics are sorted by size, and a purge leaves no size and no message on any page', async (t) => {
  const { api, mq } = await world(t, { topics: [topic, 'small'] });
  const { msgId } = await mq.publish(topic, { body: 'x'.repeat(3000), keys: ['k'] });
  await mq.publish(topic, { body: 'later', delayLevel: 10 });
  for (const body of ['a', 'b']) await mq.publish('small', { body });
  const { rows } = await api.get('topics', { sort: 'bytes' });
  const [row] = (await api.get('messages', { topic })).rows;
  assert.deepEqual([rows[0]!.name, rows[0]!.bytes, rows[1]!.name], [topic, row!.bytes, 'small']);
  assert.equal((await api.get('waiting')).delayed.rows.length, 1);

  await mq.advance('1s');
  const broker = brokerOf(mq);
  const requests = new AdminRequests(withLoopback(broker, () => assert.fail()));
  const masters = [{ address: broker.address, brokerName: broker.internals.config.brokerName }];
  await applyPurge(requests, await planPurge({ masters, requests }, topic));
  assert.equal((await api.get('topics', { withBytes: true, filter: topic })).rows[0]!.bytes, 0);
  for (const by of [{}, { by: 'key', key: 'k' }, { by: 'id', id: msgId }]) {
    assert.deepEqual((await api.get('messages', { topic, ...by })).rows, []);
  }
  await assert.rejects(api.get('message', { ...row!.place }), /404/);
  assert.deepEqual((await api.get('search', { topic })).matches, []);
  assert.deepEqual((await api.get('waiting')).delayed.rows, []);
});
