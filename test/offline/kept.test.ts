// The tools read kept files before the log.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { base, complete, succeed } from '../../src/cli/run.test.support.ts';
import { DAY_MS } from '../../src/common/index.ts';
import { nodeFileSystem, readWhole, writeWhole } from '../../src/io/index.ts';
import { savedOffsets } from '../../src/offline/consumer-offsets.ts';
import {
  buildTimerInPlace,
  checkStore,
  convertStore,
  diffStores,
  exportedMessages,
  importMessages,
  inspectStore,
  journaled,
  MessageFinder,
  type Part,
  rebuild,
  StoreDirectory,
  settingsOf,
  storeSource,
  undoLast,
} from '../../src/offline/index.ts';
import { TIMER_TOPIC } from '../../src/protocol/index.ts';
import { copyTree, flipKept, keptStore, listed, ORDERS } from './kept-stores.ts';
import { flip, messagesOf, repair } from './stores.ts';

const ALL = ['0:first', '1:second', '4:third', '6:new'];
const NO_FAULT = { onFault: (fault: object) => assert.fail(JSON.stringify(fault)) };

async function rebuilt(given: StoreDirectory, parts: Part[], readers?: string[]): Promise<string[]> {
  const store = given.reread();
  const notes: string[] = [];
  await journaled(store, 'rebuild', async (journal) =>
    notes.push(...(await rebuild(store, journal, { parts, readers }))),
  );
  return notes;
}

test('kept messages are found by topic, offset, time, key, id and place, and from the end', async () => {
  const store = await keptStore(ORDERS);
  const [, second, third] = messagesOf(store, { topic: 'orders' });
  assert.deepEqual(listed(store, { topic: 'orders' }), ALL);
  assert.deepEqual(listed(store, { topic: 'orders', key: 'all' }), ALL);
  assert.deepEqual(listed(store, { topic: 'orders', offset: 1, endOffset: 5 }), ALL.slice(1, 3));
  assert.deepEqual(listed(store, { since: second!.storeTimestamp, until: third!.storeTimestamp }), ['1:second']);
  assert.deepEqual(listed(store, { id: third!.offsetMessageId }), ['4:third']);
  const finder = new MessageFinder(store, { topic: 'orders' }, NO_FAULT);
  assert.deepEqual([finder.at(second!.physicalOffset), finder.at(second!.physicalOffset + 1)], [[second], undefined]);
  assert.deepEqual(
    finder.last(3).map(({ queueOffset }) => queueOffset),
    [1, 4, 6],
  );
});

test('each record of long kept files is found by its place, in any order', async () => {
  const store = await keptStore({
    old(put) {
      for (let n = 0; n < 600; n++) put('orders', `${n % 3 === 0 ? '-' : n}`.padEnd(n % 100 === 1 ? 40_000 : 500));
    },
  });
  const messages = messagesOf(store, { topic: 'orders' });
  assert.deepEqual([messages.length >= 400, store.log.kept.files.length], [true, 3]);
  const finder = new MessageFinder(store, {}, NO_FAULT);
  for (const message of messages.toReversed()) assert.deepEqual(finder.at(message.physicalOffset), [message]);
});

test('a kept file whose records the log still has is ignored', async () => {
  const store = await keptStore(ORDERS);
  const { writableFs: fs, log, root } = store;
  const range = [log.start, log.start + log.fileBytes].map((at) => String(at).padStart(20, '0')).join('-');
  writeWhole(fs, `${root}/kept/${range}${log.kept.files[0]!.name.slice(41)}`, 'torn', true);
  assert.deepEqual([listed(store, { topic: 'orders' }), (await checkStore(store.reread())).faults], [ALL, []]);
});

test('verify names each corrupt place of a kept file, and says that its index is built again', async () => {
  const store = await keptStore(ORDERS);
  const { faults, keptRecords, notes } = await checkStore(store);
  assert.deepEqual([faults, keptRecords, notes], [[], 3, []]);
  const path = flipKept(store, 'first');
  flipKept(store, 'third');
  flip(store.writableFs, `${path}.index`, 20);
  const report = await checkStore(store.reread());
  const bytes = Buffer.from(readWhole(store.fs, path)!);
  const third = bytes.lastIndexOf('daa320a7', 'hex') - 8;
  assert.deepEqual(
    report.faults.map(({ of, file, byte }) => [of, file, byte]),
    [
      ['kept', path, 0],
      ['kept', path, third],
    ],
  );
  assert.deepEqual(report.notes, [`${path}.index is missing or corrupt; a broker builds it again`]);
  assert.deepEqual(listed(store, { topic: 'orders' }), ['1:second', '6:new']);
  assert.match((await repair(store)).advice[0]!, /start Gantry, which repairs/);
  store.writableFs.remove(path);
  assert.match(inspectStore(store.reread()).problems[0]!.reason, /missing/);
});

test('inspect counts kept messages, but not their gaps', async () => {
  const tables = { 'consumerOffset.json': { offsetTable: { 'orders@billing': { 0: 1 } } } };
  const { groups, kept, queues } = inspectStore(await keptStore({ ...ORDERS, tables }));
  const { minOffset, maxOffset, messages } = queues.find(({ topic }) => topic === 'orders')!;
  assert.deepEqual([minOffset, maxOffset, messages, groups[0]!.lag], [0, 7, 4, 3]);
  assert.deepEqual(kept!.topics, [{ topic: 'orders', messages: 3 }]);
});

test('export and diff include kept messages, but not those of a deleted topic', async () => {
  const store = await keptStore({
    old(put) {
      for (const topic of ['orders', 'orders', 'gone']) put(topic, 'old');
    },
    later: (_, open) => open.deleteTopics(['gone', 'clicks']),
  });
  assert.deepEqual(
    [...exportedMessages(store, {}, NO_FAULT)].map(({ topic }) => topic),
    ['orders', 'orders'],
  );
  store.writableFs.makeDirectory('/copy');
  const copy = new StoreDirectory(store.writableFs, '/copy', store.given, store.clock);
  await importMessages(copy, storeSource(store, {}, NO_FAULT), true);
  const counts = diffStores(store, copy.reread(), { ...NO_FAULT, onDifference() {} });
  assert.deepEqual(counts, { equal: 2, different: 0, onlyLeft: 0, onlyRight: 0 });
});

test('a rebuild takes lost queue ends and offsets from the kept files, and can be undone', async () => {
  const store = await keptStore({ old: ORDERS.old });
  const { writableFs: fs, root } = store;
  fs.removeTree(`${root}/consumequeue/orders`);
  for (const suffix of ['', '.bak']) fs.remove(`${root}/gantry/queue-bounds.json${suffix}`);
  await rebuilt(store, ['queues', 'offsets'], ['orders@billing']);
  assert.equal(store.reread().queues.find(({ topic }) => topic === 'orders')!.maxOffset, 5);
  assert.deepEqual(savedOffsets(store.reread()), [{ topic: 'orders', group: 'billing', queueId: 0, offset: 0 }]);
  assert.equal(undoLast(store.reread(), true).command, 'rebuild');
  assert.throws(() => undoLast(store.reread(), true), /nothing to undo/);
});

test('a rebuilt queue without messages does not end with a filler, after which Java would drop new ones', async () => {
  const store = await keptStore({ old: ORDERS.old });
  await rebuilt(store, ['queues']);
  const { last, maxOffset } = store.reread().queues.find(({ topic }) => topic === 'orders')!;
  assert.deepEqual([maxOffset, last!.physicalOffset, (await checkStore(store.reread())).faults], [6, 0, []]);
});

test('a rebuilt or restored timer has the kept messages', async () => {
  const store = await keptStore({
    old(put, clock) {
      const properties = { TIMER_OUT_MS: String(clock.now() + 5 * DAY_MS), REAL_TOPIC: 'orders', REAL_QID: '0' };
      for (const body of ['a', '-', 'b']) put(TIMER_TOPIC, body, properties);
    },
  });
  assert.deepEqual(await rebuilt(store, ['timer']), ['the timer holds 2 messages']);
  await buildTimerInPlace(store.reread(), settingsOf(store.reread()));
  const { faults, timerUnits } = await checkStore(store.reread());
  assert.deepEqual([faults, timerUnits], [[], 2]);
});

test('convert refuses kept files, and names the command that ends them', async () => {
  const store = await keptStore(ORDERS);
  await assert.rejects(convertStore(store, '/other', { dLegerSelfId: 'n0' }), /run gantry store append-kept \/store/);
});

test('doctor names what is kept, and append-kept changes the store only with --yes', async () => {
  const root = `${base}/kept`;
  const store = await keptStore(ORDERS);
  copyTree(store.writableFs, store.root, nodeFileSystem, root);
  const { stdout } = await complete(['doctor', root]);
  assert.match(stdout, /3 messages of orders.*"gantry store append-kept .*messages-kept/s);
  assert.match(await succeed(['store', 'cat', root, '--key', 'key-third', '--hex']), /\/kept\/0.*byte \d+.*third/s);
  const command = ['store', 'append-kept', root, '--maxHashSlotNum', '100', '--maxIndexNum', '4000'];
  assert.match(await succeed(command), /orders +0 +3 +3 +3 +0\n.*Nothing was changed/s);
  assert.equal(JSON.parse(await succeed([...command, '--yes', '--json'])).written, true);
  assert.match(await succeed(command), /has no kept files/);
});
