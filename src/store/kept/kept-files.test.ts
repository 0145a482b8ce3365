import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { SeededRandom, silentLogger, systemClock } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { decodeMessages } from '../../message/index.ts';
import { queryHash } from '../derived/index-file/index.ts';
import { MessageStore } from '../message-store.ts';
import { GetResult } from '../read/index.ts';
import type { QueueMove } from '../retention/index.ts';
import { PutRequest, PutResult } from '../write/put/index.ts';

const HOST = Uint8Array.of(127, 0, 0, 1, 0, 0, 0, 1);
const EVERY_TAG = { all: true, codes: new Set<number>() };

/** A store on a short disk, whose readers need the messages that `isNeeded` names. */
async function open(t: TestContext, fileBytes: number, isNeeded: (topic: string, offset: number) => boolean) {
  const fs = new MemoryFileSystem({ clock: systemClock });
  const config = { storePathRootDir: '/store', mappedFileSizeCommitLog: fileBytes, maxHashSlotNum: 1000 };
  const store = await MessageStore.open(
    { ...config, deleteCommitLogFilesInterval: 0, deleteFileBatchMax: 100 },
    { fs, logger: silentLogger, isBatchTopic: (topic) => topic === 'batches' },
  );
  t.after(() => store.close());
  const count = ({ from, to, topic }: QueueMove): number => {
    let needed = 0;
    for (let offset = from; offset < to; offset++) needed += Number(isNeeded(topic, offset));
    return needed;
  };
  store.retention.readers = {
    hasUnread: ({ moves }) => moves.some((move) => count(move) > 0),
    unreadIn: () => count,
    mayKeepAside: () => true,
    held() {},
  };
  const put = (topic: string, queueId: number, body: Uint8Array, properties = '', sysFlag = 0): void => {
    const request = Object.assign(new PutRequest(), {
      topic,
      topicBytes: Buffer.from(topic),
      queueId,
      body,
      bodyEnd: body.length,
      sysFlag,
    });
    const result = new PutResult();
    store.put(
      Object.assign(request, {
        properties: Buffer.from(properties),
        propertiesEnd: properties.length,
        bornHost: HOST,
        storeHost: HOST,
      }),
      result,
    );
    assert.equal(result.reason, '');
  };
  /** Adds so many files that nobody needs, and removes the whole log. */
  const moveAll = async (files: number): Promise<void> => {
    for (let n = 0; n < 8 * files; n++) {
      put('filler', 0, Buffer.alloc(fileBytes / 8));
      await store.whenDispatched(store.watermarks.wrote);
    }
    fs.reportedUsedFraction = 0.87;
    while (store.watermarks.wrote - store.watermarks.minimum > fileBytes) {
      store.retention.request();
      await setTimeout(5);
    }
  };
  /** Returns the records of a queue from an offset on, by their queue offsets. */
  const read = async (topic: string, queueId: number, from: number, limit = Number.POSITIVE_INFINITY) => {
    const records = new Map<number, Buffer>();
    const result = new GetResult();
    const cursor = store.cursor(result);
    for (let offset = from; offset < store.maxOffsetInQueue(topic, queueId) && records.size < limit;) {
      await cursor.select({ topic, queueId, offset, maxMessages: 32, maxBytes: 1 << 20, filter: EVERY_TAG });
      const bytes = Buffer.alloc(result.totalBytes);
      await cursor.copy(bytes, 0);
      for (let i = 0, at = 0; i < result.count; at += result.sizes[i++]!) {
        records.set(result.queueOffsets[i]!, bytes.subarray(at, at + result.sizes[i]!));
      }
      offset = result.nextBeginOffset;
    }
    return records;
  };
  return { store, put, moveAll, read };
}

test('every needed record is read as it was, from any offset, by id and by key', async (t) => {
  for (let seed = 1; seed <= 5; seed++) {
    const random = new SeededRandom(seed);
    const needed = new Set(Array.from({ length: 60 }, () => random.int(300)));
    const { moveAll, put, read, store } = await open(
      t,
      1 << 20,
      (topic, offset) => topic === 'T' && needed.has(offset),
    );
    for (let n = 0; n < 900; n++) {
      put('T', n % 3, Buffer.alloc(random.int(50) === 0 ? 200_000 : random.int(300), n), `KEYS\x01k${n}\x02`);
      await store.whenDispatched(store.watermarks.wrote);
    }
    const before = [await read('T', 0, 0), await read('T', 1, 0), await read('T', 2, 0)];
    await moveAll(8);
    for (const [queueId, all] of before.entries()) {
      const from = random.int(300);
      const kept = await read('T', queueId, from);
      assert.ok(kept.size < 150 && [...kept.keys()].every((offset) => offset >= from), `seed ${seed}`);
      for (const offset of [...needed].filter((one) => one >= from)) {
        const record = all.get(offset)!;
        const { physicalOffset, properties } = decodeMessages(record)[0]!;
        const byKey = await store.queryMessage('T', properties.get('KEYS')!, 8, 0, Number.MAX_SAFE_INTEGER, 'K');
        const found = [kept.get(offset)!, (await store.recordAt(physicalOffset))!, ...byKey.records];
        assert.deepEqual(
          found.map((bytes) => record.equals(bytes)),
          [true, true, true],
          `seed ${seed}`,
        );
      }
    }
  }
});

test('a file with more records than one section holds is read across its sections', async (t) => {
  const count = 140_000;
  const { moveAll, put, read, store } = await open(t, 24 << 20, (topic) => topic === 'T');
  for (let n = 0; n < count; n++) {
    put('T', 0, Buffer.from('x'), `KEYS\x01k${n}${n % 10_000 === 0 ? ' round' : ''}\x02`);
    if (n % 2000 === 0) await store.whenDispatched(store.watermarks.wrote);
  }
  await moveAll(2);
  const [first, second] = store.kept.all[0]!.sections;
  const border = first!.runs[0]!.to;
  assert.deepEqual([second!.runs[0]!.from, second!.runs[0]!.to], [border, count]);
  const around = await read('T', 0, border - 2, 4);
  assert.deepEqual([...around.keys()].slice(0, 4), [border - 2, border - 1, border, border + 1]);
  for (const record of around.values()) {
    assert.ok(record.equals((await store.recordAt(decodeMessages(record)[0]!.physicalOffset))!));
  }
  const { records } = await store.queryMessage('T', 'round', 32, 0, Number.MAX_SAFE_INTEGER, 'K');
  assert.equal(records.length, 14);
  let suspects = 0;
  for (let n = 0; n < count; n += 700) {
    assert.equal((await store.queryMessage('T', `k${n}`, 32, 0, Number.MAX_SAFE_INTEGER, 'K')).records.length, 1);
    suspects += (await store.kept.all[0]!.sectionsWith(queryHash('T', `absent${n}`, 'K'))).length;
  }
  assert.ok(suspects < 10, `200 absent keys cost ${suspects} reads of a section`);
});

test('a record of a batch queue is kept whole, and is found from any of its offsets', async (t) => {
  const { moveAll, put, read, store } = await open(t, 1 << 20, (topic, offset) => topic === 'batches' && offset >= 7);
  for (let n = 0; n < 3; n++) put('batches', 0, Buffer.from(`batch ${n}`), 'INNER_NUM\x015\x02', 128);
  await store.whenDispatched(store.watermarks.wrote);
  const before = await read('batches', 0, 7);
  assert.deepEqual([...before.keys()], [5, 10]);
  await moveAll(2);
  assert.deepEqual([await read('batches', 0, 7), store.minOffsetInQueue('batches', 0)], [before, 5]);
});
