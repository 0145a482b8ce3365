// A supervisor kills every start after a while. Each start goes on where the last one was, so one of them gets through.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../src/common/index.ts';
import { MessageStore, type MessageStoreConfig } from '../../src/store/index.ts';
import { ROOT, smallConfig } from './engine.ts';
import { runHistory } from './power-cut.ts';
import { LOG, SmallStore } from './small-store.ts';
import { PowerLost } from './store-host.ts';

const MESSAGES = 240;
/** The log has 20 files, and a start reads each of them twice: to check it, and to dispatch it. */
const FILES_PER_LIFE = 6;
const MAX_RUNS = 20;

/** A stopped store. The queue of `Rare` has its only message near the end of the log. */
async function filled(settings: Partial<MessageStoreConfig> = {}): Promise<SmallStore> {
  const small = await SmallStore.create({ messageIndexEnable: true, ...settings });
  await small.send({ topic: 'Expired' });
  await small.send({ topic: 'Rare' });
  await small.sendMany(MESSAGES, (n) => ({ queueId: n % 2, keys: `key${n}`, body: 'x'.repeat(1200) }));
  await small.send({ topic: 'Rare' });
  await small.stop();
  return small;
}

/** Starts the store, and kills it when it has read a few files of the log. Returns whether it was up before that. */
async function shortRun({ world, fs, settings }: SmallStore): Promise<boolean> {
  world.newProcess();
  const read = new Set<string>();
  let isKilled = false;
  fs.onOperation = (operation, path) => {
    if (operation !== 'read' || !path.startsWith(LOG) || read.add(path).size <= FILES_PER_LIFE) return;
    isKilled = true;
    fs.powerOffAfter(0);
  };
  let store: MessageStore | undefined;
  let failure: unknown;
  const opening = { fs: world.diskOfThisProcess(), clock: world.clock, recoverySaveMs: 0 };
  MessageStore.open(smallConfig(settings), opening).then(
    (opened) => (store = opened),
    (error) => (failure = error),
  );
  await world
    .until(() => (store ?? failure) !== undefined, 'the start ends')
    .catch((error) => assert.ok(error instanceof PowerLost, error));
  fs.onOperation = undefined;
  await new Promise((resolve) => setImmediate(resolve));
  fs.kill(new SeededRandom(1));
  if (!isKilled && failure !== undefined) throw failure;
  return !isKilled;
}

async function supervise(small: SmallStore): Promise<void> {
  let runs = 1;
  while (!(await shortRun(small))) assert.ok(++runs <= MAX_RUNS, 'the starts make no progress');
  assert.ok(runs > 2, 'the recovery is longer than a run');
  await small.start();
}

function remove({ fs }: SmallStore, ...names: string[]): void {
  for (const name of names) fs.removeTree(`${ROOT}/${name}`);
  fs.settle();
}

async function assertKeysAreFound({ world, store }: SmallStore, from: number): Promise<void> {
  for (let n = from; n < MESSAGES; n += 7) {
    const found = await world.settle(store.queryMessage('T', `key${n}`, 9, 0, 2 ** 50, 'K'), 'a key is looked up');
    assert.equal(found.records.length, 1, `key${n}`);
  }
}

const LOSSES: Record<string, (small: SmallStore) => void> = {
  'the queues are lost': (small) => remove(small, 'consumequeue'),
  'the index is lost': (small) => remove(small, 'index'),
  'only the log is left': (small) => remove(small, 'consumequeue', 'index', 'checkpoint', 'gantry'),
  'the queues move to RocksDB': (small) => Object.assign(small.settings, { storeType: 'defaultRocksDB' }),
};

for (const [name, lose] of Object.entries(LOSSES)) {
  test(`a start that is killed again and again gets through: ${name}`, async () => {
    const small = await filled();
    lose(small);
    await supervise(small);
    for (const queueId of [0, 1]) await small.expectQueue(0, MESSAGES / 2, 'T', queueId);
    await small.expectQueue(0, 2, 'Rare');
    await assertKeysAreFound(small, 0);
    assert.equal(small.fs.stat(`${ROOT}/gantry/checked.json`), undefined);
  });
}

test('interrupted starts keep the offsets of queues whose first messages have expired', async () => {
  const small = await filled();
  remove(small, 'consumequeue', 'commitlog/00000000000000000000');
  await supervise(small);
  await small.expectQueue(1, 1, 'Expired');
  await small.expectQueue(1, 2, 'Rare');
  await assertKeysAreFound(small, 20);
});

test('a part of the log that is damaged after an interrupted start has checked it is not cut off', async () => {
  const small = await filled();
  remove(small, 'consumequeue');
  assert.equal(await shortRun(small), false);
  small.overwrite(`${LOG}/00000000000000016384`, 4, Buffer.from('rot!'));
  await assert.rejects(small.start(), /was intact at offset 16384 when an interrupted start checked it/);
  await assert.rejects(small.start(), /gantryDamagedRecord=skip/);
  assert.ok(small.fs.list(LOG).length >= 20);
});

test('histories in which most starts are interrupted', async () => {
  for (const seed of [79, 93]) {
    await runHistory(seed, { severalFolders: false, recovery: true, retention: true, queues: 'switching' });
  }
  // In this one, a torn unit lies behind those that the interrupted start has put again.
  await runHistory(1122, { recovery: true, retention: true });
});
