import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Uploader } from '../../../src/bucket/backup/index.ts';
import {
  adoptStoreNote,
  manifestKey,
  readStoreNote,
  type StoreNote,
  saveStoreNote,
} from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { FakeClock, onlyLogging, SeededRandom, silentLogger } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { Replica } from './replica.ts';

test('a store that an earlier version has restored asks again after the writer has changed, and only the new answer counts', async () => {
  const bucket = new MemoryBucket();
  const clock = new FakeClock();
  const random = new SeededRandom(1);
  const fs = new MemoryFileSystem({ clock });
  const passUntil = (isReached: () => boolean) => until(isReached, { step: () => clock.advance(250) });
  const newStore = (root: string) => new Replica({ now: () => clock.now(), later: queueMicrotask }, root, false);
  const config = { brokerClusterName: 'C', brokerName: 'b', gantryBucketMaxLagMillis: 10_000, gantryBucketTakeOver: 0 };
  const start = async (store: Replica): Promise<Uploader> => {
    const rest = { ...onlyLogging(silentLogger), term: () => 0, tables: () => [], settings: () => ({}) };
    const uploader = new Uploader({ bucket, store, fs, clock, random, config, ...rest });
    uploader.start();
    await passUntil(() => uploader.status.state !== 'starting');
    return uploader;
  };
  const exchange = () => [...bucket.objects.keys()].filter((key) => /^epochs\/\D/.test(key));
  const restart = (old: Uploader, store: Replica): Promise<Uploader> => {
    old.stop();
    return start(store);
  };

  const original = newStore('/original');
  original.append(1, 0, 100);
  original.confirmed = original.end;
  let writer = await start(original);
  const { frames, end } = original;
  const { storeId, writer: id } = writer.manifest!;
  saveStoreNote(fs, '/restored', { storeId, writer: id, restored: { atMs: 7, end } });
  const restored = await start(Object.assign(newStore('/restored'), { frames, confirmed: end }));
  assert.match(restored.status.problem ?? '', /was still running/);
  assert.deepEqual(exchange(), ['epochs/question-7-1', 'epochs/answer-7-1']);

  writer = await restart(writer, original);
  await passUntil(() => exchange().length === 4);
  assert.deepEqual(exchange().slice(2), ['epochs/question-7-2', 'epochs/answer-7-2']);

  // The third writer is lost before it is asked.
  writer = await restart(writer, original);
  writer.stop();
  assert.equal(restored.status.state, 'refused');
  await passUntil(() => restored.isWriter);
  assert.deepEqual([exchange()[4], restored.status.epoch], ['epochs/question-7-3', 4]);
  restored.stop();
});

/** An original that has written the backup, and a store that was restored from it. */
async function afterRestore(note: Partial<StoreNote> = {}, gantryBucketMaxLagMillis = 10_000) {
  const bucket = new MemoryBucket();
  const clock = new FakeClock();
  const random = new SeededRandom(1);
  const fs = new MemoryFileSystem({ clock });
  const passUntil = (isReached: () => boolean) =>
    until(isReached, { step: () => clock.advance(gantryBucketMaxLagMillis / 40) });
  const newStore = (root: string) => new Replica({ now: () => clock.now(), later: queueMicrotask }, root, false);
  const start = async (store: Replica, term = 0, gantryBucketTakeOver = 0): Promise<Uploader> => {
    const config = { brokerClusterName: 'C', brokerName: 'b', gantryBucketMaxLagMillis, gantryBucketTakeOver };
    const rest = { ...onlyLogging(silentLogger), term: () => term, tables: () => [], settings: () => ({}) };
    const uploader = new Uploader({ bucket, store, fs, clock, random, config, ...rest });
    uploader.start();
    await passUntil(() => uploader.status.state !== 'starting');
    return uploader;
  };
  const send = (store: Replica): void => {
    store.append(store.frames.length + 1, 0, 100);
    store.confirmed = store.end;
  };
  const original = newStore('/original');
  send(original);
  const first = await start(original);
  const { frames, end } = original;
  const { storeId, writer } = first.manifest!;
  saveStoreNote(fs, '/restored', {
    storeId,
    writer,
    restored: { atMs: 7, end, manifest: manifestKey(first.manifest!) },
    ...note,
  });
  const copy = (root: string): Replica => Object.assign(newStore(root), { frames, confirmed: end });
  return { fs, start, send, copy, original, first, restored: copy('/restored') };
}

test('an old machine does not take the backup from the restored broker, whatever its term and log', async () => {
  const { start, send, original, first, restored } = await afterRestore();
  first.stop();
  const live = await start(restored);
  for (const [term, hasMore] of [
    [0, false],
    [9, false],
    [0, true],
  ] as const) {
    if (hasMore) send(original);
    const old = await start(original, term);
    assert.match(old.status.problem ?? '', /took the backup over after a restore/);
    old.stop();
  }
  assert.deepEqual([live.status.state, live.status.epoch], ['uploading', 2]);
});

test('an original that is in use takes the backup back from a restored broker that has come and gone', async () => {
  const { start, send, original, first, restored } = await afterRestore();
  first.stop();
  (await start(restored)).stop();
  const idle = await start(original);
  assert.equal(idle.status.state, 'refused');
  idle.stop();
  send(original);
  const back = await start(original);
  assert.equal(back.status.state, 'uploading');
  back.stop();
  // An election of its own does not bring the rehearsal back.
  assert.match((await start(restored, 9)).status.problem ?? '', /took the backup over after a restore/);
});

test('once an operator has chosen the original, the messages of the rehearsal do not win the backup back', async () => {
  const { start, send, original, first, restored } = await afterRestore();
  first.stop();
  const rehearsal = await start(restored);
  send(restored);
  await rehearsal.uploadNow();
  rehearsal.stop();
  const chosen = await start(original, 0, 2);
  assert.equal(chosen.status.state, 'uploading');
  chosen.stop();
  assert.match((await start(restored)).status.problem ?? '', /took the backup over after a restore/);
});

test('a restored store does not take the backup of a stopped master that has outlived the restore', async () => {
  const { start, send, original, first, restored } = await afterRestore();
  first.stop();
  (await start(original)).stop();
  assert.match((await start(restored)).status.problem ?? '', /was still running/);
  // With a later election it would even drop the master's messages from the backup.
  send(original);
  (await start(original)).stop();
  assert.match((await start(restored, 9)).status.problem ?? '', /was still running/);
});

test('a restored store that has lost the note of its first manifest goes on', async () => {
  const { fs, start, first, restored } = await afterRestore();
  const note = readStoreNote(fs, '/restored')!;
  first.stop();
  (await start(restored)).stop();
  saveStoreNote(fs, '/restored', note);
  assert.equal((await start(restored)).status.state, 'uploading');
});

test('a slave of the restored broker continues the backup, although it is older than the restore', async () => {
  const { fs, start, copy, first, restored } = await afterRestore();
  adoptStoreNote(fs, '/slave', readStoreNote(fs, '/original'));
  first.stop();
  (await start(restored)).stop();
  adoptStoreNote(fs, '/slave', readStoreNote(fs, '/restored'));
  assert.equal((await start(copy('/slave'), 1)).status.state, 'uploading');
});

test('neither a rehearsal nor its slave takes the backup of a master that is stopped', async () => {
  const { fs, start, copy, first, restored } = await afterRestore({ isRehearsal: true });
  first.stop();
  adoptStoreNote(fs, '/slave', readStoreNote(fs, '/restored'));
  for (const store of [restored, copy('/slave')]) {
    assert.match((await start(store, 1)).status.problem ?? '', /for a rehearsal/);
  }
});

test('a master with a long interval between its rounds is asked too', async () => {
  const { start, restored } = await afterRestore({}, 600_000);
  assert.match((await start(restored)).status.problem ?? '', /was still running/);
});
