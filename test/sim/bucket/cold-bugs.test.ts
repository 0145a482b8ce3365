// Faults that the cold tier has had, each in a short history without chance.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { type Bucket, Catalog, endOfKey } from '../../../src/bucket/index.ts';
import { FakeClock, GantryError, SeededRandom } from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import type { RawRead } from '../../../src/store/index.ts';
import { ColdBroker, type SharedByBrokers } from './cold-broker.ts';
import { COLD_FILE_BYTES, Disk, HOUR_MS, Model, RESERVED_HOURS } from './cold-model.ts';
import { Objects } from './cold-objects.ts';
import { Reader } from './cold-readers.ts';
import { Replica } from './replica.ts';

const FIRST_FILE = { start: 0, end: COLD_FILE_BYTES };

/** Its clock stands still, so a broker uploads, indexes and loads a catalog only when it is told to. */
class Group {
  readonly clock = new FakeClock(undefined, { manual: true });
  readonly model = new Model();
  readonly objects = new Objects();
  /** The lines that the brokers have logged. */
  readonly said: string[] = [];
  readonly #world: SharedByBrokers = {
    ...{ clock: this.clock, objects: this.objects, onPut: () => {}, onBroken: assert.ifError },
    trace: (line) => void this.said.push(line),
    random: new SeededRandom(1),
    fs: new MemoryFileSystem({ clock: this.clock }),
    sizes: { logObjectBytes: 500, smallBytes: 1, smallLogObjects: 4, pageEntries: 64 },
  };
  #disks = 0;

  /** Starts a slave. With `source`, it has that broker's log from the file `file` on. */
  start(source?: ColdBroker, file = 0): ColdBroker {
    const surroundings = { now: () => this.clock.now(), later: queueMicrotask };
    const broker = new ColdBroker(this.#world, new Disk(this.model, surroundings, `/store-${this.#disks++}`, false));
    broker.calmDown();
    if (source !== undefined) copy(broker, source);
    broker.disk.minimum = file * COLD_FILE_BYTES;
    return broker;
  }

  /** Starts a master with a few messages in its first file. */
  startMaster(): ColdBroker {
    const master = this.start();
    master.becomeMaster(1);
    for (let n = 0; n < 4; n++) this.model.send(master.disk, 'A', 0, 200);
    return master;
  }

  /** Sends to the topic A until so many files are finished, and uploads them. */
  async upload({ disk, uploader }: ColdBroker, files: number): Promise<void> {
    while (disk.end <= files * COLD_FILE_BYTES) this.model.send(disk, 'A', 0, 200);
    disk.confirmed = disk.end;
    await this.run(uploader.uploadNow());
  }

  async index(master: ColdBroker, files: number): Promise<void> {
    await this.upload(master, files);
    await this.run(master.cold.check());
  }

  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    for (let n = 0; !isDone; n++) {
      assert.ok(n < 10_000, 'the work never ends');
      this.clock.runSoon();
      await turn();
    }
    return await work;
  }
}

function copy({ disk }: ColdBroker, { disk: source }: ColdBroker): void {
  disk.cut(disk.sharedEnd(source.frames));
  Object.assign(disk, { frames: source.frames, confirmed: source.end, flushed: source.end });
}

/** Returns a master that has indexed three files, and a successor that has only the first messages. */
async function beforeFork(group: Group): Promise<[old: ColdBroker, next: ColdBroker]> {
  const old = group.startMaster();
  const next = group.start(old);
  await group.index(old, 3);
  old.becomeSlave();
  return [old, next];
}

test('after a fork, a slave keeps its files until the bucket has the new ones and their index', async () => {
  const group = new Group();
  const [old, next] = await beforeFork(group);
  const late = group.start(next);
  await group.run(late.cold.refresh());
  next.becomeMaster(2);
  await group.upload(next, 3);
  const slaves = [old, late];
  const keep = (): boolean[] => slaves.map(({ cold }) => cold.needed(FIRST_FILE) > 0);
  const refresh = () => group.run(Promise.all(slaves.map(({ cold }) => cold.refresh())));
  for (const slave of slaves) copy(slave, next);
  assert.deepEqual(keep(), [true, true]);
  await refresh();
  assert.deepEqual(keep(), [true, true]);
  await group.index(next, 3);
  await refresh();
  assert.deepEqual(keep(), [false, false]);
});

test('after a fork, the readers of a new slave wait until the master has corrected the index', async () => {
  const group = new Group();
  const [, next] = await beforeFork(group);
  next.becomeMaster(2);
  await group.upload(next, 3);
  const slave = group.start(next, 2);
  const reader = new Reader(group.model, slave, 'A');
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), { code: 'BUCKET' });
  await group.index(next, 3);
  await group.run(slave.cold.refresh());
  assert.equal(await group.run(reader.pull(reader.old[0]!, 3, 1 << 20)), 3);
});

test('a master that is elected again does not use the names of its earlier sections', async () => {
  const group = new Group();
  const [old, next] = await beforeFork(group);
  next.becomeMaster(2);
  await group.index(next, 1);
  next.becomeSlave();
  copy(old, next);
  old.becomeMaster(3);
  await group.index(old, 3);
  assert.deepEqual([old.cold.logRange?.to, group.objects.reused], [3 * COLD_FILE_BYTES, undefined]);
});

test('a look-up by key fails on a slave whose log begins past the index, instead of leaving messages out', async () => {
  const group = new Group();
  const master = group.startMaster();
  await group.index(master, 1);
  await group.upload(master, 3);
  const reader = new Reader(group.model, group.start(master, 3), 'A');
  await assert.rejects(group.run(reader.byKey('k0', 0, Infinity, 32)), /has not indexed the log/);
});

test("an id finds a message that was repacked after the slave's catalog was saved", async () => {
  const group = new Group();
  const master = group.startMaster();
  master.disk.keepMs = new Map([['A', 100 * HOUR_MS]]);
  await group.index(master, 2);
  const slave = group.start(master, 2);
  await group.run(slave.cold.refresh());
  master.disk.minimum = slave.disk.minimum;
  group.clock.jump(RESERVED_HOURS * HOUR_MS);
  await group.index(master, 2);
  const reader = new Reader(group.model, slave, 'A');
  // The first look-up misses a piece, and so the slave finds the newer manifest.
  await assert.rejects(group.run(reader.byId(reader.old[0]!)), { code: 'REMOVED' });
  await group.run(reader.byId(reader.old[0]!));
});

test('a slave that does not know of a deletion gives no message of the new topic as one of the old', async () => {
  const group = new Group();
  const master = group.startMaster();
  await group.index(master, 1);
  const slave = group.start(master, 1);
  group.model.lose(master.disk.messagesOf('A'));
  master.disk.deletions = [{ topic: 'A', at: master.disk.end }];
  await group.index(master, 2);
  const reader = new Reader(group.model, slave, 'A');
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), /still has the topic A as deleted/);
});

for (const hasOwnLog of [false, true]) {
  const successor = hasOwnLog ? 'whose own messages reach into the backup' : 'that ends before the backup';
  test(`a new master ${successor} keeps the repacked messages that are older than its log`, async () => {
    const group = new Group();
    const old = group.startMaster();
    old.disk.keepMs = new Map([['A', 100 * HOUR_MS]]);
    await group.index(old, 2);
    const next = group.start(old, 1);
    next.disk.keepMs = old.disk.keepMs;
    await group.index(old, 4);
    old.disk.minimum = 4 * COLD_FILE_BYTES;
    group.clock.jump(RESERVED_HOURS * HOUR_MS);
    await group.index(old, 4);
    old.becomeSlave();
    while (hasOwnLog && next.disk.end <= old.disk.end) group.model.send(next.disk, 'A', 0, 100);
    next.config.gantryBucketTakeOver = 1;
    await group.run(next.cold.refresh());
    next.becomeMaster(2);
    assert.ok(next.cold.needed({ start: COLD_FILE_BYTES, end: 2 * COLD_FILE_BYTES }) > 0, 'its first file stays');
    await group.index(next, 5);
    next.disk.minimum = 5 * COLD_FILE_BYTES;
    await group.index(next, 5);
    const reader = new Reader(group.model, next, 'A');
    for (let offset = 0; offset < reader.old.length;) {
      offset = await group.run(reader.pull(reader.old[offset]!, 32, 1 << 20));
    }
  });
}

test('readers that retry while the index is in doubt cause one load of it in a second', async (t) => {
  const group = new Group();
  const [, next] = await beforeFork(group);
  next.becomeMaster(2);
  await group.upload(next, 3);
  const reader = new Reader(group.model, group.start(next, 2), 'A');
  const loads = t.mock.method(Catalog, 'load');
  const pull = () => group.run(reader.pull(reader.old[0]!, 3, 1 << 20));
  for (let n = 0; n < 5; n++) await assert.rejects(pull(), { code: 'BUCKET' });
  assert.equal(loads.mock.callCount(), 1);
});

test('a master whose log is cut while it saves a catalog keeps the files that it then copies', async (t) => {
  const group = new Group();
  const old = group.startMaster();
  const next = group.start(old);
  while (next.disk.end <= COLD_FILE_BYTES) group.model.send(next.disk, 'A', 0, 100);
  const { save } = Catalog.prototype;
  t.mock.method(Catalog.prototype, 'save', async function (this: Catalog, bucket: Bucket) {
    await save.call(this, bucket);
    old.becomeSlave();
    copy(old, next);
  });
  await group.index(old, 1);
  assert.equal(old.cold.catalogNumber, 1);
  assert.equal(old.cold.needed(FIRST_FILE), COLD_FILE_BYTES);
});

test('a slave whose first block is damaged still finds its log in the bucket', async (t) => {
  const group = new Group();
  const master = group.startMaster();
  await group.index(master, 2);
  const { readRaw } = Replica.prototype;
  t.mock.method(Replica.prototype, 'readRaw', function (this: Disk, at: number, target: Uint8Array, done: RawRead) {
    if (at > 0) return readRaw.call(this, at, target, done);
    queueMicrotask(() => done(new GantryError('STORE_DAMAGED', 'a block fails its checksum'), 0));
    return -1;
  });
  const slave = group.start(master);
  await group.run(slave.cold.refresh());
  assert.equal(slave.cold.needed(FIRST_FILE), 0);
});

test('a look-up by key on a new slave needs no index of later times, and loads a catalog that is too old', async () => {
  const group = new Group();
  const master = group.startMaster();
  const firstMs = group.clock.now();
  group.clock.jump(HOUR_MS);
  await group.index(master, 1);
  await group.upload(master, 3);
  const slave = group.start(master, 2);
  await group.run(new Reader(group.model, slave, 'A').byKey('k0', 0, firstMs, 32));
  await group.index(master, 3);
  slave.disk.minimum = 3 * COLD_FILE_BYTES;
  await group.run(new Reader(group.model, slave, 'A').byKey('k0', 0, Infinity, 32));
});

test('the readers of a new slave wait while the bucket is empty, since the master may still upload', async () => {
  const group = new Group();
  const master = group.startMaster();
  while (master.disk.end <= COLD_FILE_BYTES) group.model.send(master.disk, 'A', 0, 200);
  master.setOutage('away');
  const reader = new Reader(group.model, group.start(master, 1), 'A');
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 3, 1 << 20)), /has no backup of this store yet/);
  assert.match(group.said.join('\n'), /it could neither read old messages from the bucket nor continue the backup/);
  master.setOutage(undefined);
  await group.index(master, 1);
  assert.equal(await group.run(reader.pull(reader.old[0]!, 3, 1 << 20)), 3);
});

for (const isRepacked of [false, true]) {
  test(`the elections show a fork in files that are ${isRepacked ? 'repacked' : 'only in the bucket'}`, async () => {
    const group = new Group();
    const old = group.startMaster();
    old.disk.keepMs = new Map([['A', 100 * HOUR_MS]]);
    group.model.send(old.disk, 'A', 0, 10);
    const next = group.start(old);
    group.model.send(old.disk, 'A', 0, 10);
    await group.index(old, 3);
    if (isRepacked) {
      old.disk.minimum = 2 * COLD_FILE_BYTES;
      group.clock.jump(RESERVED_HOURS * HOUR_MS);
      await group.index(old, 3);
    }
    old.becomeSlave();
    next.disk.elections = [...old.disk.elections, { epoch: 2, startOffset: next.disk.end }];
    while (next.disk.end <= 2 * COLD_FILE_BYTES) group.model.send(next.disk, 'A', 0, 100);
    Object.assign(next.disk, { minimum: 2 * COLD_FILE_BYTES, keepMs: old.disk.keepMs });
    const reader = new Reader(group.model, next, 'A');
    await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), { code: 'BUCKET' });
    next.config.gantryBucketTakeOver = 1;
    next.becomeMaster(2);
    await group.index(next, 2);
    group.model.lose(reader.old.slice(5));
    for (let offset = 0; offset < reader.old.length;) {
      offset = await group.run(reader.pull(reader.old[offset]!, 32, 1 << 20));
    }
    await group.run(reader.byId(reader.old[4]!));
  });
}

test("a new master warns if it can't compare the log in the bucket with its own", async () => {
  const group = new Group();
  const old = group.startMaster();
  await group.index(old, 1);
  old.becomeSlave();
  const next = group.start(old, 2);
  next.config.gantryBucketTakeOver = 1;
  while (next.disk.end <= next.disk.minimum) group.model.send(next.disk, 'A', 0, 200);
  next.becomeMaster(2);
  await group.upload(next, 2);
  assert.match(group.said.join('\n'), /which can't be compared with this store's/);
});

test('a slave keeps a file of the new log, although the old log has expired past it', async () => {
  const group = new Group();
  const old = group.startMaster();
  const next = group.start(old);
  await group.index(old, 3);
  old.disk.minimum = 2 * COLD_FILE_BYTES;
  group.clock.jump(RESERVED_HOURS * HOUR_MS);
  await group.index(old, 3);
  old.becomeSlave();
  next.config.gantryBucketTakeOver = 1;
  next.becomeMaster(2);
  await group.upload(next, 0);
  while (next.disk.end <= COLD_FILE_BYTES) group.model.send(next.disk, 'A', 0, 100);
  const slave = group.start(next);
  await group.run(slave.cold.refresh());
  assert.equal(slave.cold.logRange?.from, 2 * COLD_FILE_BYTES);
  assert.equal(slave.cold.needed(FIRST_FILE), COLD_FILE_BYTES);
});

for (const isRepacked of [false, true]) {
  test(`a topic that was deleted just before a fork stays deleted${isRepacked ? ', also if repacked' : ''}`, async () => {
    const group = new Group();
    const old = group.startMaster();
    old.disk.keepMs = new Map([['A', 100 * HOUR_MS]]);
    while (old.disk.end + 400 < COLD_FILE_BYTES) group.model.send(old.disk, 'A', 0, 200);
    const next = group.start(old);
    await group.index(old, 2);
    if (isRepacked) {
      old.disk.minimum = COLD_FILE_BYTES;
      group.clock.jump(RESERVED_HOURS * HOUR_MS);
      await group.index(old, 2);
    }
    old.becomeSlave();
    // Both logs end their first file with the same filler, so they part only after the deletion.
    next.disk.deletions = [{ topic: 'A', at: next.disk.end }];
    group.model.send(next.disk, 'B', 0, 500);
    Object.assign(next.disk, { confirmed: next.disk.end, minimum: old.disk.minimum, keepMs: old.disk.keepMs });
    next.config.gantryBucketTakeOver = 1;
    next.becomeMaster(2);
    await group.index(next, 1);
    assert.deepEqual(next.uploader.manifest?.forks, [{ epoch: 2, at: COLD_FILE_BYTES }]);
    next.disk.minimum = COLD_FILE_BYTES;
    await group.run(new Reader(group.model, next, 'A').byKey('k0', 0, Infinity, 32));
  });
}

test('the readers of an old master wait while the bucket has another log in the place of its removed files', async () => {
  const group = new Group();
  const [old, next] = await beforeFork(group);
  old.disk.minimum = 3 * COLD_FILE_BYTES;
  next.becomeMaster(2);
  await group.index(next, 2);
  await group.run(old.cold.refresh());
  const reader = new Reader(group.model, old, 'A');
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), /may be that of another log/);
  // The old master's log is the group's again after the next election.
  next.becomeSlave();
  const heir = group.start(old);
  heir.becomeMaster(3);
  await group.index(heir, 3);
  await group.run(old.cold.refresh());
  assert.equal(await group.run(reader.pull(reader.old[0]!, 7, 1 << 20)), 6);
});

test('a deposed master gets ordinary errors if its index meets the log of its successor', async () => {
  const group = new Group();
  const old = group.startMaster();
  old.disk.keepMs = new Map([['A', 100 * HOUR_MS]]);
  const next = group.start(old);
  await group.index(old, 2);
  old.disk.minimum = 2 * COLD_FILE_BYTES;
  // These records are so long that each leaves a filler where the old log has records.
  for (let n = 0; n < 3; n++) group.model.send(next.disk, 'A', 0, 1200);
  next.becomeMaster(2);
  await group.upload(next, 2);
  // A piece that is gone makes the old master read on with the newest manifest.
  for (const key of group.objects.under('log/')) {
    if (key.endsWith(old.uploader.writer!) && endOfKey(key)! > COLD_FILE_BYTES) group.objects.delete(key);
  }
  const reader = new Reader(group.model, old, 'A');
  await assert.rejects(group.run(reader.byId(reader.old.at(-1)!)), { code: 'REMOVED' });
  await assert.rejects(group.run(reader.byKey('k0', 0, Infinity, 32)), /a later master has replaced the log/);
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), {
    code: 'BUCKET',
    message: /lacks records/,
  });
  group.clock.jump(RESERVED_HOURS * HOUR_MS);
  await group.run(old.cold.check());
  assert.match(group.said.join('\n'), /has no record at \d+, where its index has one/);
});

test("a master that has not noticed its successor does not take the successor's index for its own", async () => {
  const group = new Group();
  const old = group.startMaster();
  const next = group.start(old);
  await group.index(old, 1);
  await group.upload(old, 2);
  old.disk.minimum = COLD_FILE_BYTES;
  group.model.send(next.disk, 'A', 0, 100);
  next.becomeMaster(2);
  await group.index(next, 2);
  await group.run(old.cold.refresh());
  assert.ok(old.uploader.isWriter);
  assert.equal(old.cold.needed({ start: COLD_FILE_BYTES, end: 2 * COLD_FILE_BYTES }), COLD_FILE_BYTES);
  const reader = new Reader(group.model, old, 'A');
  await assert.rejects(group.run(reader.pull(reader.old[0]!, 32, 1 << 20)), /may be that of another log/);
});

test("a slave keeps a file of its master's log when a deposed master's file in that place has expired", async () => {
  const group = new Group();
  const old = group.startMaster();
  const next = group.start(old);
  const slave = group.start(old);
  await group.index(old, 2);
  await group.run(slave.cold.refresh());
  // The successor does not reach the bucket, so the old master goes on writing there.
  while (next.disk.end <= 2 * COLD_FILE_BYTES) group.model.send(next.disk, 'A', 0, 100);
  copy(slave, next);
  old.disk.minimum = COLD_FILE_BYTES;
  group.clock.jump(RESERVED_HOURS * HOUR_MS);
  await group.run(old.cold.check());
  assert.equal(old.uploader.manifest!.start, COLD_FILE_BYTES);
  await group.run(slave.cold.refresh());
  assert.equal(slave.cold.needed(FIRST_FILE), COLD_FILE_BYTES);
});
