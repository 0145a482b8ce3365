// Tests what a store needs to be a master or a slave: cuts, reading and appending the log's raw bytes, and messages
// that are not confirmed yet.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../src/common/index.ts';
import { PutMessageStatus } from '../../src/store/index.ts';
import { dispatched, ROOT } from './engine.ts';
import { LOG, SmallStore } from './small-store.ts';

/** Reads bytes of the log as a replica does, whether they lie in memory or on disk. */
async function readRaw(small: SmallStore, offset: number, length: number): Promise<Buffer> {
  const target = Buffer.alloc(length);
  let got = -1;
  let failure: Error | undefined;
  const copied = small.store.readRaw(offset, target, (error, read) => {
    failure = error;
    got = read;
  });
  if (copied >= 0) return target.subarray(0, copied);
  await small.world.until(() => got >= 0, 'bytes of the log are read');
  if (failure !== undefined) throw failure;
  return target.subarray(0, got);
}

/** The bytes of all files of the log. */
function logBytes(small: SmallStore): Buffer {
  return Buffer.concat(
    small.fs
      .list(LOG)
      .sort()
      .map((name) => small.bytesOf(`${LOG}/${name}`)),
  );
}

/** Brings a slave up to its master, in pieces of random length. Stops after `most` bytes. */
async function follow(slave: SmallStore, master: SmallStore, random: SeededRandom, most = Infinity): Promise<void> {
  const stop = Math.min(master.store.watermarks.wrote, slave.store.watermarks.wrote + most);
  for (let at = slave.store.watermarks.wrote; at < stop;) {
    const piece = await readRaw(master, at, Math.min(stop - at, 1 + random.int(2500)));
    assert.equal(slave.store.appendRaw(at, piece), undefined);
    at += piece.length;
    if (random.int(3) === 0) await slave.world.soon();
  }
  await slave.world.until(() => slave.store.watermarks.flushed === slave.store.watermarks.wrote, 'the slave syncs');
  await dispatched(slave.world, slave.store);
}

describe('bytes from a master', () => {
  it('make the same log and the same queues, wherever the pieces end, and a power cut costs nothing that was synced', async () => {
    const random = new SeededRandom(7);
    const master = await SmallStore.create();
    const slave = await SmallStore.create();
    for (let round = 0; round < 6; round++) {
      await master.sendMany(20, (n) => ({
        queueId: n % 2,
        keys: `k${n}`,
        body: Buffer.alloc(1 + random.int(1500), n + 1),
      }));
      await follow(slave, master, random);
      const { wrote } = master.store.watermarks;
      assert.equal(slave.store.watermarks.wrote, wrote);
      if (round % 2 === 1) {
        slave.powerCut(round);
        await slave.start();
        assert.equal(slave.store.watermarks.wrote, wrote);
      }
      assert.ok(logBytes(slave).subarray(0, wrote).equals(logBytes(master).subarray(0, wrote)));
      for (const queueId of [0, 1]) await slave.expectQueue(0, 10 * (round + 1), 'T', queueId);
    }
    const result = await slave.send();
    assert.equal(result.queueOffset, 60, 'a slave that becomes a master continues behind its queues');
  });

  it('bring their store times along: the checkpoint has them, and later messages of this broker are not older', async () => {
    const master = await SmallStore.create();
    const slave = await SmallStore.create();
    await master.world.advance(30_000);
    const { storeTimestamp } = await master.send();
    await follow(slave, master, new SeededRandom(1));
    assert.ok(slave.world.clock.now() < storeTimestamp);
    assert.equal(slave.store.dispatchBehind.ms, 0);
    assert.equal((await slave.send()).storeTimestamp, storeTimestamp);
    await slave.stop();
    const [physical, logical] = [0, 8].map((at) => Number(slave.bytesOf(`${ROOT}/checkpoint`).readBigInt64BE(at)));
    assert.deepEqual([physical, logical], [storeTimestamp, storeTimestamp]);
  });

  it('count from the last whole record on: the rest of one is sent again after a start or a lost connection', async () => {
    const random = new SeededRandom(3);
    const master = await SmallStore.create();
    const slave = await SmallStore.create();
    const results = await master.sendMany(10, (n) => ({ body: Buffer.alloc(900, n + 1) }));
    const third = results[3]!;
    await follow(slave, master, random, third.wroteOffset + 500);
    assert.equal(slave.store.watermarks.wrote, third.wroteOffset);
    await slave.expectQueue(0, 3);
    const again = await readRaw(master, third.wroteOffset, 100);
    assert.equal(slave.store.appendRaw(third.wroteOffset, again), undefined);
    slave.kill();
    await slave.start();
    await follow(slave, master, random);
    await slave.expectQueue(0, 10);
  });

  it('are refused with place and reason if they are wrong, and those before them stay', async () => {
    const master = await SmallStore.create();
    const slave = await SmallStore.create();
    const results = await master.sendMany(3, () => ({ body: Buffer.alloc(900, 1) }));
    const bytes = await readRaw(master, 0, 3000);
    assert.match(slave.store.appendRaw(100, bytes) ?? '', /continues at 0, and these bytes are from 100/);
    const second = results[1]!.wroteOffset;
    const cases: Array<[number, RegExp]> = [
      [second, /size \d+ is too small|does not fit|add up/],
      [second + 4, /unknown magic/],
      [second + 34, /says that it lies at/],
    ];
    let from = 0;
    for (const [at, reason] of cases) {
      const wrong = Buffer.from(bytes);
      wrong[at]! ^= 0x40;
      assert.match(slave.store.appendRaw(from, wrong.subarray(from)) ?? '', reason);
      assert.equal(slave.store.watermarks.wrote, second);
      from = second;
    }
    assert.equal(slave.store.appendRaw(second, bytes.subarray(second)), undefined);
    await dispatched(slave.world, slave.store);
    await slave.world.until(() => slave.store.watermarks.dispatched === bytes.length, 'all is dispatched');
    await slave.expectQueue(0, 3);
  });
});

describe('a raw read of the log', () => {
  it('gets the bytes of all files with their fillers, in pieces, from memory and from disk', async () => {
    const small = await SmallStore.create();
    await small.sendMany(40, (n) => ({ body: Buffer.alloc(1000, n + 1) }));
    // After a start nothing of it lies in memory.
    await small.stop();
    await small.start();
    await small.sendMany(20, (n) => ({ body: Buffer.alloc(1000, n + 100) }));
    const { wrote } = small.store.watermarks;
    const pieces: Buffer[] = [];
    for (let at = 0; at < wrote;) {
      const piece = await readRaw(small, at, 3001);
      assert.ok(piece.length > 0, `nothing at ${at}`);
      pieces.push(Buffer.from(piece));
      at += piece.length;
    }
    const read = Buffer.concat(pieces);
    assert.equal(read.length, wrote);
    assert.ok(read.equals(logBytes(small).subarray(0, wrote)));
    assert.equal((await readRaw(small, wrote, 100)).length, 0);
  });

  it('tells every listener of progress, until it is removed', async () => {
    const small = await SmallStore.create();
    const told = [0, 0];
    const remove = small.store.onProgress(() => told[0]!++);
    small.store.onProgress(() => told[1]!++);
    await small.send();
    assert.ok(told[0]! > 0 && told[1] === told[0], String(told));
    remove();
    const [before] = told;
    await small.send();
    assert.equal(told[0], before);
    assert.ok(told[1]! > told[0]!);
  });
});

describe('a cut', () => {
  for (const ending of ['power cut', 'stop'] as const) {
    it(`where the filler of a file starts leaves room in that file, and nothing behind it comes back after a ${ending}`, async () => {
      const small = await SmallStore.create();
      const results = await small.sendMany(40, (n) => ({ body: Buffer.alloc(1000, n + 1) }));
      const last = results.findIndex(({ wroteOffset, wroteBytes }, n) => {
        return results[n + 1]!.wroteOffset !== wroteOffset + wroteBytes;
      });
      const filler = results[last]!.wroteOffset + results[last]!.wroteBytes;
      assert.equal(
        await small.world.settle(small.store.truncateTo(filler + 4), 'no cut'),
        false,
        'inside of the filler',
      );
      assert.equal(await small.world.settle(small.store.truncateTo(filler), 'the log is truncated'), true);
      await small.expectQueue(0, last + 1);
      const next = await small.send({ body: 'after the truncation' });
      assert.equal(next.wroteOffset, filler);
      if (ending === 'stop') await small.stop();
      else small.powerCut();
      await small.start();
      const records = await small.expectQueue(0, last + 2);
      assert.equal(records.at(-1)!.body.toString(), 'after the truncation');
      assert.equal(small.put().status, PutMessageStatus.PUT_OK);
    });
  }
});
