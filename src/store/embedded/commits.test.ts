// A commit is whole or absent, and of two commits that name the same message only one wins.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, GantryError, SeededRandom, silentLogger } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { listMark } from '../../message/index.ts';
import { crashDisk } from '../../testing/crash.ts';
import { MessageStore, type MessageStoreConfig, PutResult } from '../index.ts';
import { putRequest } from '../write/put/put-request.test.support.ts';
import { type NewMessage, Store } from './index.ts';
import { positionOf } from './key-heads.ts';

const SMALL = {
  mappedFileSizeCommitLog: 1 << 16,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
};
const FIRST_FILE = `/s/commitlog/${'0'.repeat(20)}`;
const SEEDS = Number(process.env['GANTRY_COMMIT_SEEDS'] ?? 12);

function open(fs = new MemoryFileSystem(), settings: Partial<MessageStoreConfig> = {}): Promise<Store> {
  return Store.open('/s', { ...SMALL, ...settings }, { fs, logger: silentLogger });
}
const event = (keys: string, body = 'x'): NewMessage => ({ topic: 't', keys, body });
const after = (key: string, id: string | null) => ({ ifLast: [{ topic: 't', key, id }] });
const bodies = (store: Store): Promise<string[]> => Array.fromAsync(store.read('t'), ({ body }) => body.toString());

test('a commit needs its message to be the last, and a conflict is reported when the winner can be read', async () => {
  await using store = await open();
  const [first] = await store.commit([event('a', 'first')], after('a', null));
  const winner = store.commit([event('a', 'winner'), event('b')], after('a', first!.id));
  await assert.rejects(store.commit([event('a', 'loser')], after('a', first!.id)), { code: 'CONFLICT' });
  const seen = await store.findByKey('t', 'a');
  assert.deepEqual([seen.at(-1)?.id, seen.at(-1)?.properties], [(await winner)[0]!.id, {}]);

  // The index does not know this append yet, and "Aa" and "BB" have the same hash.
  const pending = store.append([event('Aa'), event('BB')]);
  await assert.rejects(store.commit([event('Aa')], after('Aa', null)), { code: 'CONFLICT' });
  await store.commit([], after('Aa', (await pending)[0]!.id.toLowerCase()));
  assert.deepEqual(await bodies(store), ['first', 'winner', 'x', 'x', 'x']);
});

test('a condition or an option that is not understood stores nothing', async () => {
  await using store = await open();
  const wrong = [
    { iflast: [] },
    { ifLast: { topic: 't', key: 'a', id: null } },
    { ifLast: [{ topic: 't', key: 'a' }] },
    { ifLast: [{ topic: 't', keys: 'a', id: null }] },
    { ifLast: [{ topic: 't', key: 'a b', id: null }] },
    { ifLast: [{ topic: 't', key: 'a', id: 'x' }] },
  ];
  for (const options of wrong) await assert.rejects(store.commit([event('a')], options as never), { code: 'MESSAGE' });
  await assert.rejects(Reflect.apply(store.append, store, [event('a'), after('a', null)]), /use commit/);
  assert.deepEqual(await store.topics(), []);
});

test('a commit of which the store refuses a later message, or the size, stores nothing', async () => {
  await using store = await open();
  const large = event('a', 'x'.repeat(40_000));
  await assert.rejects(store.commit([large, large]), /must fit into one file/);
  await assert.rejects(store.commit([event('a'), event('a', 'x'.repeat(70_000))]), { code: 'MESSAGE' });
  // Only the mark of the list makes these properties too long.
  const properties = { p: 'x'.repeat(32_730) };
  await assert.rejects(store.commit([event('a'), { ...event('a'), properties }, event('a')]), { code: 'MESSAGE' });
  assert.deepEqual(
    (await store.commit([event('a'), large])).map(({ offset }) => offset),
    [0, 1],
  );
});

test('a commit that waits keeps the bytes of its call, and a close finishes it', async () => {
  const fs = new MemoryFileSystem();
  const store = await open(fs);
  const body = Buffer.from('kept');
  const commit = store.commit([{ topic: 't', body }], after('a', null));
  body.fill(0);
  await Promise.all([store.close(), commit]);
  await using again = await open(fs);
  assert.deepEqual(await bodies(again), ['kept']);
});

test('a winner whose write fails has not won', async () => {
  const fs = new MemoryFileSystem();
  await using store = await open(fs);
  const [first] = await store.commit([event('a', 'first')], after('a', null));
  fs.fail({ operation: 'write', path: /commitlog/, times: 1 });
  const commits = ['lost', 'second'].map((body) => store.commit([event('a', body)], after('a', first!.id)));
  const [lost, second] = await Promise.allSettled(commits);
  assert.equal(lost!.status === 'rejected' && lost!.reason.code, 'IO');
  assert.notEqual(second!.status === 'rejected' && second!.reason.code, 'CONFLICT');
  assert.deepEqual(await bodies(store), second!.status === 'fulfilled' ? ['first', 'second'] : ['first']);
});

/** Returns a disk on which a kill has left the first two messages of a commit of three. */
async function tornCommit(): Promise<MemoryFileSystem> {
  const fs = new MemoryFileSystem();
  const first = await open(fs);
  await first.append(event('a', 'before'));
  await first.close();
  const places = await (await open(fs)).commit(['1', '2', '3'].map((body) => event('a', body)));
  const disk = crashDisk(fs, 'kill', new SeededRandom(1));
  disk.open(FIRST_FILE, 'write').writeSync(new Uint8Array(100), 0, 100, positionOf(places[2]!.id));
  return disk;
}

test('a start truncates the first part of a commit', async () => {
  const logger = new CollectingLogger();
  await using store = await Store.open('/s', SMALL, { fs: await tornCommit(), logger });
  assert.deepEqual([await bodies(store), (await store.findByKey('t', 'a')).length], [['before'], 1]);
  assert.match(logger.texts('warn').join(), /interrupted an atomic commit/);
  assert.equal((await store.append(event('a'))).offset, 1);
});

test('the part stays on a replica, and for good once RocketMQ has recovered the crash', async () => {
  await using replica = await open(await tornCommit(), { brokerRole: 'SLAVE' });
  assert.deepEqual(await bodies(replica), ['before', '1', '2']);

  let fs = await tornCommit();
  fs.remove('/s/gantry/durable');
  for (const end of ['close', 'kill', 'close']) {
    const store = await open(fs);
    assert.deepEqual(await bodies(store), ['before', '1', '2']);
    if (end === 'close') await store.close();
    else fs = crashDisk(fs, 'kill', new SeededRandom(1));
  }
});

test("a client's message that imitates the mark truncates nothing", async () => {
  const fs = new MemoryFileSystem();
  const engine = await MessageStore.open({ ...SMALL, storePathRootDir: '/s' }, { fs, logger: silentLogger });
  const properties = listMark(0, 60_000);
  const result = new PutResult();
  engine.put(Object.assign(putRequest('t', 'sent'), { properties, propertiesEnd: properties.length }), result);
  await new Promise((resolve) => engine.whenDurable(result.wroteBytes, true, resolve));
  await using store = await open(crashDisk(fs, 'kill', new SeededRandom(1)));
  assert.deepEqual(await bodies(store), ['sent']);
});

interface Part {
  commit: number;
  parts: number;
  account: string;
  /** The id that the commit expected as the account's last. */
  previous: string | null;
}

/** Reads the log, checks it against the model, and returns the numbers of its commits. */
async function checkedCommits(store: Store, accounts: readonly string[]): Promise<Set<number>> {
  const messages = await Array.fromAsync(store.read('t'));
  const parts = messages.map(({ body }) => JSON.parse(body.toString()) as Part);
  const commits = Map.groupBy(parts, ({ commit }) => commit);
  for (const [commit, all] of commits) assert.equal(all.length, all[0]!.parts, `a part of commit ${commit} is read`);
  for (const account of accounts) {
    let last: string | null = null;
    const ids: string[] = [];
    for (const [i, { id }] of messages.entries()) {
      if (parts[i]!.account !== account) continue;
      assert.equal(parts[i]!.previous, last, `commit ${parts[i]!.commit} has won against another message`);
      last = id;
      ids.push(id);
    }
    assert.deepEqual(
      (await store.findByKey('t', account)).slice(0, ids.length).map(({ id }) => id),
      ids,
    );
  }
  return new Set(commits.keys());
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`concurrent commits, kills and power cuts tear nothing, seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const accounts = ['a', 'b', 'c', 'd', 'e', 'f'];
    const isSynced = seed % 3 !== 0;
    const acknowledged = new Set<number>();
    let fs = new MemoryFileSystem();
    let count = 0;
    for (let life = 0; life < 8; life++) {
      const store = await open(fs, isSynced ? {} : { flushDiskType: 'ASYNC_FLUSH' });
      const stored = await checkedCommits(store, accounts);
      assert.deepEqual([...acknowledged.difference(stored)], [], 'acknowledged commits are lost');

      let isAlive = true;
      const transfer = async (): Promise<void> => {
        const chosen = accounts.filter(() => random.int(3) === 0);
        const commit = count++;
        const lasts = await Promise.all(
          chosen.map(async (key) => (await store.findByKey('t', key)).at(-1)?.id ?? null),
        );
        const messages = chosen.map((account, i) => {
          const part: Part = { commit, parts: chosen.length, account, previous: lasts[i]! };
          return event(account, JSON.stringify(part).padEnd(random.int(3000)));
        });
        await store.commit(messages, { ifLast: chosen.map((key, i) => ({ topic: 't', key, id: lasts[i]! })) });
        if (isAlive && chosen.length > 0) acknowledged.add(commit);
      };
      const failures: unknown[] = [];
      const repeat = async (step: () => Promise<unknown>): Promise<void> => {
        while (isAlive && failures.length === 0) {
          await step().catch((error) => {
            if (isAlive && !(error instanceof GantryError && error.code === 'CONFLICT')) failures.push(error);
          });
          await new Promise(setImmediate);
        }
      };
      for (const step of [transfer, transfer, transfer, transfer, () => checkedCommits(store, accounts)])
        void repeat(step);
      for (let turns = random.int(60); turns > 0; turns--) await new Promise(setImmediate);
      isAlive = false;
      assert.deepEqual(failures, []);
      const kind = random.int(3) === 0 ? 'kill' : 'power cut';
      if (!isSynced && kind === 'power cut') acknowledged.clear();
      fs = crashDisk(fs, kind, random);
    }
    assert.ok(count > 8);
  });
}
