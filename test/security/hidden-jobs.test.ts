// Says what a user still gets who may see only some topics of a group, or none.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BrokerReport } from '../../src/broker/index.ts';
import { complete } from '../../src/cli/run.test.support.ts';
import { serve, serveInFront } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, type Ask, ok, settingsOf } from './configured-cluster.ts';
import { ALLOWED, DENIED, deniedTopicBroker, MARK, OPERATOR_RIGHTS, rule, SUPPORT } from './denied-topic-broker.ts';

test('a user without a right on any topic of a group is refused, and told which right is missing', async (t) => {
  const w = await deniedTopicBroker(t);
  await w.setRights([rule('Group:long', 'Allow', 'Get,Update')]);
  const client = await w.clientOf(SUPPORT);
  const refusal = { responseCode: ResponseCode.NO_PERMISSION, message: /no permission to access Topic:mails/ };
  await assert.rejects(client.listJobs('long'), refusal);
  await assert.rejects(client.retryJobs('long'), refusal);
  const keys = { ROCKETMQ_ACCESS_KEY: SUPPORT.accessKey, ROCKETMQ_SECRET_KEY: SUPPORT.secretKey };
  const listed = await complete(['jobs', 'list', 'long', '--json', '-n', w.world.namesrvAddr], keys);
  assert.deepEqual([listed.code, /Topic:mails/.test(listed.stderr + listed.stdout)], [1, true]);

  const api = await serve(t, { broker: w.broker });
  await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
  const page = await api.get('jobs', { name: 'long' });
  assert.deepEqual([page.list, page.unlisted], [undefined, 'hidden-topics']);
  assert.match(page.refusal!, /Topic:mails/);
  await assert.rejects(api.post('changeJobs', { group: 'long', action: 'drop' }), /403 .*Topic:mails/);
});

test('the dashboard counts the dead letters of a group for a user who may not read them', async (t) => {
  const w = await deniedTopicBroker(t);
  await (await w.clientOf(ADMIN)).deadLetterJobs('long');
  await w.setRights([rule('Group:long', 'Allow', 'Get')]);
  const api = await serve(t, { broker: w.broker });
  await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
  assert.ok((await api.get('group', { name: 'long' })).group.deadLettersWaiting > 0);
  await assert.rejects(api.get('deadLetters', { name: 'long' }), /403 .*%DLQ%long/);
});

test('a master on which every topic is hidden does not hide the jobs of another master', async (t) => {
  const w = await deniedTopicBroker(t);
  const second = await w.world.broker({ ...ACL_CONF, brokerName: 'b' }, '/second');
  const admin = w.world.asker(second.address, ADMIN);
  const subject = `User:${SUPPORT.accessKey}`;
  await ok(admin('AUTH_CREATE_USER', { username: SUPPORT.accessKey }, { password: SUPPORT.secretKey }));
  await ok(
    admin('AUTH_CREATE_ACL', { subject }, { subject, policies: [{ entries: [rule('Group:*', 'Allow', 'Get')] }] }),
  );
  second.internals.groups.findOrCreate('long');
  second.internals.offsets.commit('test', 'long', DENIED, 0, 0);
  await w.setRights([rule('Group:*', 'Allow', 'Get'), rule('Topic:*', 'Allow', 'Get')]);
  const { notes, waiting } = await (await w.clientOf(SUPPORT)).listJobs('long');
  assert.deepEqual([waiting, /lacks the permission/.test(notes.join())], [2, true]);
});

// Elsewhere 127.0.0.2 is no address of the machine.
const ON_LINUX = { skip: process.platform !== 'linux' };

test(
  "both dashboards count the errors of the other topics, and apply a rule for the visitor's address",
  ON_LINUX,
  async (t) => {
    const w = await deniedTopicBroker(t);
    // The dashboard in front of the cluster reaches the broker from 127.0.0.1, to which this rule does not apply.
    await w.setRights([...OPERATOR_RIGHTS, rule(`Topic:${DENIED}`, 'Deny', 'All', { sourceIps: ['127.0.0.2'] })]);
    const dashboards = [
      await serve(t, { broker: w.broker }),
      await serveInFront(t, w.world.namesrvAddr, settingsOf(ACL_CONF)),
    ];
    for (const api of dashboards) {
      await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
      assert.equal((await api.get('jobs', { name: 'long' })).list?.waiting, 2);
      const { list, unlisted } = JSON.parse(await api.raw({ path: '/api/jobs?name=long', localAddress: '127.0.0.2' }));
      assert.deepEqual([list.errors, unlisted], [[{ error: 'RetryLaterError: away', count: 1 }], 'hidden-topics']);
    }
  },
);

test('a user who may read a topic, but is denied Update on it, changes none of its jobs', async (t) => {
  const w = await deniedTopicBroker(t);
  await w.setRights([...OPERATOR_RIGHTS, rule(`Topic:${DENIED}`, 'Deny', 'Update')]);
  const before = await w.state();
  const api = await serve(t, { broker: w.broker });
  await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
  const drop = { group: 'long', action: 'drop', apply: true };
  await assert.rejects(api.post('changeJobs', { ...drop, topic: DENIED }), /403 .*Topic:payroll/);
  await assert.rejects(api.post('changeJobs', drop), /403 .* Choose one/);
  assert.equal((await api.post('changeJobs', { ...drop, topic: ALLOWED })).changed, 1);
  await assert.rejects(
    api.post('move', { group: 'ordered', topic: DENIED, queue: 0, offset: 0 }),
    /403 .*Topic:payroll/,
  );
  assert.deepEqual(await w.state(), before);
  assert.equal((await api.post('move', { group: 'ordered', topic: ALLOWED, queue: 0, offset: 0 })).outcome, 'fetched');
});

test('the report has the same counts and findings for a user who may not read a topic', async (t) => {
  const w = await deniedTopicBroker(t);
  const reportFor = async (ask: Ask) => {
    const { body } = await ok(ask('GET_BROKER_RUNTIME_INFO', { gantryReport: true, consumerGroup: 'ordered' }));
    const { findings, groups }: BrokerReport = JSON.parse(`${Buffer.from(body)}`);
    const topics = groups[0]!.topics;
    const counts = topics.map(({ lag, queues, retrying, topic }) => [topic, lag, retrying, queues[0]!.keys?.blocked]);
    const hidden = topics.filter((one) => one.hasHiddenContents).map(({ topic }) => topic);
    return { counts, ids: findings.map(({ id }) => id), hidden, hasMark: Buffer.from(body).includes(MARK) };
  };
  const whole = await reportFor(w.admin);
  assert.deepEqual([whole.hidden, whole.hasMark, whole.ids.includes('keys-blocked')], [[], true, true]);
  assert.deepEqual(await reportFor(w.support), { ...whole, hidden: [DENIED], hasMark: false });
});

test('the sampled keys of a hidden topic have pseudonyms, so that doctor can still compare two brokers', async (t) => {
  const sampleOf = async (who: 'admin' | 'support') => {
    const ask = (await deniedTopicBroker(t))[who];
    const { body } = await ok(ask('GET_BROKER_RUNTIME_INFO', { gantryReport: true, consumerGroup: 'ordered' }));
    const { groups }: BrokerReport = JSON.parse(`${Buffer.from(body)}`);
    return groups[0]!.topics.find(({ topic }) => topic === DENIED)!.sampledKeys?.map(({ key }) => key);
  };
  const [plain, first, second] = [await sampleOf('admin'), await sampleOf('support'), await sampleOf('support')];
  assert.deepEqual(plain, [`${MARK}-shard`]);
  assert.match(String(first), /^\(hidden\) [0-9a-f]{12}$/);
  assert.deepEqual(second, first);
});

test('a right on a group that pulls finds the messages that it has sent back, unless their topic is denied', async (t) => {
  const w = await deniedTopicBroker(t);
  const { physicalOffset } = w.records.find(({ properties }) => properties.get('REAL_TOPIC') === '%RETRY%pulling')!;
  const view = async () =>
    (await w.support('VIEW_MESSAGE_BY_ID', { topic: '%RETRY%pulling', offset: physicalOffset })).code;
  const ofGroup = rule('Group:pulling', 'Allow', 'Get,Sub');
  await w.setRights([ofGroup]);
  assert.equal(await view(), ResponseCode.SUCCESS);
  await w.setRights([ofGroup, rule(`Topic:${DENIED}`, 'Deny', 'All')]);
  assert.equal(await view(), ResponseCode.NO_PERMISSION);
});

test("the broker's own topics are open to a user who is denied no topic, or is allowed them by name", async (t) => {
  const w = await deniedTopicBroker(t);
  const topic = 'RMQ_SYS_TRANS_HALF_TOPIC';
  const fields = { consumerGroup: 'reader', topic, queueId: 0, queueOffset: 0, maxMsgNums: 1, sysFlag: 4 };
  const pull = () => w.support('PULL_MESSAGE', { ...fields, subscription: '*' });
  assert.match((await pull()).remark!, /needs a rule that allows it by name/);
  await w.setRights([
    ...OPERATOR_RIGHTS,
    rule(`Topic:${DENIED}`, 'Deny', 'All'),
    rule(`Topic:${topic}`, 'Allow', 'Sub'),
  ]);
  await ok(pull());
  await w.setRights([...OPERATOR_RIGHTS, rule(`Topic:${DENIED}`, 'Deny', 'Pub,Update')]);
  await ok(pull());
});

test('a replay of a dead letter needs the right to read the dead letters', async (t) => {
  const w = await deniedTopicBroker(t);
  await ok(w.admin('GANTRY_CHANGE_JOBS', { group: 'long', topic: DENIED, action: 'dead-letter' }));
  const { store } = w.broker.internals;
  const [letter] = await (await w.clientOf(ADMIN)).queryMessage('%DLQ%long', `${MARK}-key`);
  const replay = () => w.support('GANTRY_REPLAY_DEAD_LETTER', { group: 'long', offset: letter!.physicalOffset });
  await w.setRights([rule('Group:long', 'Allow', 'Sub')]);
  assert.match((await replay()).remark!, /Topic:%DLQ%long/);
  assert.equal(store.maxOffsetInQueue(`%RETRY%long_${DENIED}`, 0), 0);
  await w.setRights([rule('Group:long', 'Allow', 'Sub'), rule('Topic:%DLQ%long', 'Allow', 'Sub')]);
  await ok(replay());
});

test('the dead letters of a denied topic are hidden in commands, look-ups, pulls and the dashboard', async (t) => {
  const w = await deniedTopicBroker(t);
  await ok(w.admin('GANTRY_CHANGE_JOBS', { group: 'long', action: 'dead-letter' }));
  const [hidden] = await (await w.clientOf(ADMIN)).queryMessage('%DLQ%long', `${MARK}-key`);
  const client = await w.clientOf(SUPPORT);
  const list = await client.listDeadJobs('long');
  assert.deepEqual([list.dead, JSON.stringify(list).includes(MARK), list.notes.length], [1, false, 1]);
  await assert.rejects(client.dropDeadJobs('long', { topic: DENIED }), /Topic:payroll/);
  assert.deepEqual(await client.queryMessage('%DLQ%long', `${MARK}-key`), []);
  const replayed = await w.support('GANTRY_REPLAY_DEAD_LETTER', { group: 'long', offset: hidden!.physicalOffset });
  assert.match(replayed.remark!, /allows it by name/);
  const fields = { consumerGroup: 'reader', topic: '%DLQ%long', queueId: 0, queueOffset: 0, maxMsgNums: 2, sysFlag: 4 };
  assert.match((await w.support('PULL_MESSAGE', { ...fields, subscription: '*' })).remark!, /allows it by name/);

  const api = await serve(t, { broker: w.broker });
  await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
  const page = await api.get('deadLetters', { name: 'long' });
  const newest = await api.get('messages', { by: 'newest', topic: '%DLQ%long' });
  assert.deepEqual(
    [page.rows.length, newest.rows.length, JSON.stringify([page, newest]).includes(MARK)],
    [1, 1, false],
  );
  await assert.rejects(
    api.post('resend', { topic: '%DLQ%long', queue: 0, offset: hidden!.queueOffset }),
    /403 .*Topic:payroll/,
  );
  assert.equal(
    (await api.post('changeJobs', { group: 'long', state: 'dead', action: 'retry', apply: true })).changed,
    1,
  );
  assert.equal((await (await w.clientOf(ADMIN)).listDeadJobs('long')).dead, 1);

  await w.setRights([rule('Group:long', 'Allow', 'Get,Update'), rule('Topic:%DLQ%long', 'Allow', 'Get')]);
  await assert.rejects(client.listDeadJobs('long'), /Topic:mails/);
  await assert.rejects(api.get('deadLetters', { name: 'long' }), /403 .*Topic:mails/);
});

test("the dashboard's findings do not name a denied topic", async (t) => {
  const w = await deniedTopicBroker(t);
  const text = `The group long reads ${DENIED}, ${ALLOWED} and %RETRY%long_${DENIED}.`;
  const finding = { id: 'subscriptions-differ', subject: `${DENIED}@long`, severity: 'warning', text } as const;
  w.broker.internals.findings.raise({ ...finding, advice: `See "${DENIED}".` });
  const api = await serve(t, { broker: w.broker });
  await api.logIn(SUPPORT.secretKey, SUPPORT.accessKey);
  for (const page of ['overview', 'cluster'] as const) {
    const { problems } = await api.get(page);
    assert.ok(
      problems.some(({ text }) => text === `The group long reads (hidden), ${ALLOWED} and (hidden).`),
      page,
    );
    assert.doesNotMatch(JSON.stringify(problems), new RegExp(DENIED));
  }
});
