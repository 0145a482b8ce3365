// A log in several folders: where new files go, and what a start and the tools do if a folder is missing.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkStore, inspectStore, StoreDirectory } from '../../src/offline/index.ts';
import type { MessageStoreConfig } from '../../src/store/index.ts';
import { LOG_FILE_BYTES, ROOT } from './engine.ts';
import { runHistory } from './power-cut.ts';
import { SmallStore } from './small-store.ts';

const A = '/a/log';
const B = '/b/log';
const C = '/c/log';
const THREE = { storePathCommitLog: `${C}, ${A}/,${B}` };
const NOTE = `${ROOT}/gantry/log-folders.json`;
const NOTHING_EXPIRES = { deleteWhen: '', fileReservedTime: 1_000_000 };

const nameOf = (file: number): string => String(file * LOG_FILE_BYTES).padStart(20, '0');

/** Returns the numbers of the files in each of the three folders. */
function places({ fs }: SmallStore): number[][] {
  return [A, B, C].map((folder) =>
    fs
      .list(folder)
      .sort()
      .map((name) => Number(name) / LOG_FILE_BYTES),
  );
}

/** Sends messages of which each needs a file of its own. */
async function fill(small: SmallStore, files: number): Promise<void> {
  for (let n = 0; n < files; n++) await small.send({ body: Buffer.alloc(LOG_FILE_BYTES * 0.6, 'x') });
}

async function storeOf(files: number, settings: Partial<MessageStoreConfig> = {}): Promise<SmallStore> {
  const small = await SmallStore.create({ ...NOTHING_EXPIRES, ...THREE, ...settings });
  await fill(small, files);
  return small;
}

/** Leaves an empty folder in place of a disk. Returns the function that brings the disk back. */
function unmount({ fs }: SmallStore, folder: string): () => void {
  fs.rename(folder, `${folder}.disk`);
  fs.makeDirectory(folder);
  return () => fs.rename(`${folder}.disk`, folder);
}

async function assertRefused(small: SmallStore, message: RegExp, settings = {}): Promise<void> {
  const all = () => [ROOT, '/a', '/b', '/c'].map((folder) => small.fingerprint(folder));
  const before = all();
  await assert.rejects(small.start(settings), { code: 'STORE_DAMAGED', message });
  assert.deepEqual(all(), before, 'a refused start changes nothing');
}

function setUsed({ fs }: SmallStore, used: Record<string, number>): void {
  fs.usedFraction = (path) => used[path] ?? 0;
}

async function expire(small: SmallStore, toFile: number): Promise<void> {
  small.store.retention.request();
  await small.world.until(
    () =>
      places(small)
        .flat()
        .every((file) => file >= toFile),
    'old files are removed',
  );
}

test('new files go to the sorted folders in turn, and a read-only folder gets none', async () => {
  const small = await storeOf(4);
  await small.stop();
  assert.deepEqual(places(small), [[0, 3], [1], [2]]);
  await small.start({ readOnlyCommitLogStorePaths: A });
  await fill(small, 3);
  await small.expectQueue(0, 7);
  await small.stop();
  assert.deepEqual(places(small), [
    [0, 3],
    [1, 4, 6],
    [2, 5],
  ]);
  await assert.rejects(small.start({ readOnlyCommitLogStorePaths: `${A},${B},${C}` }), { code: 'CONFIG_VALUE' });
});

test('a full disk gets no new files, and sends are refused only when all are full', async () => {
  const small = await storeOf(1, { cleanFileForciblyEnable: false });
  await small.stop();
  setUsed(small, { [B]: 0.99 });
  await small.start();
  await fill(small, 3);
  await small.stop();
  assert.deepEqual(places(small), [[0, 2], [], [1, 3]]);
  for (const used of [{ [A]: 0.95, [B]: 0.99, [C]: 0.92 }, { [ROOT]: 0.92 }]) {
    setUsed(small, used);
    await small.start();
    assert.match(small.put().reason, /92\.0 %/);
    await small.stop();
  }
});

for (const [which, folder, file] of [
  ['oldest', A, 0],
  ['middle', B, 1],
  ['newest', C, 2],
] as const) {
  test(`a start without the disk of the ${which} file is refused, and the log is whole when it is back`, async () => {
    const small = await storeOf(3);
    await small.stop();
    const mount = unmount(small, folder);
    await assertRefused(small, new RegExp(`^${folder} has no log files, but held ${nameOf(file)}`));
    small.fs.removeTree(folder);
    await assertRefused(small, new RegExp(`^${folder} does not exist`));
    mount();
    const others = [A, B, C].filter((one) => one !== folder).join();
    await assertRefused(small, new RegExp(`^${folder} is not among the folders`), { storePathCommitLog: others });
    await small.start();
    await small.expectQueue(0, 3);
  });
}

test('the disk of the newest file is missed after a power cut that came before any checkpoint', async () => {
  const small = await storeOf(0);
  for (let n = 0; n < 2; n++) await small.acknowledged(small.put({ body: Buffer.alloc(LOG_FILE_BYTES * 0.6, 'x') }));
  small.powerCut();
  const mount = unmount(small, B);
  await assertRefused(small, /^\/b\/log has no log files/);
  // Without the note, the filler or the gap before the file that was made ahead tells.
  small.fs.remove(NOTE);
  await assertRefused(small, new RegExp(`^${B} has no log files.* continues in ${nameOf(1)}`));
  small.fs.remove(`${C}/${nameOf(2)}`);
  small.fs.remove(`${ROOT}/checkpoint`);
  await assertRefused(small, new RegExp(`^${B} has no log files.* continues in ${nameOf(1)}`));
  mount();
  await small.start();
  await small.expectQueue(0, 2);
});

test('without a note, an empty folder beside a log that begins later is refused if read-only, and else named', async () => {
  const small = await storeOf(3);
  await small.stop();
  small.fs.remove(NOTE);
  unmount(small, A);
  await assertRefused(small, /^\/a\/log has no log files, and no folder has the log below/, {
    readOnlyCommitLogStorePaths: A,
  });
  await small.start();
  assert.match(JSON.stringify(small.log.lines), /\/a\/log, a folder of the log, has no log files/);
});

test('a folder that retention has emptied is not missed, and files may be moved to another folder', async () => {
  const small = await storeOf(3);
  await small.stop();
  await small.start({ fileReservedTime: 0, readOnlyCommitLogStorePaths: A });
  await expire(small, 2);
  small.powerCut();
  await small.start({ readOnlyCommitLogStorePaths: A });
  await small.stop();
  small.fs.rename(`${C}/${nameOf(2)}`, `${A}/${nameOf(2)}`);
  await small.start({ storePathCommitLog: A });
  await small.expectQueue(2, 3);
  assert.equal(small.fs.stat(NOTE), undefined);
});

test('the note is not believed after another broker has run, whose retention may have emptied a folder', async () => {
  const small = await storeOf(3);
  await small.stop();
  small.fs.remove(`${A}/${nameOf(0)}`);
  await assertRefused(small, /^\/a\/log has no log files, but held/);
  const later = Buffer.alloc(16);
  for (const at of [0, 8]) later.writeBigInt64BE(BigInt(small.world.clock.now() + 1000), at);
  small.overwrite(`${ROOT}/checkpoint`, 0, later);
  await small.start();
  await small.expectQueue(1, 3);
});

test('an empty replica begins at a later file of its master, copies into all folders, and is cut across them', async () => {
  const master = await storeOf(8);
  const replica = await storeOf(0, { brokerRole: 'SLAVE' });
  const { store, world } = replica;
  await world.settle(store.replication.beginAt(4 * LOG_FILE_BYTES), 'the log begins later');
  for (const { path, file } of [4, 5, 6].map((file) => ({ file, path: `${[A, B, C][file % 3]}/${nameOf(file)}` }))) {
    assert.equal(store.appendRaw(file * LOG_FILE_BYTES, master.bytesOf(path)), undefined);
  }
  await world.until(() => store.maxOffsetInQueue('T', 0) === 7, 'the copies are dispatched');
  await replica.expectQueue(4, 7);
  assert.deepEqual(
    places(replica).map((files) => files.filter((file) => file < 7)),
    [[4, 6], [], [5]],
  );
  assert.ok(await world.settle(store.truncateTo(5 * LOG_FILE_BYTES), 'the log is truncated'));
  replica.powerCut();
  await replica.start();
  await replica.expectQueue(4, 5);
});

test('retention goes on if the note cannot be saved, and the next start is not refused', async () => {
  const small = await storeOf(3, { fileReservedTime: 0 });
  small.fs.fail({ operation: 'write', path: 'log-folders', times: Number.POSITIVE_INFINITY });
  await expire(small, 2);
  await small.stop();
  await small.start();
  await small.expectQueue(2, 3);
});

test('the same file in two folders is refused with one line that names both', async () => {
  const small = await storeOf(3);
  await small.stop();
  small.resize(`${A}/${nameOf(1)}`, LOG_FILE_BYTES);
  const both = `^${A}/${nameOf(1)} and ${B}/${nameOf(1)} are the same part of the log; `;
  await assertRefused(small, new RegExp(`${both}${A}/${nameOf(1)} begins with no record: move it away$`));
  small.overwrite(`${A}/${nameOf(1)}`, 0, small.bytesOf(`${B}/${nameOf(1)}`));
  await assertRefused(small, new RegExp(`${both}compare them`));
});

test('the tools find the folders by the note, and name one that is missing', async () => {
  const small = await storeOf(3);
  await small.stop();
  const store = new StoreDirectory(small.fs, ROOT);
  assert.deepEqual(
    inspectStore(store).folders?.map(({ path, files }) => [path, files]),
    [
      [A, 1],
      [B, 1],
      [C, 1],
    ],
  );
  const { faults, records } = await checkStore(store);
  assert.deepEqual([faults, records], [[], 3]);
  unmount(small, A);
  assert.match(JSON.stringify((await checkStore(store.reread())).faults[0]), /"\/a\/log".*it has no log files/);
});

test('seeded power cuts on three folders lose nothing, with cuts, retention and folders that become read-only', async () => {
  const total = { logCuts: 0, removedFiles: 0 };
  for (let seed = 0; seed < 81; seed++) {
    const options = { severalFolders: true, retention: seed % 3 > 0 };
    const report = await runHistory(seed, options).catch((cause) => {
      throw new Error(`seed ${seed} fails`, { cause });
    });
    total.logCuts += report.logCuts;
    total.removedFiles += report.removedFiles;
  }
  assert.ok(total.logCuts > 5 && total.removedFiles > 5, JSON.stringify(total));
});

test('a file that cannot be made in its folder is made in another', async () => {
  const small = await storeOf(1);
  await small.stop();
  small.fs.fail({ operation: 'createSized', path: B, times: Number.POSITIVE_INFINITY });
  await small.start();
  await fill(small, 4);
  await small.stop();
  assert.deepEqual(places(small), [[0, 3, 4], [], [1, 2]]);
  await small.start();
  await small.expectQueue(0, 5);
});

test('while no folder takes the next file, sends are refused with the reason', async () => {
  const small = await storeOf(1);
  await small.stop();
  const fault = small.fs.fail({ operation: 'createSized', path: '/log/', times: Number.POSITIVE_INFINITY });
  await small.start();
  const waiting = small.put({ body: Buffer.alloc(LOG_FILE_BYTES * 0.6, 'x') });
  await small.world.until(() => small.store.unwritableReason !== undefined, 'the failure is noticed');
  await small.world.advance(1500);
  assert.match(small.put().reason, /cannot be written.*create/);
  fault.clear();
  await small.acknowledged(waiting);
  await small.world.until(() => small.store.unwritableReason === undefined, 'sends are taken again');
});

test('sends stay refused while the disk of the newest file is full, although the others have room', async () => {
  const small = await storeOf(1);
  small.fs.partitionBytes = () => 1e9;
  setUsed(small, { [A]: 1 });
  small.fs.fail({ operation: 'write', path: A, code: 'DISK_FULL' });
  small.put();
  await small.world.until(() => small.store.unwritableReason !== undefined, 'the write fails');
  await small.world.advance(3000);
  assert.match(small.put().reason, /cannot be written/);
  setUsed(small, { [A]: 0.99 });
  await small.world.until(() => small.store.unwritableReason === undefined, 'sends are taken again');
});

test('a folder that the list reaches by two paths is named as such', async () => {
  const small = await storeOf(3);
  await small.stop();
  const stat = small.fs.stat.bind(small.fs);
  small.fs.stat = (path) => ([A, C].includes(path) ? { ...stat(A)!, device: 1, id: 7 } : stat(path));
  await assertRefused(small, /^\/c\/log is the same folder as \/a\/log/);
});
