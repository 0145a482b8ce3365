import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../../common/index.ts';
import { BEAT_MS, Word } from './shared.ts';
import { watchLoop } from './watchdog.ts';

function watched() {
  const clock = new FakeClock(0);
  const logger = new CollectingLogger();
  const words = new Int32Array(2);
  let lostMs = 0;
  const monotonic = clock.monotonic.bind(clock);
  const now = clock.now.bind(clock);
  Object.assign(clock, { monotonic: () => monotonic() + lostMs, now: () => now() + lostMs });
  watchLoop(words, clock, logger);
  const run = (ms: number): void => {
    for (let at = 0; at < ms; at += BEAT_MS) {
      words[Word.THREAD]!++;
      clock.advance(BEAT_MS);
    }
  };
  const stall = (ms: number, threadRuns: boolean): void => {
    lostMs += ms;
    if (threadRuns) words[Word.THREAD]! += ms / BEAT_MS;
    run(BEAT_MS);
  };
  return { logger, run, stall };
}

test('a blocked event loop is told from a pause of the whole process', () => {
  const { logger, run, stall } = watched();
  stall(750, true);
  run(1000);
  stall(3000, true);
  stall(5000, false);
  run(10_000);
  const [blocked, paused, ...over] = logger.texts();
  assert.match(blocked!, /^The event loop was blocked for 3 s from 1970-01-01T00:00:02.250Z, with .* of CPU time/);
  assert.match(paused!, /^The whole process was paused for 5 s from 1970-01-01T00:00:05.500Z/);
  assert.deepEqual(over, [
    'Resolved: 1 event loop stall from 1970-01-01T00:00:02.250Z to 1970-01-01T00:00:05.250Z. It lasted 3 s.',
    'Resolved: 1 process pause from 1970-01-01T00:00:05.500Z to 1970-01-01T00:00:10.500Z. It lasted 5 s.',
  ]);
});

test('stalls that go on for ten minutes cost a line a minute, and the longest is dated', () => {
  const { logger, run, stall } = watched();
  for (let n = 0; n < 200; n++) {
    stall(n === 100 ? 9000 : 1000, true);
    run(1750);
  }
  run(10_000);
  assert.equal(logger.texts('warn').length, 10);
  assert.match(
    logger.texts('info').join(),
    /^Resolved: 200 event loop stalls .* began at \S+00:05:00.250Z and lasted 9 s\.$/,
  );
});
