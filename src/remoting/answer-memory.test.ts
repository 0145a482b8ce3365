import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, SlabPool } from '../common/index.ts';
import { AnswerBody, AnswerMemory } from './answer-memory.ts';

const MIB = 1024 * 1024;

function setUp() {
  const clock = new FakeClock(0, { manual: true });
  const memory = new AnswerMemory(clock, new CollectingLogger(), 16 * MIB, new SlabPool(0));
  const events: string[] = [];
  const wait = (name: string, bytes: number): void => {
    const resume = (): void => {
      events.push(`${name} ${memory.hasRoom(bytes) ? 'has room' : 'has none'}`);
      memory.add(bytes);
    };
    memory.wait({ resume, giveUp: () => events.push(`${name} gives up`) }, bytes);
  };
  return { clock, memory, events, wait };
}

test('long answers get room in the order in which they asked, and short ones pass them', () => {
  const { clock, memory, events, wait } = setUp();
  memory.add(12 * MIB);
  assert.equal(memory.hasRoom(4 * MIB), false);
  wait('first', 4 * MIB);
  wait('second', 4 * MIB);
  assert.deepEqual([memory.hasRoom(MIB), memory.hasRoom(1000)], [false, true]);
  memory.add(-4 * MIB);
  clock.runSoon();
  assert.deepEqual(events, ['first has room']);
  clock.advance(2000);
  assert.deepEqual([events.at(-1), memory.waiting], ['second gives up', 0]);
});

test('an answer that is longer than the limit gets room when little else is held', () => {
  assert.equal(setUp().memory.hasRoom(40 * MIB), true);
});

test('long answers are spread over turns, although there is memory for all', () => {
  const { clock, memory, events, wait } = setUp();
  assert.deepEqual([memory.hasRoom(3 * MIB), memory.hasRoom(3 * MIB), memory.hasRoom(MIB)], [true, true, false]);
  wait('third', 4 * MIB);
  clock.runSoon();
  assert.deepEqual(events, ['third has room']);
});

test('a shared body counts once, until its last user releases it', () => {
  const { memory } = setUp();
  const body = new AnswerBody(memory, memory.slabs.take(MIB), MIB);
  body.retain();
  body.release();
  assert.equal(memory.bytes, MIB);
  body.release();
  assert.equal(memory.bytes, 0);
});

test('only while others wait, a peer that takes nothing loses its connection, and a slow one keeps it', () => {
  const { clock, memory, events, wait } = setUp();
  const holder = (name: string) => ({ unsentBytes: 8 * MIB, outputMark: 0, evict: () => events.push(name) });
  const slow = holder('slow');
  memory.watch([holder('stalled'), slow]);
  memory.add(16 * MIB);
  clock.advance(60_000);
  assert.equal(events.length, 0);
  for (let second = 0; second < 8; second++) {
    wait('pull', MIB);
    slow.outputMark++;
    clock.advance(1000);
  }
  assert.deepEqual(
    events.filter((event) => !event.startsWith('pull')),
    ['stalled'],
  );
});
