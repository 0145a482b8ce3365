// Stores on the disks of macOS and Windows, with topics whose names these disks cannot hold or tell apart.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom, StandingFindings } from '../../src/common/index.ts';
import { ANY_NAME, type FileSystem, MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { checkStore, inspectStore, StoreDirectory } from '../../src/offline/index.ts';
import { Bench, ROOT } from '../../src/store/derived/consume-queue/queue-stores.test.support.ts';
import { assertSound, repair } from './stores.ts';

const WINDOWS = { ignoresCase: true, isWindows: true };
const SETTINGS = { mappedFileSizeConsumeQueue: 1000, maxHashSlotNum: 16, maxIndexNum: 4000, enableMultiDispatch: true };

function benchOn(fs: FileSystem): Bench & { findings(): string[] } {
  const standing = new StandingFindings(new CollectingLogger(), new FakeClock());
  const findings = (): string[] => standing.list().map(({ id, text }) => `${id}: ${text}`);
  return Object.assign(new Bench(1_700_000_000_000), { fs, standing, findings });
}

/** The messages of each name have a size of their own, so the sizes tell whose messages a queue has. */
async function send(bench: Bench, names: readonly string[], rounds: number): Promise<Map<string, number[]>> {
  const sizes = new Map(names.map((name) => [name, [] as number[]]));
  for (let round = 0; round < rounds; round++) {
    for (const [i, name] of names.entries()) {
      const isLight = name.startsWith('%LMQ%');
      const put = await bench.put(isLight ? 'Parent' : name, isLight ? { INNER_MULTI_DISPATCH: name } : {}, 50 * i);
      sizes.get(name)!.push(put.wroteBytes);
    }
  }
  return sizes;
}

async function assertOwnMessages(bench: Bench, sizes: ReadonlyMap<string, number[]>): Promise<void> {
  for (const [name, own] of sizes) assert.deepEqual((await bench.read(name, 0, 0)).sizes, own, name);
}

test('a store keeps all names apart, through a stop, a power cut, a check and a deletion', async () => {
  const fs = new MemoryFileSystem({ directories: [ROOT], names: WINDOWS });
  const bench = benchOn(fs);
  await bench.open();
  const names = ['orders', 'Orders', 'ORDERS', 'a|b', 'NUL', '~~a', '%LMQ%caf\u00e9', '%LMQ%cafe\u0301', '%LMQ%a:b.'];
  const sizes = await send(bench, names, 3);
  await bench.store.close();
  assert.match(bench.findings().join(), /names-unfit-for-disk: .*Orders, ORDERS, a\|b, NUL/);
  await assertSound(new StoreDirectory(fs, ROOT, SETTINGS));
  await bench.open();
  assert.equal(bench.store.recovery.dispatched, 0);
  await assertOwnMessages(bench, sizes);
  await bench.store.deleteTopics(['orders', 'ORDERS']);
  for (const name of ['orders', 'ORDERS']) sizes.set(name, []);
  fs.powerCut(new SeededRandom(1));
  await bench.open();
  await assertOwnMessages(bench, sizes);
  await bench.store.deleteTopics(names);
  assert.deepEqual(bench.findings(), []);
  await bench.store.close();
});

/** A store whose writer did not know that the disk ignores case. */
async function mixedStore(): Promise<{ fs: MemoryFileSystem; sizes: Map<string, number[]> }> {
  const fs = new MemoryFileSystem({ directories: [`${ROOT}/config`], names: WINDOWS });
  const topicConfigTable = { orders: {}, Orders: {}, ORDERS: {}, Parent: {} };
  writeWhole(fs, `${ROOT}/config/topics.json`, JSON.stringify({ topicConfigTable }));
  fs.nameRules = () => ANY_NAME;
  const bench = benchOn(fs);
  await bench.open();
  const sizes = await send(bench, ['orders', 'Orders', '%LMQ%a', '%LMQ%A'], 5);
  sizes.get('orders')!.push((await bench.put('orders')).wroteBytes);
  await bench.store.close();
  return { fs: fs.clone(), sizes };
}

test('a start reports topics that have shared a folder, and separates them, wherever the power fails', async () => {
  const mixed = await mixedStore();
  for (let steps = 0, isOver = false; !isOver; steps += 3) {
    const fs = mixed.fs.clone();
    const bench = benchOn(fs);
    fs.powerOffAfter(steps);
    isOver = (await bench.open().catch(() => undefined)) !== undefined;
    if (isOver) {
      assert.match(
        bench.findings().join(),
        /topics-shared-a-folder: .*the topics orders and Orders have shared a folder/,
      );
    }
    fs.powerCut(new SeededRandom(steps));
    await bench.open();
    await assertOwnMessages(bench, mixed.sizes);
    await bench.store.close();
  }
});

test('the tools report topics that have shared a folder, and a repair separates them', async () => {
  const { fs, sizes } = await mixedStore();
  const store = new StoreDirectory(fs, ROOT, SETTINGS);
  assert.match(JSON.stringify(inspectStore(store).problems), /the topics orders and Orders have shared a folder/);
  assert.deepEqual((await checkStore(store)).damage, []);
  await repair(store);
  await assertSound(new StoreDirectory(fs, ROOT, SETTINGS));
  const bench = benchOn(fs);
  await bench.open();
  await assertOwnMessages(bench, sizes);
  assert.doesNotMatch(bench.findings().join(), /shared a folder/);
  await bench.store.close();
});
