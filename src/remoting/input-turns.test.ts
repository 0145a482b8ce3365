import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../common/index.ts';
import { InputTurns } from './input-turns.ts';

/** Returns the turns, and a function that runs one turn of their event loop. */
function open(monotonic = (): number => 0): [InputTurns, () => void] {
  const soon: Array<() => void> = [];
  const clock = Object.assign(new FakeClock(), {
    monotonic,
    soon: (work: () => void) => void soon.push(work),
  });
  return [new InputTurns(clock), () => soon.splice(0).map((work) => work())];
}

test('reads that come late in a turn go on in later turns, in their order and before newer ones', () => {
  const [turns, nextTurn] = open();
  const served: number[] = [];
  const read = (id: number, nowMs: number): void => {
    const reader = (): void => void (turns.admits(reader, 0) && served.push(id));
    if (turns.admits(reader, nowMs)) served.push(id);
    else turns.wait(reader);
  };
  for (let id = 0; id < 50; id++) read(id, id < 2 ? 0 : 26);
  assert.deepEqual(served, [0, 1]);
  nextTurn();
  read(50, 0);
  assert.equal(served.length, 18);
  for (let turn = 0; turn < 3; turn++) nextTurn();
  assert.deepEqual(served, [...Array(51).keys()]);
});

test('of many connections that close together, each turn cleans up after some', () => {
  const [turns, nextTurn] = open();
  let left = 0;
  for (let i = 0; i < 40; i++) turns.spread(() => left++);
  const counts = [left];
  for (let turn = 0; turn < 2; turn++) {
    nextTurn();
    counts.push(left);
  }
  assert.deepEqual(counts, [16, 32, 40]);
});

test('after reads have used up a turn, timers get a round of the event loop before the line is called', () => {
  let nowMs = 0;
  const [turns, nextTurn] = open(() => nowMs);
  let served = 0;
  const reader = (): void => void (turns.admits(reader) && served++);
  assert.ok(turns.admits(() => {}));
  nowMs = 26;
  assert.equal(turns.admits(reader), false);
  turns.wait(reader);
  nextTurn();
  assert.equal(served, 0);
  nextTurn();
  assert.equal(served, 1);
});
