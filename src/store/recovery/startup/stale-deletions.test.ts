import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { type FileSystem, readWhole, writeWhole } from '../../../io/index.ts';
import { Bench, ROOT } from '../../derived/consume-queue/queue-stores.test.support.ts';

const DELETED = `${ROOT}/gantry/deleted-topics.json`;
const LOG = `${ROOT}/commitlog/00000000000000000000`;

function copyOver(from: FileSystem, to: FileSystem, path: string): void {
  if (from.stat(path)!.isDirectory) {
    to.makeDirectory(path);
    for (const name of from.list(path)) copyOver(from, to, `${path}/${name}`);
  } else writeWhole(to, path, readWhole(from, path)!, true);
}

/** Returns a store that has just deleted T, and a backup from `later` messages before the deletion. */
async function afterDeletion(later: number): Promise<{ bench: Bench; backup: FileSystem }> {
  const bench = new Bench(1_700_000_000_000);
  await bench.open();
  for (let i = 0; i < 3; i++) await bench.put('T');
  await bench.store.close();
  const backup = bench.fs.clone();
  await bench.open();
  for (let i = 0; i < later; i++) await bench.put('U', {}, 1000);
  await bench.store.deleteTopics(['T']);
  return { bench, backup };
}

async function messagesAtStart(bench: Bench): Promise<number> {
  const count = (await bench.open()).maxOffsetInQueue('T', 0);
  await bench.store.close();
  return count;
}

for (const [later, isOfJava] of [
  [0, false],
  [1, false],
  [40, false],
  [1, true],
] as const) {
  test(`a backup${isOfJava ? ' of Java' : ''} that is copied over a store which deleted a topic ${later} messages later is refused`, async () => {
    const { bench, backup } = await afterDeletion(later);
    await bench.store.close();
    copyOver(backup, bench.fs, ROOT);
    if (isOfJava) bench.fs.remove(`${ROOT}/gantry/durable`);
    for (let start = 0; start < 2; start++) {
      await assert.rejects(bench.open(), { code: 'STORE_DAMAGED', message: /deleted-topics\.json .* messages of T:/ });
    }
    bench.fs.remove(DELETED);
    assert.equal(await messagesAtStart(bench), 3);
  });
}

test('a backup starts if it has no message of the topic that was deleted later, and that topic works again', async () => {
  const bench = new Bench(1_700_000_000_000);
  await bench.open();
  await bench.put('U');
  await bench.store.close();
  const backup = bench.fs.clone();
  await bench.open();
  for (let i = 0; i < 3; i++) await bench.put('T');
  await bench.store.deleteTopics(['T']);
  await bench.store.close();
  copyOver(backup, bench.fs, ROOT);
  assert.equal((await bench.open()).maxOffsetInQueue('U', 0), 1);
  await bench.put('T');
  await bench.store.close();
  assert.equal(await messagesAtStart(bench), 1);
});

const ENDS: Record<string, (bench: Bench) => Promise<unknown>> = {
  'a graceful shutdown': (bench) => bench.store.close(),
  'a kill': async (bench) => bench.fs.kill(new SeededRandom(1)),
  'a power failure': async (bench) => bench.fs.powerCut(new SeededRandom(1)),
  'a truncation and a graceful shutdown': async ({ store }) => {
    assert.ok(await store.truncateTo(store.watermarks.wrote - 1092));
    await store.close();
  },
  'a failover in which Java has truncated the log': async ({ fs, store }) => {
    const { wrote } = store.watermarks;
    await store.close();
    writeWhole(fs, LOG, readWhole(fs, LOG)!.fill(0, wrote - 1092), true);
    writeWhole(fs, `${ROOT}/epochFileCheckpoint`, '', true);
    fs.remove(`${ROOT}/gantry/durable`);
  },
};

for (const [name, end] of Object.entries(ENDS)) {
  test(`a store starts after a real deletion and ${name}`, async () => {
    const { bench } = await afterDeletion(1);
    await end(bench);
    assert.deepEqual([await messagesAtStart(bench), await messagesAtStart(bench)], [0, 0]);
  });
}
