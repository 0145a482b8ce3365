// Ordered pops: when a queue is free, which offset an acknowledgement commits, and the file with this state.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CHECKOUT } from '../../../common/checkout.test.support.ts';
import { CollectingLogger, FakeClock, type JsonObject, onlyLogging, parseJson, toJson } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { QUEUE, QueueRig } from '../by-queue/queue-rig.test.support.ts';
import { QueueLevelConsumerManager } from './queue-level-consumer-manager.ts';

const JAVA_FILE = `${CHECKOUT}/test/fixtures/broker-config/550-plain-clean/consumerOrderInfo.json`;

function world(fs?: MemoryFileSystem, startMs?: number) {
  const clock = new FakeClock(startMs);
  const disk = fs ?? new MemoryFileSystem({ clock, directories: ['/store/config'] });
  const freed: string[] = [];
  const topics = new Map([
    ['T', 4],
    ['FifoTopic', 8],
    ['T2', 2],
    ['%RETRY%GID_fifo+FifoTopic', 1],
  ]);
  const groups = new Set(['G', 'GID_fifo', 'G2']);
  const settings = { notifies: true };
  const rig = new QueueRig(clock);
  const orders = new QueueLevelConsumerManager(
    { fs: disk, clock, ...onlyLogging(new CollectingLogger()), folder: '/store/config' },
    {
      enableNotifyAfterPopOrderLockRelease: () => settings.notifies,
      offsets: rig.offsets,
      queuesOf: (topic) => topics.get(topic),
      hasGroup: (group) => groups.has(group),
    },
  );
  orders.whenFree(({ topic, group, queueId }) => freed.push(`${topic}/${group}/${queueId}`));
  rig.tracker = orders.byQueue;
  return { ...rig, disk, orders, freed, topics, groups, settings };
}

test('a queue is closed until all that was handed out is acknowledged or its time is over', () => {
  const { ack, clock, pop, blocked } = world();
  assert.equal(blocked(), false);
  const popTime = clock.now();
  assert.deepEqual(pop('a', [5, 6, 8]), [0, 0, 0]);
  assert.equal(blocked(), true);
  assert.equal(blocked('a'), false, 'the same attempt, whose answer was lost');
  assert.equal(ack(6, popTime), 5);
  assert.equal(ack(5, popTime), 8);
  assert.equal(ack(5, popTime), 8, 'twice');
  assert.match(`${ack(9, popTime)}`, /offset is illegal/);
  assert.equal(ack(8, popTime - 1), 8, 'the handle of an earlier pop');
  assert.equal(blocked(), true);
  assert.equal(ack(8, popTime), 9);
  assert.equal(blocked(), false);
  pop('b', [9], 1000);
  clock.advance(999);
  assert.equal(blocked(), true);
  clock.advance(1);
  assert.equal(blocked(), false);
});

test('an answer says how often each message was handed out, the same attempt counting once', () => {
  const { pop } = world();
  pop('a', [5, 6, 8]);
  assert.deepEqual(pop('b', [5, 6, 8, 9]), [1, 1, 1, 0]);
  assert.deepEqual(pop('b', [5, 6]), [1, 1]);
  assert.deepEqual(pop('c', [6, 8]), [2, 1]);
});

test("a master takes a slave's pop after a crash only if its own is not further", () => {
  const { ack, blocked, clock, orders, pop } = world();
  const copy = (): JsonObject => parseJson(toJson(Object.fromEntries(orders.entry('T@G')!))) as JsonObject;
  const popTime = clock.now();
  pop('a', [5]);
  const running = copy();
  ack(5, popTime);
  const finished = copy();
  orders.advanceEntry('T@G', running);
  assert.equal(blocked(), false, 'the acknowledgement stays');
  clock.advance(1);
  pop('b', [6]);
  const later = copy();
  orders.advanceEntry('T@G', finished);
  assert.equal(blocked(), true, 'the later pop stays');
  orders.adoptEntry('T@G', running);
  orders.advanceEntry('T@G', finished);
  assert.equal(blocked(), false, "the slave's acknowledgement is taken");
  orders.advanceEntry('T@G', later);
  assert.equal(blocked(), true, "the slave's later pop is taken");
});

test('32 messages are told apart', () => {
  const { ack, clock, pop, blocked } = world();
  const offsets = Array.from({ length: 32 }, (_, i) => 100 + i);
  pop(undefined, offsets);
  for (const offset of offsets.toReversed()) {
    assert.equal(blocked(), true);
    const next = ack(offset, clock.now());
    assert.equal(next, offset === 100 ? 132 : 100);
  }
  assert.equal(blocked(), false);
});

test('who waits is told when the queue is free, by time or by a changed time', () => {
  const { ack, change, clock, orders, freed, settings, pop } = world();
  orders.start();
  pop('a', [1, 2]);
  clock.advance(999);
  assert.deepEqual(freed, []);
  clock.advance(1);
  assert.deepEqual(freed.splice(0), ['T/G/1']);
  const popTime = clock.now();
  pop('b', [1, 2]);
  change(1, popTime, 5000);
  change(7, popTime, 9000);
  clock.advance(4000);
  assert.deepEqual(freed, [], 'one of the two is still under way');
  clock.advance(1000);
  assert.deepEqual(freed.splice(0), ['T/G/1']);
  const again = clock.now();
  pop('c', [1]);
  ack(1, again);
  clock.advance(10_000);
  assert.deepEqual(freed.splice(0), ['T/G/1'], 'once, by the last acknowledgement');
  const third = clock.now();
  pop('d', [2]);
  change(2, third, 0);
  clock.advance(1);
  assert.deepEqual(freed.splice(0), ['T/G/1']);
  settings.notifies = false;
  pop('e', [1]);
  clock.advance(10_000);
  assert.deepEqual(freed, []);
});

test('what was under way before a restart is still under way', () => {
  const before = world();
  before.pop('a', [3, 4], 5000);
  before.ack(3, before.clock.now());
  before.orders.persist();
  const { ack, clock, orders, freed, blocked } = world(before.disk, before.clock.now() + 1000);
  assert.equal(orders.load(), 'file');
  orders.start();
  assert.equal(blocked('b'), true);
  clock.advance(3999);
  assert.deepEqual([freed.length, blocked('b')], [0, true]);
  clock.advance(1);
  assert.deepEqual([freed, blocked('b')], [['T/G/1'], false]);
  assert.equal(ack(4, before.clock.now()), 5);
});

test('the file is as Java writes it', () => {
  const { orders, disk } = world(undefined, 1_800_000_000_000);
  const java = readFileSync(JAVA_FILE);
  const file = disk.open('/store/config/consumerOrderInfo.json', 'create');
  file.writeSync(java, 0, java.length, 0);
  file.close();
  assert.equal(orders.load(), 'file');
  assert.equal(orders.text(), java.toString());
  assert.equal(
    orders.byQueue.isBlocked({ topic: 'FifoTopic', group: 'GID_fifo', queueId: 0 }, 'att-9', 1),
    false,
    'its time is long over',
  );
});

test('what was popped of a topic or group that was deleted does not close their successors', () => {
  for (const remove of ['removeTopic', 'removeGroup'] as const) {
    const { orders, pop, blocked } = world();
    pop('a', [1], 60_000);
    orders[remove](remove === 'removeTopic' ? 'T' : 'G');
    assert.equal(blocked(), false);
  }
  const { orders, pop, blocked } = world();
  pop('a', [1], 60_000);
  orders.clearBlock(QUEUE);
  assert.equal(blocked(), false);
});

test('what nobody needs any more is forgotten', () => {
  for (const gone of ['topic', 'group', 'queue', 'day'] as const) {
    const { clock, orders, topics, groups, pop } = world();
    pop('a', [1], 60_000);
    orders.clean();
    assert.match(orders.text(), /"T@G"/);
    if (gone === 'topic') topics.delete('T');
    if (gone === 'group') groups.delete('G');
    if (gone === 'queue') topics.set('T', 1);
    if (gone === 'day') clock.advance(24 * 3600 * 1000 + 60_001);
    orders.clean();
    assert.equal(orders.text(), '{\n\t"orderInfoCount":0,\n\t"orderedConsumptionLevel":"QUEUE",\n\t"table":{}\n}');
  }
});
