import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { Account } from '../../src/auth/account.ts';
import { AccountStore } from '../../src/auth/account-store.ts';
import { explain } from '../../src/cli/explain.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { convertStore, journaled, StoreDirectory, undoLast } from '../../src/offline/index.ts';
import { golden } from '../offline/stores.ts';
import { ADMIN, ConfiguredCluster, ok, sendFields } from './configured-cluster.ts';

function newFolder(t: TestContext): string {
  const folder = mkdtempSync(`${tmpdir()}/gantry-secrets-`);
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

test('config explain shows no password', async (t) => {
  const configFile = `${newFolder(t)}/broker.conf`;
  const key = 'innerClientAuthenticationCredentials';
  writeFileSync(configFile, `${key}=${JSON.stringify(ADMIN)}\n`);
  assert.equal(JSON.parse(await explain(key, { configFile, json: true })).value, '(hidden)');
  assert.equal((await explain(key, { configFile })).includes(ADMIN.secretKey), false);
});

test('only their owner can read the passwords of a converted store', async (t) => {
  const folder = newFolder(t);
  const store = golden('550-plain-clean').open(nodeFileSystem, `${folder}/store`);
  const user = { username: 'shop', password: 'secret', userType: 'Normal', userStatus: 'enable' } as const;
  new AccountStore(nodeFileSystem, `${store.root}/config`).put(new Account(user, []));
  await convertStore(store, `${folder}/copy`, { dLegerSelfId: 'n0' });
  assert.deepEqual(new AccountStore(nodeFileSystem, `${folder}/copy/config`).get('shop')?.user, user);
  const users = `${folder}/copy/config/users`;
  for (const name of readdirSync(users)) assert.equal(statSync(`${users}/${name}`).mode & 0o777, 0o600, name);
});

test('a broker does not start on a half-changed store, so the change can still be undone', async (t) => {
  const world = new ConfiguredCluster(t);
  const first = await world.broker({});
  await ok(world.asker(first.address)('SEND_MESSAGE_V2', sendFields('orders'), 'x'));
  await first.stop();
  const store = new StoreDirectory(world.fs, '/store');
  await journaled(store, 'repair', (journal) => journal.setAside('/store/index'));
  void journaled(store.reread(), 'repair', (journal) => {
    journal.setAside('/store/config/topics.json');
    return new Promise(() => {});
  });
  await assert.rejects(world.broker({}), /interrupted.*gantry store undo/);
  undoLast(store.reread(), true);
  assert.ok((await world.broker({})).internals.topics.has('orders'));
});
