// A slave whose next bytes have left the master's disk. An array stands in for the bucket here;
// src/broker/cluster/replication/backup/older-log.test.ts has the real one.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AutoSwitchHAService, DefaultHAService, type ReadOlder } from '../../../src/cluster/replication/ha/index.ts';
import { GantryError } from '../../../src/common/index.ts';
import { readWhole } from '../../../src/io/index.ts';
import { type OlderMessages, PutMessageStatus as Status } from '../../../src/store/index.ts';
import { LOG_FILE_BYTES as FILE, ROOT } from '../engine.ts';
import { segmentNames } from '../store-files.ts';
import { checkSameEpochs } from './checks.ts';
import { Machine } from './machine.ts';
import { Pair } from './pair.ts';

const PIECE = FILE / 4;

class BucketPair extends Pair {
  readonly files: Uint8Array[] = [];
  /** The bucket has lost what lies below `expiredTo`, and fails from `failsFrom` on. */
  expiredTo = 0;
  failsFrom = Number.POSITIVE_INFINITY;
  reads = 0;

  readonly readOlder: ReadOlder = async (offset) => {
    await new Promise<void>((resolve) => this.time.at(this.time.now + 20, resolve));
    if (offset >= this.failsFrom) throw new GantryError('BUCKET', 'the bucket is unavailable');
    if (offset < this.expiredTo) return undefined;
    this.reads++;
    const at = offset % FILE;
    return this.files[Math.floor(offset / FILE)]!.subarray(at, at - (at % PIECE) + PIECE);
  };

  /** Copies a machine's files to the bucket, and removes all but the last from its disk. */
  async freeze({ fs, store }: Machine): Promise<void> {
    for (const name of segmentNames(fs, `${ROOT}/commitlog`)) {
      this.files[Number(name) / FILE] = readWhole(fs, `${ROOT}/commitlog/${name}`)!;
    }
    store!.config.fileReservedTime = 0;
    store!.retention.request();
    await this.time.until(() => store!.watermarks.wrote - store!.watermarks.minimum < FILE, 'old files expire');
  }

  async startFixedMaster(): Promise<DefaultHAService> {
    const running = await this.time.settle(this.master.start({ brokerRole: 'ASYNC_MASTER' }));
    const ha = new DefaultHAService({ ...running, readOlder: this.readOlder });
    await ha.listen(undefined, 0);
    return ha;
  }

  /** Unless `keepsEpochs`, the store does not know of the bucket, and so an election drops the older epochs. */
  async startElected(machine: Machine, keepsEpochs = true): Promise<AutoSwitchHAService> {
    const running = await this.time.settle(machine.start({ enableControllerMode: true, allAckInSyncStateSet: true }));
    const source: Partial<OlderMessages> = { logRange: { from: 0, to: 0 }, firstOffset: () => undefined };
    if (keepsEpochs) running.store.older.add(source as OlderMessages);
    const alterSyncStateSet = async (_: number, members: number[], epoch: number) => ({ members, epoch: epoch + 1 });
    const ha = new AutoSwitchHAService({ ...running, alterSyncStateSet, readOlder: this.readOlder });
    await ha.listen(undefined, 0);
    return ha;
  }

  async lead(ha: AutoSwitchHAService, epoch: number, id: number): Promise<void> {
    await this.time.settle(ha.changeToMaster(epoch, id, { members: [id], epoch: 10 * epoch }));
  }

  async follow(ha: AutoSwitchHAService, epoch: number, id: number, master: string): Promise<void> {
    await this.time.settle(ha.changeToSlave(epoch, id));
    ha.setMaster(master);
    await this.time.pass(300);
  }

  async expectWholeLog(): Promise<void> {
    await this.expectCopy();
    assert.equal(this.slave.store!.watermarks.minimum, 0);
    const count = this.master.store!.watermarks.minimum / FILE;
    for (const [i, name] of segmentNames(this.slave.fs, `${ROOT}/commitlog`).slice(0, count).entries()) {
      assert.equal(Buffer.compare(readWhole(this.slave.fs, `${ROOT}/commitlog/${name}`)!, this.files[i]!), 0, name);
    }
  }
}

async function withAbsentSlave(): Promise<[BucketPair, DefaultHAService]> {
  const pair = new BucketPair();
  const ha = await pair.startFixedMaster();
  await pair.send(2);
  await pair.start(pair.slave);
  pair.slave.end('kill');
  await pair.send(50);
  await pair.freeze(pair.master);
  return [pair, ha];
}

test('a slave catches up from the bucket with one read for each piece, and is not in sync before', async () => {
  const [pair, ha] = await withAbsentSlave();
  await pair.start(pair.slave);
  assert.deepEqual(
    ha.runtimeInfo().haConnectionInfo.map(({ inSync }) => inSync),
    [false],
  );
  await pair.expectWholeLog();
  assert.equal(ha.runtimeInfo().inSyncSlaveNums, 1);
  assert.equal(pair.reads, (3 * FILE) / PIECE);
});

test('a slave waits while the bucket is away, at its first byte or later, and sends go on', async () => {
  const [pair, ha] = await withAbsentSlave();
  pair.failsFrom = 0;
  await pair.start(pair.slave);
  for (const [failsFrom, end] of [
    [0, 2000],
    [FILE, FILE],
  ] as const) {
    pair.failsFrom = failsFrom;
    await pair.time.pass(3000);
    assert.equal(pair.slave.store!.watermarks.wrote, end);
    assert.match(ha.runtimeInfo().gantryProblem!, /must wait for the log from .* the bucket is unavailable/);
    assert.equal((await pair.send()).status, Status.PUT_OK);
  }
  assert.match(pair.master.warnings.join(), /the bucket is unavailable/);
  assert.doesNotMatch(pair.slave.warnings.join(), /empty its store/);
  pair.failsFrom = Number.POSITIVE_INFINITY;
  await pair.expectWholeLog();
});

test('a slave whose next bytes expire in the bucket too keeps its log, and says what to do', async () => {
  const [pair, ha] = await withAbsentSlave();
  await pair.start(pair.slave);
  pair.expiredTo = 3 * FILE;
  await pair.time.pass(3000);
  assert.match(pair.master.warnings.join(), /too far behind.*the bucket does not have all/);
  assert.match(pair.slave.warnings.join(), /the master has removed that part; stop this slave/);
  assert.ok(pair.slave.log().end > 2000);
  assert.equal(ha.runtimeInfo().inSyncSlaveNums, 0);
});

test('a slave that lends its log gives nothing from the bucket', async () => {
  const [pair, ha] = await withAbsentSlave();
  pair.master.store!.config.brokerRole = 'SLAVE';
  ha.lend();
  await pair.start(pair.slave);
  await pair.time.pass(1000);
  assert.equal(pair.reads, 0);
  assert.match(pair.master.warnings.join(), /too far behind/);
});

for (const keepsEpochs of [true, false]) {
  const epochs = keepsEpochs ? 'with' : 'without';
  test(`a former master is cut in the bucket's part of the log, and survives a failover, ${epochs} old epochs`, async () => {
    const pair = new BucketPair();
    const third = new Machine('third', pair.network);
    const old = await pair.startElected(pair.slave);
    const next = await pair.startElected(third, keepsEpochs);
    const last = await pair.startElected(pair.master, keepsEpochs);
    await pair.lead(old, 1, 1);
    await pair.follow(next, 1, 2, 'slave');
    await pair.send(2, pair.slave);
    // Nobody gets or confirms these messages.
    pair.network.cut('slave', 'third', 200);
    pair.network.cut('third', 'slave', 200);
    for (let i = 0; i < 20; i++) void pair.slave.send(Buffer.alloc(908, 'lost'));
    await pair.time.pass(50);
    await pair.follow(old, 1, 1, 'nowhere');
    await pair.lead(next, 2, 2);
    await pair.follow(last, 2, 3, 'third');
    await pair.send(50, third);
    await pair.lead(next, 3, 2);
    await pair.send(1, third);
    await pair.freeze(third);
    await pair.freeze(pair.master);
    await pair.lead(next, 4, 2);
    assert.equal(next.epochEntries[0]!.epoch, keepsEpochs ? 1 : 2);

    pair.failsFrom = 2 * FILE;
    await pair.follow(old, 4, 1, 'third');
    await pair.time.pass(2000);
    assert.match(pair.slave.warnings.join(), /diverged from the master third at 2000/);
    assert.equal(pair.slave.store!.watermarks.wrote, 2 * FILE);
    assert.deepEqual(next.syncStateSet!.members, [2, 3]);
    third.end('kill');
    await pair.lead(last, 5, 3);
    await pair.send();
    pair.failsFrom = Number.POSITIVE_INFINITY;
    await pair.follow(old, 5, 1, 'master');
    await pair.expectWholeLog();
    checkSameEpochs(pair.slave, pair.master);
    assert.deepEqual(last.syncStateSet!.members, [3, 1]);
  });
}
