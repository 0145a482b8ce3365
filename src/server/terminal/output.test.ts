import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesText, countText, durationText, FakeClock } from '../../common/index.ts';
import { Progress, safeText, table } from './index.ts';

test('a table is aligned with wide, long and hostile text in it', () => {
  const rows = [
    ['订单', 1200],
    ['a\nb', undefined],
    ['abcdefgh', 7],
  ] as const;
  const text = table(rows, [
    { title: 'A', text: ([name]) => name, maxWidth: 5 },
    { title: 'N', text: ([, n]) => countText(n), right: true },
  ]);
  assert.deepEqual(text.split('\n'), ['A          N', '订单   1,200', 'a\\nb       -', 'abcd…      7']);
});

test('safe JSON has no control characters and means the same', () => {
  const text = '\x1b\x7f\x9b\u202e\u2028';
  assert.match(safeText(JSON.stringify(text)), /^[ -~]+$/);
  assert.equal(JSON.parse(safeText(JSON.stringify(text))), text);
});

test('durations have at most two units', () => {
  assert.equal(
    [0.254, 1500, 200_000, 3_600_000, 187_200_000].map(durationText).join(),
    '0.25 ms,1.5 s,3 min 20 s,1 h,2 d 4 h',
  );
});

test('progress shows only for long work', () => {
  const clock = new FakeClock();
  const lines = [] as string[];
  const progress = new Progress('work', bytesText, { write: (text) => lines.push(text) }, clock);
  progress.update(1, 4096);
  clock.advance(5000);
  progress.update(1024, 4096);
  assert.deepEqual(lines, ['work: 25%, 1.0 KiB of 4.0 KiB, 15 s left\n']);
});
