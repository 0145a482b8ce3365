import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryBucket, saveStoreNote, Uploader } from '../../../src/bucket/index.ts';
import { FakeClock, SeededRandom, silentLogger } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { Replica } from './replica.ts';

test('a restored store asks again after the writer has changed, and only the new answer counts', async () => {
  const [bucket, clock, random] = [new MemoryBucket(), new FakeClock(), new SeededRandom(1)];
  const fs = new MemoryFileSystem({ clock });
  const passUntil = (isReached: () => boolean) => until(isReached, { step: () => clock.advance(250) });
  const newStore = (root: string) => new Replica({ now: () => clock.now(), later: queueMicrotask }, root, false);
  const config = { brokerClusterName: 'C', brokerName: 'b', gantryBucketMaxLagMillis: 10_000, gantryBucketTakeOver: 0 };
  const start = async (store: Replica): Promise<Uploader> => {
    const rest = { logger: silentLogger, term: () => 0, tables: () => [], settings: {} };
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
