// Rebuild, repair, import and their journal, on stores that Java wrote.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom } from '../../src/common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { savedOffsets } from '../../src/offline/consumer-offsets.ts';
import {
  buildInto,
  checkStore,
  diffStores,
  exportedMessages,
  importMessages,
  inspectStore,
  journaled,
  linesSource,
  messageToJson,
  type Part,
  rebuild,
  StoreDirectory,
  storeSource,
  undoLast,
} from '../../src/offline/index.ts';
import { MessageStore } from '../../src/store/index.ts';
import { overwrite } from '../compat/golden.ts';
import { assertSound, fingerprint, flip, flipInLog, golden, messagesOf, ROOT, repair } from './stores.ts';

const plain = golden('497-plain-clean');
const features = golden('550-features');
const onFault = (): never => assert.fail('a fault');
const victim = plain.manifest.messages[100]!;
const ends = (store: StoreDirectory): string[] =>
  inspectStore(store.reread()).queues.map((queue) => `${queue.topic} ${queue.queueId} ${queue.maxOffset}`);
const rebuilt = (store: StoreDirectory, ...parts: Part[]): Promise<string> =>
  journaled(store.reread(), 'rebuild', (journal) => rebuild(store.reread(), journal, { parts }));

async function startAndStop({ writableFs: fs, root, given }: StoreDirectory): Promise<string[]> {
  const logger = new CollectingLogger();
  await (await MessageStore.open({ ...given, storePathRootDir: root }, { fs, logger, clock: new FakeClock() })).close();
  return [...logger.texts('warn'), ...logger.texts('error')];
}

function emptyStore({ writableFs: fs, given }: StoreDirectory): StoreDirectory {
  fs.makeDirectory('/new');
  return new StoreDirectory(fs, '/new', given);
}

test("rebuilt queues and index are Java's byte for byte, with no settings given, and the input is untouched", async () => {
  const { writableFs } = features.open();
  const store = new StoreDirectory(writableFs, ROOT);
  const before = fingerprint(store);
  await buildInto(store, '/out', { parts: ['queues', 'index'] });
  for (const folder of ['consumequeue', 'batchconsumequeue', 'index']) {
    const files = (root: string): string[] =>
      fingerprint({ writableFs, root }, folder).map((line) => line.replace(/^index\S+/, ''));
    assert.deepEqual(files('/out'), files(ROOT));
  }
  assert.deepEqual(fingerprint(store), before);
});

test('queues whose messages have all expired keep their offsets through a rebuild', async () => {
  const store = plain.open();
  const before = ends(store);
  for (const { path } of store.log.files.filter(({ isUsed }) => isUsed).slice(0, -1)) store.writableFs.remove(path);
  assert.ok(inspectStore(store.reread()).queues.some(({ minOffset, maxOffset }) => minOffset === maxOffset));
  await rebuilt(store, 'queues', 'index');
  await startAndStop(store);
  assert.deepEqual(ends(store), before);
});

test('lost timer files and consumer offsets come back from the log', async () => {
  const store = golden('550-plain-clean').open();
  const { timerSlots, popRecords } = await checkStore(store);
  const popped = savedOffsets(store).filter(({ topic }) => topic === 'GoldenPop');
  assert.ok(timerSlots > 0 && popRecords > 0 && popped.length > 0);
  for (const name of ['timerlog', 'timerwheel', 'config/consumerOffset.json', 'config/consumerOffset.json.bak']) {
    store.writableFs.removeTree(`${ROOT}/${name}`);
  }
  await rebuilt(store, 'timer', 'offsets');
  const after = await checkStore(store.reread());
  assert.deepEqual([after.faults, after.timerSlots], [[], timerSlots]);
  assert.deepEqual(
    savedOffsets(store).filter(({ topic }) => topic === 'GoldenPop'),
    popped,
  );
  assert.equal(savedOffsets(store).find(({ topic }) => topic === 'GoldenRetry')?.offset, 0);
});

for (const [field, at] of [
  ['body', 90],
  ['queue offset', 22],
  ['queue id', 15],
  ['topic', 90 + victim.bodyLength],
] as const) {
  test(`a damaged ${field} refuses a rebuild, and is replaced only on request`, async () => {
    const store = plain.open();
    await startAndStop(store);
    const queues = ends(store);
    flipInLog(store, victim.physicalOffset + at);
    const before = fingerprint(store);
    await assert.rejects(rebuilt(store, 'queues'), /repair --dry-run/);
    assert.deepEqual(fingerprint(store), before);
    assert.deepEqual((await repair(store, false)).steps, []);
    await repair(store);
    const place = (one: { topic: string; queueId: number; queueOffset: number; storeSize: number }): unknown => [
      one.topic,
      one.queueId,
      one.queueOffset,
      one.storeSize,
    ];
    assert.deepEqual(messagesOf(store, { property: [{ name: 'gantryLost', value: undefined }] }).map(place), [
      place(victim),
    ]);
    assert.deepEqual(await startAndStop(store), []);
    assert.deepEqual(ends(store), queues);
    await assertSound(store);
    assert.throws(() => undoLast(store.reread(), true), /was used after the repair/);
  });
}

test('Gantry starts without a warning after a rebuild of its own store', async () => {
  const store = plain.open();
  await startAndStop(store);
  await rebuilt(store, 'queues', 'index');
  assert.deepEqual(await startAndStop(store), []);
  await assertSound(store);
});

test('zeros in the last file are not taken for the end of the log', async () => {
  const store = plain.open();
  const { physicalOffset, storeSize } = plain.manifest.messages.at(-3)!;
  overwrite(store.writableFs, store.log.pathOf(physicalOffset), physicalOffset % 65_536, new Uint8Array(storeSize));
  assert.deepEqual((await checkStore(store.reread())).damage, [
    { start: physicalOffset, end: physicalOffset + storeSize, reason: 'zeros', isTail: false },
  ]);
});

test('two log files with swapped names get their own again, and topics come back without a .bak', async () => {
  const store = plain.open();
  const fs = store.writableFs;
  const before = fingerprint(store, 'commitlog');
  const a = store.log.pathOf(0);
  const b = store.log.pathOf(65_536);
  fs.rename(a, '/spare');
  fs.rename(b, a);
  fs.rename('/spare', b);
  for (const name of ['topics.json', 'topics.json.bak']) writeWhole(fs, `${ROOT}/config/${name}`, '{"topicCon');
  await repair(store, false);
  assert.deepEqual(fingerprint(store, 'commitlog'), before);
  assert.equal(store.reread().topics.get('GoldenFour')?.['readQueueNums'], 4);
});

test('a repair that a power cut interrupts at any rename can be undone', async () => {
  for (let skip = 0; skip < 30; skip++) {
    const fs = new MemoryFileSystem();
    const store = features.open(fs);
    flipInLog(store, 90);
    fs.settle();
    const before = fingerprint(store);
    const fault = fs.fail({ operation: 'rename', skip, times: Number.POSITIVE_INFINITY });
    const failure = await repair(store).then(() => '', String);
    fault.clear();
    fs.powerCut(new SeededRandom(skip));
    if (failure === '') await assertSound(store);
    if (failure.includes('gantry store undo')) await assert.rejects(rebuilt(store, 'index'), /was interrupted/);
    if (failure === '' || failure.includes('gantry store undo')) undoLast(store.reread(), true);
    assert.deepEqual(fingerprint(store), before, `rename ${skip}`);
    if (failure === '') return assert.ok(skip > 5);
  }
  assert.fail('the repair never succeeded');
});

test('new files that cannot be written or synced never take the place of the old ones', async () => {
  for (const path of ['/new/index/', '/new/consumequeue/']) {
    for (const operation of ['write', 'sync'] as const) {
      const fs = new MemoryFileSystem();
      const store = features.open(fs);
      const before = fingerprint(store);
      fs.fail({ operation, path, code: 'DISK_FULL', times: Number.POSITIVE_INFINITY });
      await assert.rejects(rebuilt(store, 'queues', 'index'), { name: 'GantryError' });
      assert.deepEqual(fingerprint(store), before);
    }
  }
});

test('a damaged journal undoes nothing', async () => {
  const store = features.open();
  flip(store.writableFs, `${await rebuilt(store, 'index')}/journal.jsonl`, 30);
  const before = fingerprint(store);
  assert.throws(() => undoLast(store.reread(), true), /line 1 is corrupt/);
  assert.deepEqual(fingerprint(store), before);
});

for (const name of ['497-plain-clean', '550-features', '550-ipv6', '550-pool-propcrc']) {
  test(`${name}: export to lines and import give equal messages; a second import appends and is undone`, async () => {
    const store = golden(name).open();
    const lines = [...exportedMessages(store, {}, { onFault })].map((message) =>
      JSON.stringify(messageToJson(message)),
    );
    writeWhole(store.writableFs, '/lines', lines.join('\r\n'));
    const source = linesSource(store.writableFs, '/lines', 0);
    const copy = emptyStore(store);
    const compare = (): unknown => diffStores(store, copy.reread(), { onFault, onDifference: () => {} });
    await importMessages(copy, source, true);
    assert.deepEqual(compare(), { equal: lines.length, different: 0, onlyLeft: 0, onlyRight: 0 });
    const once = fingerprint(copy);
    await importMessages(copy.reread(), source, true);
    await assertSound(copy);
    assert.deepEqual(compare(), { equal: lines.length, different: 0, onlyLeft: 0, onlyRight: lines.length });
    undoLast(copy.reread(), true);
    assert.deepEqual(fingerprint(copy), once);
  });
}

test('a range keeps its queue offsets in a new store', async () => {
  const store = plain.open();
  const copy = emptyStore(store);
  await importMessages(
    copy,
    storeSource(store, { topic: 'GoldenOne', offset: 130, endOffset: 140 }, { onFault }),
    true,
  );
  assert.deepEqual(await startAndStop(copy), []);
  assert.deepEqual(
    inspectStore(copy.reread()).queues.map(({ minOffset, maxOffset }) => [minOffset, maxOffset]),
    [[130, 140]],
  );
});

test('one bad line refuses an import, and is named with the reason', async () => {
  const store = features.open();
  const before = fingerprint(store);
  const good = { topic: 'T', body: 'x' };
  for (const [fields, reason] of [
    [{ topic: '../x' }, 'not a valid name'],
    [{ body: undefined }, 'is missing'],
    [{ queueId: -1 }, 'whole number'],
    [{ tags: 'a' }, 'is unknown'],
    [{ bornHost: 'here' }, 'IP address'],
    [{ body: undefined, bodyBase64: '!!' }, 'not Base64'],
    [{ body: 'x'.repeat(70_000) }, 'the limit is 65528'],
    [{ properties: { a: 'b\x02' } }, 'separator'],
  ] as const) {
    writeWhole(store.writableFs, '/lines', `${JSON.stringify(good)}\n\n${JSON.stringify({ ...good, ...fields })}`);
    await assert.rejects(
      importMessages(store, linesSource(store.writableFs, '/lines', 0), true),
      new RegExp(`line 3: .*${reason}`),
    );
  }
  assert.deepEqual(fingerprint(store), before);
});

test('a repair caps the offset of a broadcasting group at the end of its queue', async () => {
  const store = plain.open();
  const { topic, queueId, maxOffset } = store.queues.find((queue) => queue.topic === victim.topic)!;
  const offsetTable = { [`${topic}@G@broadcast`]: { [queueId]: maxOffset + 5 }, '%LMQ%a@b@G@broadcast': { 0: 7 } };
  writeWhole(store.writableFs, `${ROOT}/config/consumerOffset.json`, JSON.stringify({ offsetTable }), true);
  await repair(store.reread());
  assert.deepEqual(
    new Set(savedOffsets(store.reread())),
    new Set([
      { topic, group: 'G@broadcast', queueId, offset: maxOffset },
      { topic: '%LMQ%a@b', group: 'G@broadcast', queueId: 0, offset: 7 },
    ]),
  );
  assert.deepEqual(inspectStore(store.reread()).groups, []);
});
