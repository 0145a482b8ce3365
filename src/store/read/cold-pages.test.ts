import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { FakeClock, silentLogger } from '../../common/index.ts';
import { type FileHandle, type FileSystem, MemoryFileSystem, nodeFileSystem } from '../../io/index.ts';
import { GetResult, MessageStore, PutResult } from '../index.ts';
import { putRequest } from '../write/put/put-request.test.support.ts';

const PAGE = 4096;
const ALL = { all: true, codes: new Set<number>() };

/** Opens a store with four messages, each of which begins in a page of its own. `cached` stands for the system. */
async function open(t: TestContext, cached: Set<number> | undefined) {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem() as FileSystem;
  const warnings = [] as string[];
  const openFile = fs.open.bind(fs);
  fs.open = (path, mode): FileHandle =>
    Object.assign(openFile(path, mode), {
      cachedPages: (_: number, length: number) =>
        cached && Uint8Array.from({ length: length / PAGE }, (_, page) => Number(cached.has(page))),
    });
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const sizes = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 16, maxIndexNum: 64 };
  const config = { storePathRootDir: '/store', ...sizes, coldDataFlowControlEnable: true, coldDataScanEnable: true };
  const store = await MessageStore.open(config, { fs, clock, logger });
  t.after(() => store.close());
  const put = async (): Promise<number> => {
    const result = new PutResult();
    store.put(putRequest('T', new Uint8Array(PAGE)), result);
    await store.whenDispatched(result.wroteOffset + result.wroteBytes);
    return result.wroteOffset;
  };
  const places = [await put(), await put(), await put(), await put()];
  return { store, clock, places, put, warnings };
}

test('what the page cache lacks is cold, however young, and stays so while a consumer reads it', async (t) => {
  const cached = new Set([0, 3]);
  const { store, clock, places, put } = await open(t, cached);
  const cold = (): boolean[] => places.map((place) => store.isCold(place));
  assert.deepEqual(cold(), [false, true, true, false]);
  const result = new GetResult();
  const request = { topic: 'T', queueId: 0, offset: 0, maxMessages: 32, maxBytes: 1 << 20, filter: ALL };
  await store.cursor(result).select(request);
  assert.equal(result.coldBytes, result.totalBytes / 2);

  cached.add(1);
  assert.equal(store.isCold(await put()), false);
  assert.deepEqual(cold(), [false, true, true, false]);
  clock.advance(60_000);
  assert.deepEqual(cold(), [false, false, true, false]);
});

test('where the system cannot tell, the age decides, and the log says so once', async (t) => {
  const { store, clock, places, warnings } = await open(t, undefined);
  assert.equal(store.isCold(places[0]!), false);
  clock.advance(60_000);
  store.config.accessMessageInMemoryHotRatio = 0;
  assert.equal(store.isCold(places[0]!), true);
  assert.equal(warnings.filter((text) => text.includes('coldDataScanEnable needs')).length, 1);
});

test('Linux tells a page that was just written from one that was never read', { skip: !nodeFileSystem.mapper }, (t) => {
  const path = `${mkdtempSync(`${tmpdir()}/gantry-cold-`)}/file`;
  writeFileSync(path, 'x');
  truncateSync(path, 32 << 20);
  const file = nodeFileSystem.open(path, 'read');
  t.after(() => rmSync(path.slice(0, -5), { recursive: true }));
  const pages = file.cachedPages!(0, 32 << 20)!;
  file.close();
  assert.deepEqual([pages[0]! & 1, pages.at(-1)! & 1], [1, 0]);
});
