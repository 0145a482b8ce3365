import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readWhole } from '../../../src/io/index.ts';
import { PutMessageStatus as Status } from '../../../src/store/index.ts';
import { LOG_FILE_BYTES as FILE } from '../engine.ts';
import { backupOf, restore } from './backup.ts';
import type { Machine } from './machine.ts';
import { i32, i64, Pair } from './pair.ts';

function logBytes({ fs }: Machine, from: number, to: number): Buffer {
  const names = fs.list('/store/commitlog').sort();
  return Buffer.concat(names.map((name) => readWhole(fs, `/store/commitlog/${name}`)!)).subarray(from, to);
}

async function expire(pair: Pair): Promise<void> {
  const store = pair.master.store!;
  store.config.fileReservedTime = 0;
  store.retention.request();
  await pair.time.until(() => store.watermarks.wrote - store.watermarks.minimum < FILE, 'old files expire');
}

describe('a master', () => {
  it('sends frames of haTransferBatchSize, then heartbeats, and drops a silent slave', async () => {
    const pair = new Pair();
    await pair.start(pair.master, { haTransferBatchSize: 600 });
    await pair.send(2);
    const slave = pair.rawSlave();
    // A Java slave may have a part of a record.
    slave.say(i64(700));
    await pair.time.pass(6000);
    const frame = (from: number, to: number) =>
      i64(from) + i32(to - from) + logBytes(pair.master, from, to).toString('hex');
    assert.equal(
      slave.got.toString('hex'),
      frame(700, 1300) + frame(1300, 1900) + frame(1900, 2000) + frame(2000, 2000),
    );
    assert.equal(slave.isClosed, false);
    await pair.time.until(() => slave.isClosed, 'the slave is dropped', 14_200);
  });

  it('reports how far a slave is behind', async () => {
    const pair = new Pair();
    const ha = await pair.start(pair.master);
    await pair.send(2);
    pair.rawSlave().say(i64(700));
    await pair.time.pass(100);
    assert.equal(ha.runtimeInfo().haConnectionInfo[0]!.diff, 1300);
  });

  it('tells a sender whether the slave is missing, has the message, or is late', async () => {
    const pair = new Pair();
    await pair.start(pair.master, { inSyncReplicas: 2 });
    assert.equal((await pair.send()).status, Status.SLAVE_NOT_AVAILABLE);
    await pair.start(pair.slave);
    assert.equal((await pair.send()).status, Status.PUT_OK);
    assert.equal(pair.slave.log().records.length, 2);
    assert.equal((await pair.send(1, pair.slave)).status, Status.SERVICE_NOT_AVAILABLE);
    pair.slave.life.freeze(4000);
    assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
    await pair.expectCopy();
  });

  it('does not take the place that a slave asks for as an acknowledgement', async () => {
    const pair = new Pair();
    await pair.start(pair.master, { inSyncReplicas: 2 });
    pair.rawSlave().say(i64(0));
    await pair.time.pass(50);
    pair.time.at(pair.time.now + 50, () => pair.rawSlave().say(i64(1000)));
    assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  });

  for (const [enableAutoInSyncReplicas, status] of [
    [false, Status.IN_SYNC_REPLICAS_NOT_ENOUGH],
    [true, Status.PUT_OK],
  ] as const) {
    it(`does not count a slave beyond haMaxGapNotInSync (enableAutoInSyncReplicas=${enableAutoInSyncReplicas})`, async () => {
      const pair = new Pair();
      const ha = await pair.start(
        pair.master,
        { inSyncReplicas: 2, haMaxGapNotInSync: 1500, enableAutoInSyncReplicas },
        true,
      );
      await pair.start(pair.slave);
      pair.slave.life.freeze(10_000);
      assert.equal((await pair.send(2)).status, Status.FLUSH_SLAVE_TIMEOUT);
      assert.equal(ha.runtimeInfo().inSyncSlaveNums, 0);
      assert.equal((await pair.send()).status, status);
    });
  }

  it('keeps to maxHaTransferByteInSecond', async () => {
    const pair = new Pair();
    const ha = await pair.start(pair.master, { haFlowControlEnable: true, maxHaTransferByteInSecond: 2500 });
    await pair.start(pair.slave);
    await pair.send(10);
    await pair.time.pass(1300);
    assert.equal(pair.slave.store!.watermarks.wrote, 5000);
    assert.equal(ha.runtimeInfo().haConnectionInfo[0]!.transferredByteInSecond, 2500);
    await pair.expectCopy();
  });

  it('refuses a slave whose position is not in its log, says why, and shows no negative lag', async () => {
    const pair = new Pair();
    const ha = await pair.start(pair.master, { inSyncReplicas: 2 });
    await pair.send(50);
    await expire(pair);
    const cases = [
      [4096, /too far behind.*4096.*begins at 49152/],
      [100_000, /diverged.*100000/],
      [-5, /offset is -5/],
    ] as const;
    for (const [offset, reason] of cases) {
      const slave = pair.rawSlave();
      slave.say(i64(offset));
      await pair.time.until(() => slave.isClosed, 'the slave is refused', 100);
      assert.match(ha.runtimeInfo().gantryProblem!, reason);
      assert.deepEqual(ha.runtimeInfo().haConnectionInfo, []);
      assert.equal((await pair.send()).status, Status.SLAVE_NOT_AVAILABLE);
    }
  });
});

describe('a slave', () => {
  for (const gantrySegments of ['buffered', 'mapped'] as const) {
    it(`of an old master begins with its last file, and flushes (${gantrySegments})`, async () => {
      const pair = new Pair();
      await pair.start(pair.master);
      await pair.send(50);
      await pair.start(pair.slave, { gantrySegments });
      await pair.send(20);
      await pair.expectCopy();
      pair.slave.end('powerCut');
      const { store } = await pair.time.settle(pair.slave.start({}));
      assert.equal(store.watermarks.minimum, 3 * FILE);
      assert.deepEqual([store.minOffsetInQueue('T', 0), store.maxOffsetInQueue('T', 0)], [48, 70]);
    });
  }

  it('keeps its checkpoint up to date, so that a start after a kill scans few files', async () => {
    const pair = new Pair();
    await pair.start(pair.master);
    await pair.start(pair.slave);
    const { storeTimestamp } = await pair.send(30 * 16);
    await pair.expectCopy();
    assert.equal(Number(Buffer.from(readWhole(pair.slave.fs, '/store/checkpoint')!).readBigInt64BE(0)), storeTimestamp);
    pair.slave.end('kill');
    await pair.start(pair.slave);
    assert.ok(pair.slave.store!.recovery.scannedFrom >= 27 * FILE);
  });

  it('warns of a master that is away only when that has lasted', async () => {
    const pair = new Pair();
    await pair.start(pair.slave);
    await pair.time.pass(4000);
    assert.equal(pair.slave.warnings.length, 0);
    await pair.time.pass(3000);
    assert.match(pair.slave.warnings.join(), /cannot follow the master/);
  });

  it('shows whole records only and warns of nothing, wherever a frame ends', async () => {
    const pair = new Pair();
    await pair.start(pair.master);
    await pair.send(3, pair.master, 120);
    const masters = await pair.rawMaster();
    await pair.start(pair.slave);
    for (const [at, byte] of logBytes(pair.master, 0, 360).entries()) {
      masters[0]!.say(i64(at), i32(1), i32(byte).slice(6));
      await pair.time.pass(5);
      assert.equal(pair.slave.store!.maxOffsetInQueue('T', 0), Math.floor((at + 1) / 120));
    }
    assert.equal(masters[0]!.got.toString('hex'), [0, 120, 240, 360].map(i64).join(''));
    assert.deepEqual(pair.slave.warnings, []);
  });

  const divergences = [
    ['at the same length', 5, 3, 3, 5000],
    ['and is longer', 5, 40, 1, 5000],
    ['several files back', 5, 40, 60, 5000],
    ['at the start of a file', 16, 3, 3, FILE],
    ['from the first byte on', 0, 3, 5, 0],
  ] as const;
  for (const [how, common, own, others, at] of divergences) {
    it(`whose log differs ${how} stops; with unclean elections it keeps its bytes aside, and follows`, async () => {
      const pair = new Pair();
      await pair.start(pair.master);
      await pair.start(pair.slave);
      if (common > 0) await pair.send(common);
      await pair.expectCopy();
      pair.slave.end('kill');
      await pair.start(pair.slave, { brokerRole: 'ASYNC_MASTER' });
      await pair.send(own, pair.slave);
      await pair.send(others);
      const lost = logBytes(pair.slave, at, pair.slave.store!.watermarks.wrote);
      pair.slave.end('kill');
      await pair.start(pair.slave);
      const { config, replication, watermarks } = pair.slave.store!;
      await pair.time.pass(3000);
      assert.match(replication.standing.stopped!, new RegExp(`lacks the messages from offset ${at} to`));
      assert.equal(pair.slave.log().end, watermarks.wrote);
      config.gantryUncleanElections = true;
      await pair.expectCopy();
      assert.equal(replication.standing.stopped, undefined);
      pair.slave.end('powerCut');
      const said = /diverged from the master master at (\d+).*kept in (\S+)/.exec(pair.slave.warnings.join('\n'))!;
      assert.equal(Number(said[1]), at);
      assert.ok(lost.equals(readWhole(pair.slave.fs, said[2]!)!));
    });
  }

  for (const how of ['empty', 'restored'] as const) {
    it(`keeps its log if the master's store is ${how}, also after a crash of that master`, async () => {
      const pair = new Pair();
      await pair.start(pair.master);
      await pair.start(pair.slave);
      await pair.send(2);
      const backup = how === 'empty' ? new Map() : backupOf(pair.master.fs);
      await pair.send(3);
      await pair.expectCopy();
      pair.master.end('kill');
      restore(pair.master.fs, backup, 'copy');
      for (const sends of [0, 4, 4]) {
        await pair.start(pair.master);
        if (sends > 0) await pair.send(sends);
        await pair.time.pass(3000);
        pair.master.end('kill');
      }
      assert.equal(pair.slave.store!.maxOffsetInQueue('T', 0), 5);
      assert.match(pair.slave.warnings.join(), /has stopped replicating.*make this broker the master/);
    });
  }

  it('cuts what it alone has after it was the master, once its former slave has been promoted', async () => {
    const pair = new Pair();
    await pair.start(pair.slave, { brokerRole: 'ASYNC_MASTER' });
    await pair.send(2, pair.slave);
    (await pair.start(pair.master, { brokerRole: 'SLAVE' })).setMaster('slave');
    await pair.time.pass(3000);
    pair.master.end('kill');
    await pair.send(3, pair.slave);
    pair.slave.end('kill');
    await pair.start(pair.master);
    await pair.send();
    await pair.start(pair.slave);
    await pair.expectCopy();
  });

  it('whose only file differs forgets where its queues began', async () => {
    const pair = new Pair();
    await pair.start(pair.master);
    await pair.send(20);
    await pair.start(pair.slave);
    pair.slave.end('kill');
    await pair.time.settle(pair.master.store!.truncateTo(0));
    await pair.send(6, pair.master, 4000);
    await pair.start(pair.slave, { gantryUncleanElections: true });
    await pair.expectCopy();
    assert.equal(pair.slave.store!.minOffsetInQueue('T', 0), 4);
  });

  it('cuts nothing, even with unclean elections, until an empty master writes, nor if the bytes cannot be kept', async () => {
    const pair = new Pair();
    await pair.start(pair.slave, { brokerRole: 'ASYNC_MASTER' });
    await pair.send(3, pair.slave);
    pair.slave.end('kill');
    await pair.start(pair.master);
    const ha = await pair.start(pair.slave, { gantryUncleanElections: true });
    await pair.time.pass(30_000);
    assert.match(ha.runtimeInfo().gantryProblem!, /ends at 3000.*nothing behind 0/);
    const full = pair.slave.fs.fail({ operation: 'write', path: 'gantry/cut', code: 'DISK_FULL', times: Infinity });
    await pair.send();
    await pair.time.until(() => full.hits > 1, 'the slave tries again');
    assert.equal(pair.slave.log().end, 3000);
    full.clear();
    await pair.expectCopy();
  });

  it('that was away for too long keeps its log, and says what to do', async () => {
    const pair = new Pair();
    await pair.start(pair.master);
    await pair.send(2);
    await pair.start(pair.slave);
    pair.slave.end('kill');
    await pair.send(50);
    await expire(pair);
    const ha = await pair.start(pair.slave);
    assert.match(ha.runtimeInfo().gantryProblem!, /ends at 2000, and the master has removed that part; stop/);
    assert.equal(pair.slave.log().end, 2000);
  });

  it('names what is wrong with a master, and connects again', async () => {
    const pair = new Pair();
    const masters = await pair.rawMaster();
    const ha = await pair.start(pair.slave);
    const cases = [
      ['', /silent for haHousekeepingInterval/],
      [i64(0) + i32(-1), /frame size is -1/],
      [i64(77) + i32(0), /same mappedFileSizeCommitLog/],
      [i64(0) + i32(0) + i64(9) + i32(0), /begins at 9, and the last one ended at 0/],
      [i64(0) + i32(200) + i32(100).repeat(50), /bytes at 0: .*magic/],
    ] as const;
    for (const [i, [hex, reason]] of cases.entries()) {
      masters[i]!.say(hex);
      await pair.time.until(() => masters.length > i + 1, 'the slave connects again', 20_200);
      assert.match(ha.runtimeInfo().gantryProblem!, reason);
    }
    assert.equal(pair.slave.log().end, 0);
  });
});

for (const fate of ['returns', 'dies', 'stalls'] as const) {
  it(`a SYNC_MASTER shows only what its slave has, until that slave ${fate}`, async () => {
    const pair = new Pair();
    await pair.start(pair.master, { inSyncReplicas: 2, slaveTimeout: 500, haMaxTimeSlaveNotCatchup: 4000 });
    await pair.start(pair.slave);
    const shown = () => pair.master.store!.maxOffsetInQueue('T', 0);
    await pair.send();
    pair.slave.life.freeze(fate === 'returns' ? 2000 : 60_000);
    assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
    assert.equal(shown(), 1);
    if (fate === 'dies') pair.slave.end('kill');
    await pair.time.pass(fate === 'stalls' ? 4000 : 2000);
    assert.equal(shown(), 2);
  });
}
