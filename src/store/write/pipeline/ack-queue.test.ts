import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../common/index.ts';
import { PutMessageStatus, putStatusName } from '../put/index.ts';
import { AckQueue } from './ack-queue.ts';

/** A queue that notes each answer as `name: STATUS`. */
function queue(): {
  clock: FakeClock;
  acks: AckQueue;
  told: string[];
  park: (name: string, offset: number, flush?: boolean, replicas?: number) => void;
} {
  const clock = new FakeClock();
  const acks = new AckQueue(clock, { syncFlushTimeout: 2500, slaveTimeout: 3000 });
  const told: string[] = [];
  const park = (name: string, offset: number, flush = false, replicas = 0): void =>
    acks.park(offset, flush, { settle: (status) => told.push(`${name}: ${putStatusName(status)}`) }, replicas);
  return { clock, acks, told, park };
}

test('a step of the watermark releases what it covers and nothing else', () => {
  const { acks, told, park } = queue();
  park('a', 100);
  park('b', 200);
  park('c', 150, true);
  acks.progress(100, 0);
  assert.deepEqual(told, ['a: PUT_OK']);
  acks.progress(200, 149);
  assert.deepEqual(told, ['a: PUT_OK', 'b: PUT_OK']);
  acks.progress(200, 150);
  assert.deepEqual(told.at(-1), 'c: PUT_OK');
  park('late', 120);
  assert.deepEqual(told.at(-1), 'late: PUT_OK', 'what is covered already is settled at once');
  assert.equal(acks.size, 0);
});

test('offsets that were parked out of order are abandoned by their own place', () => {
  const { acks, told, park } = queue();
  park('late', 300);
  park('early', 100);
  park('middle', 200);
  acks.abandon(150, 'no space');
  assert.deepEqual(told, ['middle: SERVICE_NOT_AVAILABLE', 'late: SERVICE_NOT_AVAILABLE']);
  acks.progress(1000, 1000);
  assert.deepEqual(told.at(-1), 'early: PUT_OK');
});

test('a wait for a sync ends at its deadline, as stored and not known to be durable', () => {
  const { clock, acks, told, park } = queue();
  park('first', 100, true);
  clock.advance(1000);
  park('second', 200, true);
  clock.advance(1500);
  acks.expire();
  assert.deepEqual(told, ['first: FLUSH_DISK_TIMEOUT']);
  acks.storeFailed(300, 'no more');
  assert.deepEqual(told.at(-1), 'second: UNKNOWN_ERROR');
  assert.equal(PutMessageStatus.FLUSH_DISK_TIMEOUT, 1);
});

test('an answer waits for its sync and for as many replicas as were asked for, in any order', () => {
  const { acks, told, park } = queue();
  acks.replicated([0, 0]);
  park('one', 100, true, 1);
  park('two', 100, true, 2);
  park('none', 100, true);
  acks.replicated([40, 100]);
  assert.deepEqual(told, []);
  acks.progress(100, 100);
  assert.deepEqual(told, ['one: PUT_OK', 'none: PUT_OK']);
  acks.replicated([100, 99]);
  assert.equal(told.length, 2);
  acks.replicated([101, 100]);
  assert.deepEqual(told.at(-1), 'two: PUT_OK');
  park('covered', 100, true, 2);
  assert.deepEqual(told.at(-1), 'covered: PUT_OK');
  assert.equal(acks.size, 0);
});

test('each wait ends by its own deadline with its own status, and that of the disk counts', () => {
  const { clock, acks, told, park } = queue();
  acks.replicated([0]);
  acks.progress(100, 100);
  park('only the replica is late', 100, true, 1);
  park('both are late', 200, true, 1);
  park('there are not enough', 100, true, 2);
  assert.deepEqual(told, ['there are not enough: SLAVE_NOT_AVAILABLE']);
  clock.advance(2500);
  acks.expire();
  assert.equal(told.length, 1);
  clock.advance(600);
  assert.deepEqual(told.slice(1), [
    'only the replica is late: FLUSH_SLAVE_TIMEOUT',
    'both are late: FLUSH_DISK_TIMEOUT',
  ]);
  acks.replicated([300]);
  park('the disk alone', 250, true, 1);
  clock.advance(2500);
  acks.expire();
  assert.equal(told.at(-1), 'the disk alone: FLUSH_DISK_TIMEOUT');
});

test('a message that is not stored here is refused at once, wherever else it waits', () => {
  const { clock, acks, told, park } = queue();
  acks.replicated([0]);
  park('lost', 100, true, 1);
  acks.abandon(50, 'no space');
  assert.deepEqual(told, ['lost: SERVICE_NOT_AVAILABLE']);
  clock.advance(10_000);
  acks.replicated([100]);
  assert.equal(told.length, 1);
  assert.equal(acks.size, 0);
});

test('a failed write is not answered with SLAVE_NOT_AVAILABLE, which means that the message is stored', () => {
  const { acks, told, park } = queue();
  park('lost', 100, true, 1);
  acks.abandon(50, 'no space');
  assert.deepEqual(told, ['lost: SERVICE_NOT_AVAILABLE']);
});

test('after a cut of the log, what replicas have behind it acknowledges nothing new', () => {
  const { acks, told, park } = queue();
  acks.progress(300, 300);
  acks.replicated([300]);
  acks.progress(100, 100);
  park('new', 200, false, 1);
  acks.progress(200, 200);
  assert.deepEqual(told, []);
  acks.replicated([200]);
  assert.deepEqual(told, ['new: PUT_OK']);
});
