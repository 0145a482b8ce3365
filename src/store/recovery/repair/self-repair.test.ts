import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom, StandingFindings } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../io/index.ts';
import { decodeMessages } from '../../../message/index.ts';
import { ConsumeQueueStore } from '../../derived/consume-queue/consume-queue-store.ts';
import { IndexLayout } from '../../derived/index-file/index.ts';
import { LostKeys } from '../../derived/index-file/lost-keys.ts';
import { loadSegments, segmentName } from '../../log/segment/index.ts';
import { MessageStore } from '../../message-store.ts';
import { GetResult } from '../../read/get.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { PutResult } from '../../write/put/index.ts';
import { putRequest } from '../../write/put/put-request.test.support.ts';
import { trustedEnd } from './at-start.ts';
import { ChecksumTable } from './checksum-table.ts';
import type { LogSource } from './log-source.ts';
import { MAX_KEPT_FILES, Quarantine } from './quarantine.ts';
import { alter, flip, flipMany, logBytes } from './rot.test.support.ts';

/** The last block of a file is shorter than the others. */
const FILE = 200_000;
const LOG = '/s/commitlog';
const SMALL = {
  storePathRootDir: '/s',
  mappedFileSizeCommitLog: FILE,
  mappedFileSizeConsumeQueue: 4000,
  maxHashSlotNum: 50,
  maxIndexNum: 5000,
  flushDiskType: 'SYNC_FLUSH',
  gantryCheckPauseMillis: 0,
} as const;
const NO_PASS = { gantryCheckBytesPerSecond: 0 };

/** One store with its disk, and a copy of its log that a test can hand out, change or take away. */
class StoreWithCopy {
  readonly clock = new FakeClock();
  readonly lines = new CollectingLogger();
  fs = new MemoryFileSystem({ clock: this.clock });
  standing = new StandingFindings(this.lines, this.clock);
  store!: MessageStore;
  copy: Uint8Array | undefined;
  onFetch: () => unknown = () => {};
  readonly places: number[] = [];
  readonly #source: LogSource = {
    name: 'the copy',
    read: async (offset, length) => {
      const bytes = this.copy?.slice(offset, offset + length);
      await this.onFetch();
      return bytes ?? Promise.reject(new Error('it is unavailable'));
    },
  };

  constructor(t: TestContext) {
    t.after(() => this.store.close());
  }

  async open(config: Partial<MessageStoreConfig> = {}): Promise<void> {
    const { fs, clock } = this;
    this.standing = new StandingFindings(this.lines, clock);
    const repair = { sources: async () => [this.#source] };
    this.store = await MessageStore.open(
      { ...SMALL, ...config },
      { fs, clock, logger: this.lines, findings: this.standing, repair },
    );
  }

  async put(count: number, text = 'm'): Promise<void> {
    for (let i = 0; i < count; i++) {
      const n = this.store.maxOffsetInQueue('T', 0, false);
      const request = putRequest('T', `${text}${n}`.padEnd(900, '.'));
      request.properties = Buffer.from(`KEYS\x01k${n}\x02TAGS\x01tag\x02colour\x01green\x02`);
      request.propertiesEnd = request.properties.length;
      request.bornTimestamp = this.clock.now() + n;
      const result = new PutResult();
      this.store.put(request, result);
      this.places[n] = result.wroteOffset;
    }
    await this.store.whenDispatched(this.store.watermarks.wrote);
  }

  /** Stores messages, stops, and takes the copy. */
  async fill(count = 500): Promise<void> {
    await this.open(NO_PASS);
    await this.put(count);
    await this.store.close();
    this.copy = this.log();
  }

  log(): Buffer {
    return logBytes(this.fs, LOG, this.store.watermarks.wrote);
  }

  /** Flips a bit of a message, `at` bytes behind its start. */
  flip(message: number, at: number): void {
    const offset = this.places[message]! + at;
    flip(this.fs, `${LOG}/${segmentName(offset - (offset % FILE))}`, offset % FILE);
  }

  get statistics() {
    return this.store.statistics.repair!;
  }

  get findings(): string[] {
    return this.standing.list().map(({ id }) => id);
  }

  /** Waits until a pass has begun and ended. */
  async pass(): Promise<void> {
    const wanted = this.statistics.passes + 2;
    await until(() => this.statistics.passes >= wanted, { step: () => this.clock.advance(100) });
  }

  async read(offset: number) {
    const result = new GetResult();
    const filter = { all: true, codes: new Set<number>() };
    const request = { topic: 'T', queueId: 0, offset, maxMessages: 1, maxBytes: FILE, filter };
    await this.store.cursor(result).select(request);
    const bytes = new Uint8Array(result.totalBytes);
    await this.store.cursor(result).copy(bytes, 0);
    return decodeMessages(bytes.subarray(0, result.totalBytes))[0];
  }

  readRaw(offset: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    return new Promise((resolve, reject) => {
      this.store.readRaw(offset, bytes, (error) => (error ? reject(error) : resolve(bytes)));
    });
  }

  /** Leaves the store as a Java broker would, whose checkpoint Gantry's mark does not belong to. */
  seemJavas(): void {
    this.fs.remove('/s/gantry/durable');
  }
}

/** These bytes of a record lie in its body, and in the value of its last property. */
const BODY = 500;
const COLOUR = 1018;

test('a sound store is never taken for damaged, through restarts, cuts, kills and expiry', async (t) => {
  const world = new StoreWithCopy(t);
  await world.open({ fileReservedTime: 1 });
  for (let round = 0; round < 4; round++) {
    await world.put(170, `round ${round} `);
    await world.pass();
    assert.ok(await world.store.truncateTo(world.places[world.store.maxOffsetInQueue('T', 0) - 70]!));
    await world.put(80, 'again');
    await world.pass();
    if (round % 2 === 0) await world.store.close();
    else {
      const killed = world.store;
      const disk = world.fs.clone({ clock: world.clock });
      await killed.close();
      world.fs = disk;
    }
    await world.open({ fileReservedTime: 1 });
  }
  await world.pass();
  assert.deepEqual([world.findings, world.statistics.repaired], [[], { log: 0, queues: 0, index: 0 }]);
  assert.ok(
    !world.lines.lines.some((line) =>
      /(is|are|was|were) corrupt \(|cannot be checked|other messages/.test(JSON.stringify(line)),
    ),
  );

  world.clock.jump(2 * 3_600_000);
  world.store.retention.request();
  await until(() => world.store.watermarks.minimum > 0, { step: () => world.clock.advance(500) });
  await world.pass();
  const { minimum } = world.store.watermarks;
  assert.ok(!world.fs.list('/s/gantry/sums').some((name) => Number(name) < minimum));
});

test('the pass mends properties, which no CRC of a record covers, and keeps the old bytes', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open();
  world.flip(3, COLOUR);
  const damaged = world.log().subarray(0, 65_536);
  await world.pass();
  assert.deepEqual(world.log(), world.copy);
  assert.deepEqual([world.findings, world.statistics.repaired.log], [['store-mended'], 1]);
  const [kept] = world.fs.list('/s/gantry/mended');
  assert.deepEqual(Buffer.from(readWhole(world.fs, `/s/gantry/mended/${kept}`)!), damaged);
});

test('a consumer waits for the repair, and gets neither damaged properties nor a gap', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open(NO_PASS);
  world.flip(3, COLOUR);
  world.flip(250, BODY);
  world.flip(300, BODY);
  assert.equal((await world.read(3))?.properties.get('colour'), 'green');
  assert.ok(await world.store.recordAt(world.places[300]!));
  assert.equal((await world.read(250))?.queueOffset, 250);
  assert.deepEqual(world.log(), world.copy);
});

test('what cannot be mended is named, is not passed on as sound, and is mended when a copy is back', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  const { copy } = world;
  world.copy = undefined;
  await world.open();
  world.flip(3, BODY);
  await world.pass();
  assert.match(world.standing.list()[0]!.text, /from 0 to 65536 .* the copy does not serve them \(it is unavailable\)/);
  assert.equal(world.statistics.unrepaired.log, 1);
  await assert.rejects(world.readRaw(60_000, 100), { code: 'STORE_DAMAGED' });
  await assert.rejects(world.store.replication.readForRepair(0, 100)!, { code: 'STORE_DAMAGED' });
  assert.deepEqual([await world.read(3), (await world.read(4))?.queueOffset], [undefined, 4]);

  world.copy = copy;
  await until(() => world.statistics.unrepaired.log === 0, { step: () => world.clock.advance(500) });
  assert.deepEqual([world.log(), world.findings], [copy, ['store-mended']]);
});

test('a read for a replica is mended first, wherever it begins and ends', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open(NO_PASS);
  for (const [from, to] of [
    [10, 150_000],
    [0, 131_072],
    [66_000, 70_000],
    [65_536, FILE],
  ] as const) {
    for (const at of [from, to - 1]) flip(world.fs, `${LOG}/${segmentName(0)}`, at);
    assert.deepEqual(Buffer.from(await world.readRaw(from, to - from)), world.copy!.subarray(from, to));
  }
  await world.store.close();
  world.fs.removeTree('/s/gantry/sums');
  await world.open(NO_PASS);
  world.flip(3, BODY);
  assert.deepEqual(Buffer.from(await world.readRaw(100, 9000)), world.copy!.subarray(100, 9100));
});

test('a copy that is damaged itself is not taken', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  world.copy![world.places[5]! + COLOUR]! ^= 1;
  await world.open();
  world.flip(3, COLOUR);
  const before = world.log();
  await world.pass();
  assert.deepEqual([world.log(), world.findings], [before, ['log-damaged']]);
});

test('a start mends a log whose end is zeros, and one with flipped bits everywhere', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  const end = world.store.watermarks.wrote;
  alter(world.fs, `${LOG}/${segmentName(2 * FILE)}`, (end % FILE) - 5000, 5000, (bytes) => bytes.fill(0));
  flipMany(world.fs, LOG, FILE, end, 300, new SeededRandom(1));
  await world.open();
  await world.pass();
  assert.deepEqual([world.log(), world.store.maxOffsetInQueue('T', 0)], [world.copy, 500]);
});

test('records without checksums are repaired from a log with the same history, and from no other', async (t) => {
  const world = new StoreWithCopy(t);
  const other = new StoreWithCopy(t);
  other.clock.advance(60_000);
  await Promise.all([world.fill(), other.fill()]);
  const { copy } = world;
  world.fs.removeTree('/s/gantry/sums');
  for (const message of [3, 490]) world.flip(message, BODY);
  alter(world.fs, `${LOG}/${segmentName(0)}`, FILE - 9000, 9000, (bytes) => bytes.fill(0));
  world.copy = other.copy;
  await assert.rejects(
    world.open(),
    /cannot be repaired: the copy has records there that cannot be verified as the same messages/,
  );

  world.copy = copy;
  await world.open();
  await world.pass();
  assert.deepEqual(world.log(), copy);
  // The pass has made the checksums, so that properties are covered again.
  world.flip(100, COLOUR);
  await world.pass();
  assert.deepEqual([world.log(), world.findings], [copy, ['store-mended']]);
});

test('bytes that are cut while their repair waits for the copy do not come back', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open();
  world.flip(480, BODY);
  let expected: Buffer | undefined;
  world.onFetch = async () => {
    world.onFetch = () => {};
    await world.store.truncateTo(world.places[470]!);
    await world.put(30, 'new');
    expected = world.log();
  };
  await until(() => expected, { step: () => world.clock.advance(100) });
  await world.pass();
  assert.deepEqual([world.log(), world.findings], [expected, []]);
});

for (const [where, damaged] of [
  ['before the truncation', [465]],
  ['behind the truncation', [480]],
  ['on both sides of the truncation', [465, 480]],
] as const) {
  test(`a cut into a block with damage ${where} leaves it in doubt until a copy is compared`, async (t) => {
    const world = new StoreWithCopy(t);
    await world.fill();
    const kept = world.copy!;
    const cut = world.places[470]!;
    world.copy = undefined;
    await world.open(NO_PASS);
    for (const message of damaged) world.flip(message, COLOUR);
    assert.ok(await world.store.truncateTo(cut));
    await world.put(30, 'new');
    await world.store.close();
    await world.open();
    await world.pass();
    assert.deepEqual(world.findings, ['log-damaged']);
    await assert.rejects(world.store.replication.readForRepair(world.places[465]!, 100)!, { code: 'STORE_DAMAGED' });

    world.copy = Buffer.concat([kept.subarray(0, cut), world.log().subarray(cut)]);
    await until(() => world.statistics.unrepaired.log === 0, { step: () => world.clock.advance(500) });
    assert.ok(world.log().equals(world.copy));
  });
}

test('damage before a cut is found after a power cut at any step, unless that tears the new checksum', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill(100);
  const disk = world.fs;
  const cut = world.places[90]!;
  let torn = 0;
  for (let steps = 0, isDone = false; !isDone; steps++) {
    world.fs = disk.clone({ clock: world.clock });
    await world.open(NO_PASS);
    world.flip(85, COLOUR);
    world.fs.powerOffAfter(steps);
    isDone = await world.store.truncateTo(cut).catch(() => false);
    world.fs.powerOffAfter(0);
    await world.store.close().catch(() => {});
    world.fs.powerCut(new SeededRandom(steps), 512);
    const checksums = new ChecksumTable(world.fs, '/s', FILE);
    if (!isDone && checksums.get(checksums.blockOf(cut)) === undefined) {
      assert.equal(++torn, 1, 'only the step that writes the entry can lose it');
      continue;
    }
    await world.open(NO_PASS);
    const read = await world.readRaw(0, cut);
    assert.ok(Buffer.from(read).equals(world.copy!.subarray(0, cut)), `the power went after ${steps} steps`);
    await world.store.close();
  }
});

test('the part of an intact block that remains after a truncation keeps a checksum', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open(NO_PASS);
  assert.ok(await world.store.truncateTo(world.places[470]!));
  world.flip(465, COLOUR);
  await world.store.close();
  await world.open();
  await world.pass();
  assert.ok(world.log().equals(world.copy!.subarray(0, world.places[470])));
});

for (const isNoticed of [true, false]) {
  const who = isNoticed ? 'a Java broker' : 'an older Gantry';
  test(`the checksums of bytes that ${who} has cut and replaced do not bring them back`, async (t) => {
    const world = new StoreWithCopy(t);
    await world.fill();
    const checksums = world.fs
      .list('/s/gantry/sums')
      .map((name) => [name, readWhole(world.fs, `/s/gantry/sums/${name}`)!] as const);
    await world.open({ gantrySelfRepair: false });
    assert.equal(world.fs.stat('/s/gantry/sums'), undefined);
    await world.store.truncateTo(world.places[300]!);
    world.clock.advance(5000);
    await world.put(200, 'n');
    await world.store.close();
    world.fs.makeDirectory('/s/gantry/sums');
    for (const [name, bytes] of checksums) writeWhole(world.fs, `/s/gantry/sums/${name}`, bytes);
    if (isNoticed) world.seemJavas();
    const replaced = world.log();
    await world.open();
    world.flip(3, COLOUR);
    await world.pass();
    assert.deepEqual([world.log(), world.statistics.repaired.log, world.statistics.unrepaired.log], [replaced, 1, 0]);
  });
}

/** Returns a function that puts the present checksums back, as a program leaves them that does not know of them. */
function checksumsOf({ fs }: StoreWithCopy): () => void {
  const folder = '/s/gantry/sums';
  const files = fs.list(folder).map((name) => [`${folder}/${name}`, readWhole(fs, `${folder}/${name}`)!] as const);
  return () => {
    fs.makeDirectory(folder);
    for (const [path, bytes] of files) writeWhole(fs, path, bytes);
  };
}

/** Truncates the log at a message and lets `write` go on there, as a program does that leaves the checksums as they were. */
async function rewrite(world: StoreWithCopy, message: number, write: () => unknown): Promise<void> {
  const putBack = checksumsOf(world);
  await world.open(NO_PASS);
  assert.ok(await world.store.truncateTo(world.places[message]!));
  world.clock.advance(5000);
  await write();
  await world.store.close();
  putBack();
}

test('old blocks that Java leaves behind its cut do not make the checksums before them count', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await rewrite(world, 400, () => world.put(5, 'n'));
  // Java does not erase what it truncates. So the old bytes of the file's second block are still there.
  const from = 2 * FILE + 65_536;
  const rest = world.copy!.subarray(from);
  alter(world.fs, `${LOG}/${segmentName(2 * FILE)}`, 65_536, rest.length, (bytes) => bytes.set(rest));
  const files = loadSegments({
    fs: world.fs,
    paths: [LOG],
    size: FILE,
    setting: '',
    checkpointer: false,
    logger: world.lines,
  });
  const end = trustedEnd(new ChecksumTable(world.fs, '/s', FILE), files);
  assert.ok(end > 0 && end <= world.places[400]!, `the checksums count up to ${end}`);
});

for (const [what, bytes] of [
  ['a record that is longer than a block', 150_000],
  ['a filler', 190_000],
] as const) {
  test(`sums that are out of date do not overwrite ${what} with the bytes that were cut`, async (t) => {
    const world = new StoreWithCopy(t);
    await world.fill();
    await rewrite(world, 20, () => world.store.put(putRequest('Long', 'x'.repeat(bytes)), new PutResult()));
    const before = world.log();
    await world.open();
    await world.pass();
    assert.ok(world.log().equals(before));
    assert.deepEqual([world.store.maxOffsetInQueue('T', 0), world.store.maxOffsetInQueue('Long', 0)], [20, 1]);
  });
}

test('the checksums of a cut that a kill has interrupted do not bring its bytes back', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  const putBack = checksumsOf(world);
  await world.open(NO_PASS);
  await world.store.truncateTo(world.places[450]!);
  await world.store.close();
  putBack();
  await world.open();
  await world.pass();
  assert.deepEqual([world.store.watermarks.wrote, world.findings], [world.places[450], []]);
});

for (const gantrySelfRepair of [false, true]) {
  const how = gantrySelfRepair ? 'although the checksums seem kept' : 'after a run without checksums';
  test(`records that stand where a filler was are not overwritten with zeros, ${how}`, async (t) => {
    const world = new StoreWithCopy(t);
    await world.open(NO_PASS);
    await world.put(30);
    const filler = world.store.watermarks.wrote;
    world.store.put(putRequest('Long', 'x'.repeat(190_000)), new PutResult());
    await world.store.close();
    const putBack = checksumsOf(world);
    await world.open({ ...NO_PASS, gantrySelfRepair });
    assert.ok(await world.store.truncateTo(filler));
    await world.put(200);
    await world.store.close();
    putBack();
    const before = world.log();
    await world.open();
    await world.pass();
    assert.deepEqual([world.log(), world.statistics.repaired.log], [before, 0]);
  });
}

for (const hasChecksums of [true, false]) {
  test(`a power cut at any step of a repair ${hasChecksums ? 'with' : 'without'} checksums leaves nothing wrong`, async (t) => {
    const world = new StoreWithCopy(t);
    await world.fill(100);
    if (!hasChecksums) world.fs.removeTree('/s/gantry/sums');
    alter(world.fs, `${LOG}/${segmentName(0)}`, world.places[50]! + BODY, 3000, (bytes) => bytes.fill(7));
    const damaged = world.fs;
    for (let steps = 0; steps < 16; steps++) {
      world.fs = damaged.clone({ clock: world.clock });
      world.fs.powerOffAfter(steps);
      await assert.rejects(world.open(), `the power is off after ${steps} steps`);
      world.fs.powerCut(new SeededRandom(steps), 512);
      await world.open();
      await world.store.close();
      assert.deepEqual(world.log(), world.copy);
    }
  });
}

test('the pass writes damaged units of a queue anew, and look-ups find keys that the index has lost', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open();
  const queue = `/s/consumequeue/T/0/${segmentName(0)}`;
  const sound = readWhole(world.fs, queue);
  for (const at of [10 * 20 + 6, 20 * 20 + 11, 30 * 20 + 19]) flip(world.fs, queue, at);
  // This unit names another sound message of its queue.
  alter(world.fs, queue, 40 * 20, 20, (bytes) => bytes.set(sound!.subarray(50 * 20, 51 * 20)));
  const index = `/s/index/${world.fs.list('/s/index')[0]}`;
  // Each message has a unit for its key, and then one for its tag.
  flip(world.fs, index, new IndexLayout(50, 5000).unitPosition(1 + 2 * 77) + 11);
  const find = async () => (await world.store.queryMessage('T', 'k77', 1, 0, Number.MAX_SAFE_INTEGER, 'K')).records;
  assert.equal((await find()).length, 0);
  await world.pass();
  assert.deepEqual(readWhole(world.fs, queue), sound);
  assert.equal((await find()).length, 1);
  assert.deepEqual(world.statistics.repaired, { log: 0, queues: 4, index: 1 });
});

test('a unit that cannot be written, and a lost key for which there is no room, are reported', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open();
  t.mock.method(ConsumeQueueStore.prototype, 'repairUnit', () => false);
  t.mock.method(LostKeys.prototype, 'add', () => false);
  flip(world.fs, `/s/consumequeue/T/0/${segmentName(0)}`, 10 * 20 + 6);
  flip(world.fs, `/s/index/${world.fs.list('/s/index')[0]}`, new IndexLayout(50, 5000).unitPosition(1 + 2 * 77) + 11);
  await world.pass();
  assert.deepEqual(world.findings.sort(), ['index-damaged', 'queue-damaged']);
});

test('a block that the disk cannot read is written again', async (t) => {
  const world = new StoreWithCopy(t);
  await world.fill();
  await world.open();
  const fault = world.fs.fail({
    operation: 'read',
    path: `commitlog/${segmentName(0)}`,
    times: Number.POSITIVE_INFINITY,
  });
  await until(() => world.statistics.repaired.log > 0, { step: () => world.clock.advance(100) });
  fault.clear();
  await world.pass();
  assert.deepEqual([world.log(), world.statistics.unrepaired.log], [world.copy, 0]);
});

test('only the newest of the replaced bytes are kept', () => {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ clock });
  const kept = new Quarantine(fs, clock, '/s');
  const paths = Array.from({ length: MAX_KEPT_FILES + 2 }, (_, i) => kept.keep(i, new Uint8Array(1)));
  assert.deepEqual(
    fs
      .list(kept.folder)
      .sort()
      .map((name) => `${kept.folder}/${name}`),
    paths.slice(2),
  );
});

test('by default each byte is read once in a week, also across a restart', async (t) => {
  const w = new StoreWithCopy(t);
  const config = { gantryCheckPauseMillis: 60_000, fileReservedTime: 1000 };
  const logsReadInMinutes = async (): Promise<number> => {
    const before = w.statistics.checkedBytes;
    const endMs = w.clock.monotonic() + 300_000;
    await until(() => w.clock.monotonic() >= endMs, { step: () => w.clock.advance(100) });
    return Math.round((2 * (w.statistics.checkedBytes - before)) / w.store.watermarks.wrote) / 2;
  };
  await w.fill();
  await w.open(config);
  assert.equal(await logsReadInMinutes(), 1);
  await w.store.close();
  await w.open(config);
  assert.equal(await logsReadInMinutes(), 0);
  await w.put(500);
  assert.equal(await logsReadInMinutes(), 0.5);
  w.flip(3, 200);
  w.clock.jump(168 * 3_600_000);
  await logsReadInMinutes();
  assert.equal(w.statistics.repaired.log, 1);
  assert.equal(await logsReadInMinutes(), 0);
  w.store.config.gantryCheckPauseMillis = 30_000;
  assert.ok((await logsReadInMinutes()) > 2);
});
