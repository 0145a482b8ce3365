// Runs `gantry cluster drain` and `gantry cluster handover` against brokers that demand TLS and signatures.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import {
  controlledGroup,
  controlledPair,
  stateOf,
} from '../broker/cluster/replication/handover/elected.test.support.ts';
import { GROUP, Group, TOPIC } from '../broker/cluster/replication/role/group.test.support.ts';
import { readBrokerSettings } from '../common/config/index.ts';
import { RequestCode } from '../remoting/index.ts';
import { Run } from './run.test.support.ts';

const SETTINGS = `authenticationEnabled=true
authorizationEnabled=true
initAuthenticationUser={"username":"root","password":"secret-of-root"}
innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"secret-of-root"}
tls.config.file=
tls.server.mode=enforcing`;

async function secured(t: TestContext) {
  const group = new Group(t, readBrokerSettings({ file: { path: '/broker.conf', text: SETTINGS } }));
  const environment = {
    NAMESRV_ADDR: await group.namesrvAddr(),
    GANTRY_TLS: 'insecure',
    ROCKETMQ_ACCESS_KEY: 'root',
    ROCKETMQ_SECRET_KEY: 'secret-of-root',
  };
  const start = (words: string, more = {}): Run =>
    new Run(['cluster', ...words.split(' ')], { ...environment, ...more });
  const run = async (words: string, exitCode = 0, more = {}): Promise<string> => {
    const command = start(words, more);
    assert.equal(await command.end(), exitCode, command.stdout + command.stderr);
    return exitCode === 0 ? command.stdout : command.stderr;
  };
  return { group, run, start, environment };
}

test('handover shows a preview, moves the master, and has nothing to do on a slave', async (t) => {
  const { group, run } = await secured(t);
  const [first, second] = await controlledPair(t, group);
  const preview = await run('handover -b broker-a');
  assert.match(preview, new RegExp(`2 +${second.address} +yes\n.*Nothing was changed. Add --yes`, 's'));
  assert.match(await run('handover --to 9 --yes', 1), /stays the master: the group has no other replica 9/);
  await run(`handover -b ${first.address} --yes`, 1, { ROCKETMQ_SECRET_KEY: 'wrong' });
  assert.match(
    await run(`handover -b ${second.address} --yes`),
    /^\S+ is a slave of broker-a, and may be stopped\.\n$/,
  );
  assert.ok(!first.internals.role.isSlave);

  const { attempt, moved } = JSON.parse(await run(`handover -b ${first.address} --yes --hold 1m --linger 0 --json`));
  assert.deepEqual([moved, attempt.phase, attempt.successor], [true, 'done', second.address]);
  assert.equal(await group.send(first), 0);
  assert.match(await run(`handover -b ${first.address} --linger 1h`), /still forwards for clients with an old route/);
});

test('with --wait-for-replicas, the last slave in sync may go only when another is back', async (t) => {
  const { group, run, start } = await secured(t);
  const add = await controlledGroup(t, group);
  const master = await add();
  const slave = await add();
  const lost = await add();
  await group.until(async () =>
    (await stateOf(group, master, { plan: true })).plan!.candidates.every((one) => one.inSync),
  );
  const words = `handover -b ${slave.address} --yes`;
  assert.match(await run(`${words} --wait-for-replicas 0`), /may be stopped/);
  await lost.stop();
  await group.until(async () => (await stateOf(group, slave, { needed: true })).neededBecause !== undefined);
  assert.match(await run(words), /Sends will fail if you stop it: a send needs 2 brokers in sync/);
  assert.match(await run(`handover -b ${master.address} --yes --wait-for-replicas 0`, 1), /is still needed/);
  assert.ok(!master.internals.role.isSlave);
  const waiting = start(`${words} --wait-for-replicas 1h`);
  await waiting.until(/waiting for another replica/);
  await add();
  assert.equal(await waiting.end(), 0);
  assert.match(waiting.stdout, /may be stopped/);
});

test('drain shows a preview, names what it waits for, says when the broker may go, and can be undone', async (t) => {
  const { group, run, start } = await secured(t);
  const broker = await group.start();
  for (const topic of [TOPIC, 'Unread']) assert.equal(await group.send(broker, {}, topic), 0);
  const commit = (commitOffset: number) =>
    group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: GROUP,
      topic: TOPIC,
      queueId: 0,
      commitOffset,
    });
  await group.pull(broker, 0);
  await commit(0);
  assert.match(await run('handover --yes', 1), /the settings of broker-a fix its master/);
  assert.match(await run('drain -b broker-a'), /group +G +1 +not consumed in T; no consumer.*Nothing was changed/s);
  assert.match(await run('drain -b broker-a --yes', 1), /sends to T, Unread would fail/);
  assert.ok(!broker.internals.drain.isOn);

  const drain = start('drain -b broker-a --yes --force --grace 0 --ignore Unread');
  await drain.until(/waiting for: G \(1 not consumed in T/);
  await commit(1);
  assert.equal(await drain.end(), 0);
  assert.match(drain.stdout, /broker-a is drained, and may go\. It still holds Unread \(1\)\.\n$/);
  assert.match(await run('drain -b broker-a --yes --timeout 0', 1), /the drain continues, and waits for: Unread/);
  assert.equal(JSON.parse(await run(`drain -b ${broker.address} --undo --json`)).isDraining, false);
  assert.equal(await group.send(broker), 0);
});

test('the deletion of a super user warns that the brokers may sign with it', async (t) => {
  const { group, environment } = await secured(t);
  await group.start();
  const users = async (...words: string[]): Promise<string> => {
    const command = new Run(['users', ...words], { ...environment, GANTRY_PASSWORD: 'secret-of-other' });
    assert.equal(await command.end(), 0, command.stderr);
    return command.stderr;
  };
  assert.doesNotMatch(await users('create', 'other', '--super', 'true'), /innerClient/);
  assert.match(await users('delete', 'other'), /super user other \(innerClientAuthenticationCredentials\)/);
});
