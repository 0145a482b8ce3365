import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, HOUR_MS, MINUTE_MS } from '../../../common/index.ts';
import type { RecoveredTimer } from '../../../store/index.ts';
import { TimerProgress } from './timer-progress.ts';

test('a message that was moved before the start makes the timer late only if it cannot be read now', () => {
  const clock = new FakeClock();
  const fromMs = clock.now() - 2 * HOUR_MS;
  const toMs = clock.now() + 5 * MINUTE_MS;
  const slots = { clock, precisionMs: 1, tick: (timeMs: number) => timeMs, next: () => -1 };
  const recovered = { queueOffset: 0, readMs: clock.now(), moves: new Map([[toMs, fromMs]]), checkpoint: {} };
  const progress = new TimerProgress(slots, recovered as RecoveredTimer, 0);
  assert.deepEqual([progress.doneMs('appended'), progress.lateSinceMs()], [fromMs, clock.now()]);

  progress.slotMs = progress.readMs = toMs;
  progress.noteMove(toMs + MINUTE_MS, 'unreadable');
  assert.equal(progress.lateSinceMs(), fromMs);
});
