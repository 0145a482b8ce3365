import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, type JsonObject, SeededRandom, silentLogger } from '../common/index.ts';
import { MemoryFileSystem, writeWhole } from '../io/index.ts';
import { Account } from './account.ts';
import { readAclInfo } from './account-info.ts';
import { AccountStore } from './account-store.ts';
import { FileUsers } from './file-users.ts';
import { type Action, mergeEntries, resourceKey } from './model.ts';
import { readPlainAcl } from './plain-acl.ts';

const PLAIN = readFileSync('test/fixtures/auth/plain_acl.yml', 'utf8');
const REPORTING = '{accessKey: reporting, secretKey: s, defaultTopicPerm: PUB|SUB, topicPerms: [prices=SUB, in=PUB]}';

class World {
  readonly fs = new MemoryFileSystem({ directories: ['/conf/acl'] });
  readonly logger = new CollectingLogger();
  readonly decided = new Set<string>();
  readonly #said = new Map<string, JsonObject>();
  store = new AccountStore(this.fs, '/c');

  write(...accounts: string[]): void {
    writeWhole(this.fs, '/conf/plain_acl.yml', `accounts: [${accounts.join()}]`);
  }

  /** Stores an account as RocketMQ 5 migrates it. */
  migratedEarlier(account: string): void {
    this.store.put(...readPlainAcl(Buffer.from(`accounts: [${account}]`), '', silentLogger));
  }

  start(isOnlySource = true): FileUsers {
    const { decided, fs, logger } = this;
    const store = new AccountStore(fs, '/c');
    this.store = store;
    for (const name of decided) if (store.get(name) === undefined) store.deletedAtStart.add(name);
    const table = {
      keys: () => this.#said.keys(),
      entry: (name: string) => this.#said.get(name),
      adoptEntry: (name: string, entry: JsonObject) => void this.#said.set(name, entry),
      persistIfChanged() {},
    };
    const users = new FileUsers({
      decidedUsers: () => decided,
      folder: '/conf',
      fs,
      isOnlySource,
      logger,
      store,
      table,
    });
    users.apply();
    return users;
  }

  /** Changes a user as a command does. */
  command(name: string, { allows, password }: { allows?: string; password?: string }): void {
    const { entries, user } = this.store.get(name)!;
    const policies = allows
      ? [{ entries: [{ decision: 'Allow', actions: ['Pub'], resource: `Topic:${allows}` }] }]
      : [];
    const changed = { ...user, password: password ?? user.password };
    this.store.put(new Account(changed, mergeEntries([...entries, ...readAclInfo({ policies })])));
    this.decided.add(name);
  }

  rights(name: string, topic: string): string {
    const may = (action: Action) => this.store.get(name)?.decide({ type: 'Topic', name: topic, actions: [action] }, '');
    return (['Pub', 'Sub'] as const).filter((action) => may(action) === 'Allow').join('|');
  }
}

test('plain_acl.yml is migrated with passwords as they are written', () => {
  const world = new World();
  writeWhole(world.fs, '/conf/plain_acl.yml', `\ufeff${PLAIN.replaceAll('\n', '\r\n')}`);
  writeWhole(world.fs, '/conf/acl/more.yaml', 'accounts: [{accessKey: more, secretKey: 1e3}]');
  for (let start = 0; start < 2; start++) world.start();
  assert.ok(world.logger.texts('warn').every((text) => text.includes('white addresses')));
  assert.deepEqual(
    world.store.list().map(({ user }) => `${user.password} ${user.userType}`),
    ['1e3 Normal', 'geheim-ä Super', '012345678 Normal'],
  );
  assert.deepEqual(
    world.store.get('shop')!.entries.map((e) => `${e.decision} ${e.actions} ${resourceKey(e.resource)}`),
    [
      'Allow Pub,Sub Topic:orders',
      'Allow Sub Topic:prices',
      'Deny All Group:billing',
      'Allow Pub Topic:RMQ_SYS_TRACE_TOPIC',
      'Deny All Topic:*',
      'Allow Sub Group:*',
    ],
  );
});

test("a topic's line replaces the default, also for a user that was migrated too widely", () => {
  for (const history of ['new', 'migrated', 'migrated and changed']) {
    for (const isOnlySource of [true, false]) {
      const world = new World();
      world.write(REPORTING);
      if (history !== 'new') world.migratedEarlier(REPORTING);
      if (history.endsWith('changed')) world.command('reporting', { password: 'newer' });
      world.start(isOnlySource);
      const rights = ['prices', 'in', 'other'].map((topic) => world.rights('reporting', topic));
      assert.deepEqual(rights, ['Sub', 'Pub', 'Pub|Sub'], history);
      assert.equal(world.store.get('reporting')!.user.password, history.endsWith('changed') ? 'newer' : 's');
    }
  }
});

test('a migrated account may store traces, also after an earlier migration, unless the file denies it', () => {
  const world = new World();
  const earlier = '{accessKey: earlier, secretKey: s, defaultTopicPerm: DENY}';
  world.write(
    earlier,
    '{accessKey: bare, secretKey: s}',
    '{accessKey: denied, secretKey: s, topicPerms: [RMQ_SYS_TRACE_TOPIC=DENY]}',
  );
  world.migratedEarlier(earlier);
  for (let start = 0; start < 2; start++) world.start(false);
  const rights = ['earlier', 'bare', 'denied'].map((name) => world.rights(name, 'RMQ_SYS_TRACE_TOPIC'));
  assert.deepEqual(rights, ['Pub', 'Pub', '']);
  assert.deepEqual(world.logger.texts('warn'), []);
});

test('users from elsewhere stay as they are, and those that may have left the file are named', () => {
  const world = new World();
  for (const name of ['own', 'contractor']) world.migratedEarlier(`{accessKey: ${name}, secretKey: first}`);
  world.decided.add('own').add('deleted');
  world.write('{accessKey: own, secretKey: other, admin: true}', '{accessKey: deleted, secretKey: s}');
  world.start();
  assert.match(
    world.logger.texts('warn').join('\n'),
    /own exists already.*\n.*not in \/conf\/plain_acl.yml: contractor;/,
  );
  world.write();
  world.start();
  assert.deepEqual(
    world.store.list().map(({ user }) => `${user.username} ${user.password} ${user.userType}`),
    ['contractor first Normal', 'own first Normal'],
  );
});

test('the last word counts, be it that of the file or of a command', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SeededRandom(seed);
    const world = new World();
    let inFile: { password: string; prices: string } | undefined;
    let model: { password: string; prices: string; extra: string } | undefined;
    for (let step = 0; step < 40; step++) {
      const kind = random.int(7);
      const password = `p${step}`;
      if (inFile === undefined) {
        inFile = { password, prices: 'Sub' };
        model = { ...inFile, extra: '' };
      } else if (kind === 0) [inFile, model] = [undefined, undefined];
      else if (kind === 1) for (const one of [inFile, model]) Object.assign(one ?? {}, { password });
      else if (kind === 2) {
        const prices = inFile.prices === 'Sub' ? 'Pub|Sub' : 'Sub';
        for (const one of [inFile, model]) Object.assign(one ?? {}, { prices });
      } else if (model !== undefined && kind === 3) {
        world.command('shop', { password });
        model.password = password;
      } else if (model !== undefined && kind === 4) {
        world.command('shop', { allows: 'extra' });
        model.extra = 'Pub';
      } else if (model !== undefined && kind === 5) {
        world.store.delete('shop');
        world.decided.add('shop');
        model = undefined;
      }
      const lines = `topicPerms: [prices=${inFile?.prices.toUpperCase()}]`;
      world.write(...(inFile ? [`{accessKey: shop, secretKey: ${inFile.password}, ${lines}}`] : []));
      world.start();
      const user = world.store.get('shop')?.user;
      const [prices, extra] = ['prices', 'extra'].map((topic) => world.rights('shop', topic));
      assert.deepEqual(user && { password: user.password, prices, extra }, model, `seed ${seed}, step ${step}`);
    }
  }
});

test('an edit counts while the broker runs, but not a broken or missing file', () => {
  const world = new World();
  const clock = new FakeClock();
  world.write(REPORTING, '{accessKey: contractor, secretKey: s}');
  world.start().watch(clock);
  const namesAfter = (edit: () => void) => {
    edit();
    clock.advance(1000);
    return [...world.store.keys()].sort();
  };
  assert.deepEqual(
    namesAfter(() => world.write('{accessKey: [')),
    ['contractor', 'reporting'],
  );
  assert.match(world.logger.texts('error').join(), /the users stay as they were: \/conf\/plain_acl.yml: line 1/);
  assert.deepEqual(
    namesAfter(() => world.fs.remove('/conf/plain_acl.yml')),
    ['contractor', 'reporting'],
  );
  assert.deepEqual(
    namesAfter(() => world.write(REPORTING)),
    ['reporting'],
  );
});

test('a mistake in plain_acl.yml is named and grants nothing', () => {
  for (const [good, bad, message] of [
    ['billing=DENY', 'billing=deny', /account 1: "deny" is no permission/],
    ['billing=DENY', 'billing=ANY', /account 1: "ANY" is no permission/],
    ['groupPerms', 'groupperms', /account 1: groupperms is not a known key/],
    ['prices=SUB', 'prices', /"prices" is not NAME=PERMISSION/],
    ['geheim-ä', '', /account 2: secretKey is missing/],
    ['    admin: true', '\tadmin: true', /plain_acl.yml: line 18: Tabs/],
  ] as const) {
    const world = new World();
    writeWhole(world.fs, '/conf/plain_acl.yml', PLAIN.replace(good, bad));
    assert.throws(() => world.start(), message);
    assert.deepEqual(world.store.list(), []);
  }
});
