import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { FakeClock, SeededRandom, systemClock } from '../../common/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { guardedDashboard, PASSWORD, position, serve, world } from './dashboard.test.support.ts';
import { isLocal } from './server/http-rules.ts';

const MESSAGE = { topic: 'orders', body: 'hello' };
const SEND = { method: 'POST', path: '/api/send' };

test('nothing changes before a login, after a logout, or after twelve hours', async (t) => {
  const clock = new FakeClock();
  const { mq, api } = await world(t, {}, { clock });
  for (const change of ['send', 'resend', 'reset'] as const) await assert.rejects(api.post(change, MESSAGE), /401/);
  await api.logIn();
  await assert.rejects(api.raw({ path: '/api/send?topic=orders&body=hello' }), /404/);
  await api.post('logout');
  await assert.rejects(api.post('send', MESSAGE), /401/);
  await api.logIn();
  clock.advance(12 * 3_600_000);
  await assert.rejects(api.post('send', MESSAGE), /401/);
  assert.deepEqual(await mq.messages('orders'), []);
});

test('ten wrong passwords block an address for a minute', async (t) => {
  const clock = new FakeClock();
  const { api } = await world(t, {}, { clock });
  for (let i = 0; i < 10; i++) await assert.rejects(api.logIn(`guess ${i}`), /401/);
  await assert.rejects(api.logIn(), /429/);
  clock.advance(60_000);
  await api.logIn();
});

test('other sites and unknown host names are refused, even with a login', async (t) => {
  const { api } = await world(t, {}, { hostNames: ['MQ.example'] });
  await api.logIn();
  const send = (headers: Record<string, string>) => api.raw({ ...SEND, headers }, JSON.stringify(MESSAGE));
  for (const origin of ['http://other.example', 'null', 'http://127.0.0.1:1']) {
    await assert.rejects(send({ origin }), /403/);
  }
  for (const site of ['cross-site', 'same-site']) await assert.rejects(send({ 'sec-fetch-site': site }), /403/);
  for (const host of ['other.example', '127.0.0.1.other.example:80']) {
    await assert.rejects(send({ host }), /403.*gantryDashboardHostNames/);
  }
  await assert.rejects(send({ 'content-type': 'text/plain' }), /415/);
  await assert.rejects(api.raw({ ...SEND, method: 'OPTIONS' }), /405/);
  for (const host of ['mq.example', 'localhost:9', '[::1]:8082']) await send({ host, origin: `http://${host}` });
});

test('broken requests get a reason, and only the files of the page are served', async (t) => {
  const { mq, api } = await world(t);
  await api.logIn();
  for (const path of ['/../gantry.js', '/%2e%2e/gantry.js', '//', '/%', '/api/constructor']) {
    await assert.rejects(api.raw({ path }), /404/);
  }
  for (const body of ['{', 'null', '[]', '['.repeat(100_000)]) {
    await assert.rejects(api.raw(SEND, body), /400.*JSON object/);
  }
  await assert.rejects(api.raw({ ...SEND, headers: { 'content-length': 2e9 } }), /413.*1048576/);
  await assert.rejects(api.post('send', { ...MESSAGE, topic: '<b>' }), /400.*may only/);
  await assert.rejects(api.post('send', { ...MESSAGE, properties: 'a=1\nb' }), /400 Line 2/);
  await assert.rejects(api.post('send', { ...MESSAGE, tag: 'a\x02REAL_TOPIC\x01b' }), /400/);
  const port = Number(new URL(api.url).port);
  for (const bytes of ['', '\0\0\0\0', '\x16\x03\x01', 'GET / HT']) {
    await once(connect(port, '127.0.0.1').end(bytes).resume(), 'close').catch(() => {});
  }
  await assert.rejects(serve(t, { broker: brokerOf(mq), port }), { code: 'PORT_TAKEN' });
  assert.match(await api.raw({ path: '/' }), /<title>Gantry/);
});

test('odd values are answered or refused, but never fail inside', async (t) => {
  const { mq, api } = await world(t, {}, { clock: systemClock });
  await api.logIn();
  const { offsetId } = await api.post('send', { ...MESSAGE, queue: 0 });
  position(brokerOf(mq), 'orders', 'orders', 0);
  const random = new SeededRandom(1);
  const pick = <T>(choices: readonly T[]): T => choices[random.int(choices.length)]!;
  const odd = [
    '',
    -1,
    0.5,
    65_535,
    2 ** 53 - 1,
    1e30,
    '../x',
    '__proto__',
    '\0',
    '%LMQ%x',
    'F'.repeat(32),
    'x'.repeat(300),
    {},
    null,
  ];
  const good = {
    ...MESSAGE,
    name: 'orders',
    group: 'orders',
    queue: 0,
    offset: 0,
    time: 0,
    delay: 0,
    key: 'k',
    id: offsetId,
    cursor: '',
    broker: '',
    page: 1,
  };
  for (const field of Object.keys(good)) {
    for (const value of odd) {
      const values = { ...good, by: pick(['newest', 'time', 'offset', 'key', 'id']), [field]: value };
      const answers = [
        api.get('messages', values),
        api.get(pick(['topic', 'group', 'message'] as const), values),
        api.post(pick(['send', 'resend', 'reset'] as const), values),
        api.get('jobs', values),
        api.post('changeJobs', { ...values, action: 'retry', apply: true }),
      ];
      for (const answer of await Promise.allSettled(answers)) {
        if (answer.status === 'rejected') assert.match(answer.reason.message, /^4\d\d /, JSON.stringify(values));
      }
    }
  }
});

test('under ACL nothing is shown without a login, and a login ends with its password', async (t) => {
  const { api, admin } = await guardedDashboard(t);
  await assert.rejects(api.logIn(PASSWORD, 'operator'), /401/);
  await api.logIn(PASSWORD, 'reader');
  assert.equal((await api.get('session')).user, 'reader');
  await admin(RequestCode.AUTH_UPDATE_USER, { password: 'another one' });
  assert.deepEqual(await api.get('session'), { acl: true });
  for (const name of ['overview', 'topics', 'groups', 'messages', 'body', 'waiting'] as const) {
    await assert.rejects(api.get(name), /401/);
  }
});

test('under ACL no answer names or holds what the user may not see', async (t) => {
  const { api } = await guardedDashboard(t);
  const place = { topic: 'secret', queue: 0, offset: 0 };
  const views = async (): Promise<string[]> => {
    const answers = await Promise.all([
      api.get('overview'),
      api.get('topics', { system: true }),
      api.get('groups'),
      api.get('waiting'),
      api.get('topic', { name: 'orders' }),
      api.get('group', { name: 'billing' }),
      api.get('message', { ...place, topic: 'orders' }),
    ]);
    return answers.map((answer) => JSON.stringify(answer));
  };
  for (const view of await views()) assert.match(view, /secret/);
  const { offsetId } = await api.get('message', place);
  await api.logIn(PASSWORD, 'reader');
  for (const view of await views()) {
    assert.match(view, /orders|billing/);
    assert.doesNotMatch(view, /secret/);
  }
  for (const name of ['topic', 'group', 'messages', 'message', 'body'] as const) {
    await assert.rejects(api.get(name, { ...place, name: 'secret' }), /403/);
  }
  await assert.rejects(api.get('message', { topic: 'rmq_sys_wheel_timer', queue: 0, offset: 1 }), /403/);
  assert.deepEqual((await api.get('messages', { by: 'id', id: offsetId, topic: 'orders' })).rows, []);
  await assert.rejects(api.post('send', MESSAGE), /403.*Pub on Topic:orders/);
  await assert.rejects(api.post('reset', { group: 'billing', topic: 'orders' }), /403.*Update on Group:billing/);
});

test('only a visitor on this machine reads without the password', async (t) => {
  const { api } = await world(t, {}, { hostNames: ['mq.example'] });
  const read = (headers: Record<string, string>) => api.raw({ path: '/api/messages?by=newest&topic=orders', headers });
  const strangers = [{ host: 'mq.example' }, { host: '192.0.2.1:8082' }, { 'x-forwarded-for': '192.0.2.7' }];
  for (const host of ['localhost:8082', '127.0.0.1', '[::1]:8082']) await read({ host });
  for (const headers of strangers) {
    await assert.rejects(read(headers), /401/);
    assert.equal(JSON.parse(await api.raw({ path: '/api/session', headers })).broker, undefined);
  }
  await api.logIn();
  for (const headers of strangers) await read(headers);
});

test('a visitor from another address is no local one, whatever it claims', () => {
  const from = (remoteAddress: string) =>
    isLocal({ headers: { host: 'localhost' }, socket: { remoteAddress } } as never);
  assert.deepEqual(['::ffff:127.0.0.1', '::1', '192.0.2.7', '::ffff:192.0.2.7'].map(from), [true, true, false, false]);
});
