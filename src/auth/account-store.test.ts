import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { GantryError, SeededRandom } from '../common/index.ts';
import { MemoryFileSystem, makeDirectoryDurably, readWhole, writeWhole } from '../io/index.ts';
import { Account } from './account.ts';
import { readAclInfo, readUserInfo } from './account-info.ts';
import { AccountStore } from './account-store.ts';
import { type Action, resourceKey } from './model.ts';
import { RocksFolder } from './rocksdb/folder.ts';

/** Written by RocketMQ 5.5.0 in two runs. The first left tables; the second was killed, so its changes are in logs. */
const JAVA = JSON.parse(gunzipSync(readFileSync('test/fixtures/auth/java-550-folders.json.gz')).toString());

function javaDisk(): MemoryFileSystem {
  const fs = new MemoryFileSystem();
  for (const [name, bytes] of Object.entries<string>(JAVA)) {
    const folder = `/c/${name.split('/')[0]}`;
    makeDirectoryDurably(fs, folder);
    writeWhole(fs, `/c/${name}`, Buffer.from(bytes, 'base64'), true);
    fs.syncDirectory(folder);
  }
  return fs;
}

/** Lines are `Decision actions resource [policy type] [source]`. */
function account(name: string, ...lines: string[]): Account {
  const policies = lines.map((line) => {
    const [decision, actions, resource, policyType, ...sourceIps] = line.split(' ');
    return { policyType, entries: [{ decision, actions: actions!.split(','), resource, sourceIps }] };
  });
  return new Account(readUserInfo(name, { password: 'secret' }), readAclInfo({ policies }));
}

const linesOf = (found: Account | undefined) =>
  found?.entries.map((e) => `${e.decision} ${e.actions} ${resourceKey(e.resource)}`);

test("Java's folders are read with their updates and deletions, and written back with the same values", () => {
  const store = new AccountStore(javaDisk(), '/c');
  assert.equal(store.list().length, 702);
  assert.equal(store.get('gone'), undefined);
  assert.equal(store.get('shop')?.user.password, 'shop-密码');
  assert.deepEqual(linesOf(store.get('shop')), [
    'Allow Pub,Sub Topic:orders*',
    'Allow Pub,Sub Group:*',
    'Deny All Topic:orders-secret',
    'Deny All *',
  ]);
  const ours = new MemoryFileSystem();
  new AccountStore(ours, '/c').put(...store.list());
  for (const path of ['/c/users', '/c/acls']) {
    assert.deepEqual(new RocksFolder(ours, path).entries, new RocksFolder(javaDisk(), path).entries);
  }
});

test('a changed, shortened or missing file is an error that names it, never a shorter ACL', () => {
  for (const isOurs of [false, true]) {
    const fs = javaDisk();
    if (isOurs) new AccountStore(fs, '/c').put(account('new', 'Allow Pub *'));
    const expected = new RocksFolder(fs, '/c/acls').entries;
    for (const name of fs.list('/c/acls').filter((file) => !/LOCK|IDENTITY/.test(file))) {
      const path = `/c/acls/${name}`;
      const bytes = readWhole(fs, path)!;
      for (let at = 0; at < bytes.length; at += 3) {
        writeWhole(fs, path, bytes.with(at, bytes[at]! ^ 0x10));
        try {
          assert.deepEqual(new RocksFolder(fs, '/c/acls').entries, expected, `${name} at ${at}`);
        } catch (error) {
          assert.ok(error instanceof GantryError && error.message.includes('/c/acls/'), error as Error);
        }
      }
      for (const length of isOurs ? [0, 5, -1] : [5, -1]) {
        writeWhole(fs, path, bytes.subarray(0, length));
        assert.throws(() => new AccountStore(fs, '/c'), { code: 'CONFIG_FILE' }, `${name} cut at ${length}`);
      }
      fs.remove(path);
      assert.throws(() => new AccountStore(fs, '/c'), { code: 'CONFIG_FILE' }, `without ${name}`);
      writeWhole(fs, path, bytes);
    }
  }
});

test('a power cut at any step leaves the last saved content or the next one', () => {
  for (const disk of [javaDisk, () => new MemoryFileSystem()]) {
    for (let steps = 0, saved = 0; saved < 3; steps++) {
      const fs = disk();
      const folder = new RocksFolder(fs, '/c/acls');
      const values = [undefined, 'one', 'two', undefined];
      fs.powerOffAfter(steps);
      try {
        for (saved = 0; saved < 3; saved++) folder.save([['key', values[saved + 1]]]);
      } catch (error) {
        assert.ok(error instanceof GantryError, error as Error);
      }
      fs.powerCut(new SeededRandom(steps));
      const found = new RocksFolder(fs, '/c/acls');
      assert.ok(values.slice(saved, saved + 2).includes(found.entries.get('key')), `after ${steps} steps`);
      assert.equal(found.entries.has('User:shop'), disk === javaDisk);
      found.save([['key', 'later']]);
      assert.equal(new RocksFolder(fs, '/c/acls').entries.get('key'), 'later');
    }
  }
});

test('a user whose save failed does not exist, and stays deleted after a restart', () => {
  const fs = javaDisk();
  const store = new AccountStore(fs, '/c');
  fs.fail({ operation: 'sync', skip: 1 });
  assert.throws(() => store.put(account('new')), { code: 'IO' });
  assert.equal(store.get('new'), undefined);
  store.delete('new');
  assert.equal(new AccountStore(fs, '/c').get('new'), undefined);
});

test('the most exact entry decides, and Deny wins a tie', () => {
  const cases: Array<[lines: string[], expected: string | undefined, action?: Action, ip?: string]> = [
    [['Allow Pub Topic:order', 'Allow Sub Topic:orders', 'Allow Pub Group:orders'], undefined],
    [['Deny All *', 'Allow Pub Topic:*'], 'Allow'],
    [['Deny All Topic:*', 'Allow Pub Topic:o*'], 'Allow'],
    [['Allow Pub Topic:o*', 'Deny Pub Topic:ord*'], 'Deny'],
    [['Deny Pub Topic:orders*', 'Allow Pub Topic:orders'], 'Allow'],
    [['Allow Pub Topic:orders', 'Deny All Topic:orders'], 'Deny'],
    [['Deny Pub Topic:orders Default', 'Allow Pub *'], 'Allow'],
    [['Allow All Topic:* Default', 'Deny Pub *'], 'Allow', 'Sub'],
    [['Allow Pub * Custom 10.0.0.0/9'], 'Allow', 'Pub', '10.127.0.1'],
    [['Allow Pub * Custom 10.0.0.0/9 ::/0'], undefined, 'Pub', '10.128.0.1'],
    [['Allow Pub * Custom 2001:db8::1'], 'Allow', 'Pub', '2001:db8:0:0:0:0:0:1'],
  ];
  for (const [lines, expected, action = 'Pub', ip = '127.0.0.1'] of cases) {
    for (const ordered of [lines, lines.toReversed()]) {
      const decision = account('a', ...ordered).decide({ type: 'Topic', name: 'orders', actions: [action] }, ip);
      assert.equal(decision, expected, String(ordered));
    }
  }
});
