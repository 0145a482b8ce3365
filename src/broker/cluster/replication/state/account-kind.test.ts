// Users that differ between the members of a group are reported, and never merged by guess.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MemoryFileSystem } from '../../../../io/index.ts';
import { ACL, FILES, findings, MASTER, Pair, passwordOf, SLAVE } from './pair.test.support.ts';

test('users that differ when members first meet are reported, and kept until the master changes them', async (t) => {
  const pair = new Pair(t, ACL);
  const other = await pair.group.start({ brokerName: 'elsewhere' }, FILES);
  for (const name of ['both', 'here']) await pair.createUser(other, name, 'of-the-slave');
  await other.stop();
  const master = await pair.group.start({}, FILES);
  for (const name of ['both', 'there']) await pair.createUser(master, name, 'of-the-master');
  const slave = await pair.slaveOf(master, other);
  const passwords = () => ['both', 'here', 'there'].map((name) => passwordOf(slave, name));
  assert.deepEqual(passwords(), ['of-the-slave', 'of-the-slave', 'of-the-master']);
  assert.ok(findings(slave).includes('users-differ'));

  await pair.must(master, 'AUTH_UPDATE_USER', { username: 'both' }, { password: 'decided' });
  await pair.must(master, 'AUTH_DELETE_USER', { username: 'here' });
  await pair.current(master, slave);
  assert.deepEqual(passwords(), ['decided', undefined, 'of-the-master']);
  assert.ok(!findings(slave).includes('users-differ'));
  // mqadmin sends each change to the slaves too.
  await pair.createUser(slave, 'there', 'of-the-master');
});

test('what a master decides about disputed users reaches a slave that was down, also after a restart', async (t) => {
  const pair = new Pair(t, ACL);
  let master = await pair.group.start({}, FILES);
  let slave = await pair.slaveOf(master);
  const names = ['deleted', 'changed', 'revoked', 'undecided'];
  const policies = [{ entries: [{ resource: 'Topic:A', actions: ['Pub'], decision: 'Allow' }] }];
  await pair.createUser(master, 'undecided', 'first');
  await pair.must(master, 'AUTH_DELETE_USER', { username: 'undecided' });
  await pair.current(master, slave);
  await pair.createUser(slave, 'undecided', 'of-the-slave');
  await pair.group.holdState(master, slave);
  for (const name of names.slice(0, 3)) {
    for (const member of [master, slave]) {
      await pair.createUser(member, name, 'first');
      await pair.must(member, 'AUTH_CREATE_ACL', { subject: `User:${name}` }, { policies });
    }
  }
  await slave.stop();
  await pair.must(master, 'AUTH_DELETE_USER', { username: 'deleted' });
  await pair.must(master, 'AUTH_UPDATE_USER', { username: 'changed' }, { password: 'second' });
  await pair.must(master, 'AUTH_DELETE_ACL', { subject: 'User:revoked' });
  await master.stop();
  master = await pair.group.start({}, FILES, master);
  slave = await pair.slaveOf(master, slave);
  assert.ok(findings(slave).includes('users-differ'));
  const next = await pair.promote(master, slave);
  assert.deepEqual(
    names.map((name) => passwordOf(next, name)),
    [undefined, 'second', 'first', 'of-the-slave'],
  );
  assert.deepEqual(next.access.accounts.get('revoked')!.entries, []);
});

test('a later master passes the deletion of users on, and other users stay disputed at every meeting', async (t) => {
  const pair = new Pair(t, ACL);
  let other = await pair.group.start({ brokerName: 'elsewhere' }, FILES);
  for (const name of ['deleted', 'both']) await pair.createUser(other, name, 'of-the-slave');
  await other.stop();
  const [master, slave] = await pair.start();
  for (const name of ['deleted', 'both']) await pair.createUser(master, name, 'of-the-master');
  await pair.must(master, 'AUTH_DELETE_USER', { username: 'deleted' });
  await pair.current(master, slave);
  const next = await pair.promote(master, slave);
  for (let meeting = 0; meeting < 2; meeting++) {
    other = await pair.slaveOf(next, other);
    assert.deepEqual([passwordOf(other, 'deleted'), passwordOf(other, 'both')], [undefined, 'of-the-slave']);
    await other.stop();
  }
});

for (const messages of [0, 1]) {
  test(`a change that is confirmed before the first meeting reaches copies of a log of ${messages} messages`, async (t) => {
    const pair = new Pair(t, ACL);
    const lone = await pair.group.start({}, FILES);
    await pair.createUser(lone, 'changed', 'first');
    await pair.send(lone, 'A', messages);
    await lone.stop();
    const copy = () => ({ internals: { fs: (lone.internals.fs as MemoryFileSystem).clone() } });
    const second = copy();
    const third = copy();
    const master = await pair.group.start({}, MASTER, lone);
    const witness = await pair.slaveOf(master);
    for (const password of ['second', 'third']) {
      await pair.must(master, 'AUTH_UPDATE_USER', { username: 'changed' }, { password });
    }
    await pair.createUser(master, 'created', 'new');
    await witness.stop();
    const slave = await pair.group.start({ brokerId: 1 }, SLAVE, second);
    await pair.current(master, slave);
    const next = await pair.promote(master, slave);
    const late = await pair.group.start({ brokerId: 2 }, SLAVE, third);
    await pair.current(next, late);
    for (const member of [next, late]) {
      assert.deepEqual([passwordOf(member, 'changed'), passwordOf(member, 'created')], ['third', 'new']);
    }
    assert.ok(!findings(late).includes('users-differ'));
  });
}

test('a confirmed change decides only its own user for an older member that has not compared users yet', async (t) => {
  const pair = new Pair(t, ACL);
  const names = ['decided', 'undecided'];
  const lone = await pair.group.start({}, FILES);
  await pair.send(lone, 'A', 1);
  await lone.stop();
  const copy = { internals: { fs: (lone.internals.fs as MemoryFileSystem).clone() } };
  const other = await pair.group.start({}, FILES, copy);
  for (const name of names) await pair.createUser(other, name, 'of-the-slave');
  await other.stop();
  const alone = await pair.group.start({}, FILES, lone);
  for (const name of names) await pair.createUser(alone, name, 'of-the-master');
  await alone.stop();
  const master = await pair.group.start({}, MASTER, alone);
  const witness = await pair.slaveOf(master);
  await pair.must(master, 'AUTH_UPDATE_USER', { username: 'decided' }, { password: 'confirmed' });
  await witness.stop();
  const slave = await pair.slaveOf(master, other);
  assert.deepEqual(
    names.map((name) => passwordOf(slave, name)),
    ['confirmed', 'of-the-slave'],
  );
  assert.ok(findings(slave).includes('users-differ'));
});
