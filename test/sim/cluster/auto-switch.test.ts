import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AutoSwitchHAService } from '../../../src/cluster/replication/ha/index.ts';
import { type MessageStoreConfig, PutMessageStatus as Status } from '../../../src/store/index.ts';
import { flip } from '../../../src/store/recovery/repair/rot.test.support.ts';
import type { Machine } from './machine.ts';
import { i32, i64, Pair } from './pair.ts';

/** A pair whose controller agrees to everything, as long as it is heard. */
class ElectedPair extends Pair {
  isHeard = true;
  isUnclean = false;

  async open(machine: Machine, settings: Partial<MessageStoreConfig> = {}): Promise<AutoSwitchHAService> {
    const running = await this.time.settle(
      machine.start({ enableControllerMode: true, allAckInSyncStateSet: true, ...settings }),
    );
    const ha = new AutoSwitchHAService({
      ...running,
      electsUnclean: async () => this.isUnclean,
      alterSyncStateSet: (_masterEpoch, members, epoch) =>
        this.isHeard ? Promise.resolve({ members, epoch: epoch + 1 }) : Promise.reject(new Error('no answer')),
    });
    await ha.listen(undefined, 0);
    if (machine === this.master) await this.lead(ha, 1, 1);
    else await this.follow(ha, 1, 2, 'master');
    return ha;
  }

  lead(ha: AutoSwitchHAService, epoch: number, id: number): Promise<boolean> {
    return this.time.settle(ha.changeToMaster(epoch, id, { members: [id], epoch: 10 * epoch }));
  }

  async follow(ha: AutoSwitchHAService, epoch: number, id: number, master: string): Promise<void> {
    await this.time.settle(ha.changeToSlave(epoch, id));
    ha.setMaster(master);
    await this.time.pass(200);
  }
}

test('the handshake lists the epochs, and no frame has bytes of two of them', async () => {
  const pair = new ElectedPair();
  const ha = await pair.open(pair.master);
  await pair.send();
  await pair.lead(ha, 3, 1);
  await pair.send();
  assert.equal(await pair.lead(ha, 2, 1), false);
  const slave = pair.rawSlave();
  slave.say(i32(1), '00000001', i64(7), i32(2), i64(0));
  await pair.time.pass(50);
  const welcome = i32(1) + i32(24) + i64(2000) + i32(3) + i32(1) + i64(0) + i32(3) + i64(1000);
  const frame = (epoch: number, at: number) =>
    `${i32(2) + i32(1000) + i64(at) + i32(epoch) + i64(at) + i64(2000)}.{2000}`;
  assert.match(slave.got.toString('hex'), new RegExp(`^${welcome}${frame(1, 0)}${frame(3, 1000)}$`));
});

test('a former master fails its waiting senders, and is cut where the next epoch begins', async () => {
  const pair = new ElectedPair();
  const first = await pair.open(pair.master);
  const second = await pair.open(pair.slave);
  await pair.send(2);
  pair.isHeard = false;
  await pair.lead(second, 2, 2);
  const late = pair.master.send(Buffer.from('late'));
  await pair.time.pass(100);
  await pair.follow(first, 2, 1, 'slave');
  assert.equal((await late).status, Status.FLUSH_SLAVE_TIMEOUT);
  assert.match(pair.master.warnings.join(), /diverged from the master slave at 2000/);
  assert.equal((await pair.send(1, pair.slave)).queueOffset, 2);
  await pair.expectCopy();
  assert.deepEqual(first.epochEntries, [
    { epoch: 1, startOffset: 0, endOffset: 2000 },
    { epoch: 2, startOffset: 2000, endOffset: 3000 },
  ]);
});

test('a replica stops rather than cut confirmed messages, until the controller allows unclean elections', async () => {
  const pair = new ElectedPair();
  const first = await pair.open(pair.master);
  const second = await pair.open(pair.slave);
  await pair.send(2);
  await pair.follow(second, 1, 2, 'nowhere');
  await pair.send(3);
  await pair.lead(second, 2, 2);
  await pair.send(1, pair.slave);
  await pair.follow(first, 2, 1, 'slave');
  assert.match(pair.master.warnings.join(), /has stopped .* lacks the confirmed messages from offset 2000 to 5000/);
  assert.equal(pair.master.store!.maxOffsetInQueue('T', 0), 5);
  pair.isUnclean = true;
  await pair.expectCopy();
  assert.equal(pair.master.store!.replication.standing.stopped, undefined);
});

test('a slow slave leaves the sync state set, and joins again when it has caught up', async () => {
  const pair = new ElectedPair();
  const ha = await pair.open(pair.master, { minInSyncReplicas: 2, haMaxTimeSlaveNotCatchup: 1000 });
  assert.equal((await pair.send()).status, Status.IN_SYNC_REPLICAS_NOT_ENOUGH);
  await pair.open(pair.slave);
  pair.slave.life.freeze(4000);
  assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  assert.deepEqual(ha.syncStateSet!.members, [1]);
  await pair.expectCopy();
  assert.equal((await pair.send()).status, Status.PUT_OK);
});

test('a master below its minimum shows no message that its slave lacks, until that slave is back', async () => {
  const pair = new ElectedPair();
  const ha = await pair.open(pair.master, { minInSyncReplicas: 2, haMaxTimeSlaveNotCatchup: 1000 });
  await pair.open(pair.slave);
  await pair.send();
  pair.slave.life.freeze(4000);
  assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  assert.deepEqual([ha.syncStateSet!.members, pair.master.store!.maxOffsetInQueue('T', 0)], [[1], 1]);
  await pair.expectCopy();
  assert.equal(pair.master.store!.maxOffsetInQueue('T', 0), 2);
});

test('without allAckInSyncStateSet, consumers see what the replicas have that a send waits for', async () => {
  const pair = new ElectedPair();
  await pair.open(pair.master, { allAckInSyncStateSet: false, inSyncReplicas: 2, slaveTimeout: 500 });
  await pair.open(pair.slave);
  pair.slave.life.freeze(2000);
  assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  assert.equal(pair.master.store!.maxOffsetInQueue('T', 0), 0);
  await pair.expectCopy();
});

test('a slave that the controller may have taken in is waited for, until the controller says that it has not', async () => {
  const pair = new ElectedPair();
  const ha = await pair.open(pair.master);
  pair.isHeard = false;
  await pair.open(pair.slave);
  pair.slave.end('kill');
  await pair.time.pass(20_000);
  assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  ha.setSyncStateSet({ members: [1], epoch: 10 });
  assert.equal((await pair.send()).status, Status.PUT_OK);
});

test('a master that stays in a new epoch does not reuse the queue offsets of unconfirmed messages', async () => {
  const pair = new ElectedPair();
  const ha = await pair.open(pair.master);
  await pair.open(pair.slave);
  pair.slave.life.freeze(4000);
  await pair.send(5);
  assert.equal(pair.master.store!.maxOffsetInQueue('T', 0), 0);
  await pair.lead(ha, 2, 1);
  assert.equal((await pair.send()).queueOffset, 5);
  await pair.expectCopy();
});

for (const isOn of [false, true]) {
  test(`a new slave with asyncLearner and syncFromLastFile set to ${isOn}`, async () => {
    const pair = new ElectedPair();
    const ha = await pair.open(pair.master);
    await pair.send(40);
    await pair.open(pair.slave, { asyncLearner: isOn, syncFromLastFile: isOn });
    await pair.expectCopy();
    assert.equal(pair.slave.store!.minOffsetInQueue('T', 0), isOn ? 32 : 0);
    assert.deepEqual(ha.syncStateSet!.members, isOn ? [1] : [1, 2]);
  });
}

test('a slave that is given the address of an earlier master keeps its newer messages', async () => {
  const pair = new ElectedPair();
  await pair.open(pair.master);
  const slave = await pair.open(pair.slave);
  await pair.send();
  await pair.lead(slave, 2, 2);
  await pair.send(1, pair.slave);
  await pair.follow(slave, 3, 2, 'master');
  await pair.time.pass(20_000);
  assert.match(pair.slave.warnings.join(), /it is in epoch 1, and this log has messages of epoch 2/);
  assert.equal(pair.slave.log().records.length, 2);
});

test('a slave whose last confirmed record is corrupt copies it again', async () => {
  const pair = new ElectedPair();
  await pair.open(pair.master);
  const slave = await pair.open(pair.slave);
  await pair.send(3);
  await pair.time.pass(6000);
  await pair.time.settle(slave.close());
  await pair.time.settle(pair.slave.store!.close());
  pair.slave.end('kill');
  // No CRC covers the time at which a record was born.
  flip(pair.slave.fs, `/store/commitlog/${'0'.repeat(20)}`, 2000 + 47);
  await pair.open(pair.slave);
  await pair.expectCopy();
});
