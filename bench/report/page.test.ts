import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pageTable } from './page.ts';
import type { RowRecord } from './record.ts';

test('the table shows medians with their ranges and ratios, leaves out what was not measured, and names failed rows', () => {
  const round = (rate: number, cpu: number) => ({ 'sends/s': rate, 'broker CPU µs/msg': cpu });
  const gantry = [round(1, 1), round(30_049, 25), round(90_000, 99)];
  const result = { name: '64x1', title: '', java: [round(10_000, 100)], gantry, others: { echo: [round(60_000, 10)] } };
  const rows = [
    { name: '64x1', results: [result] },
    { name: 'start', results: [], error: 'no JVM' },
  ] as unknown as RowRecord[];
  assert.deepEqual(pageTable({ machine: 'M', rows }).split('\n').slice(2), [
    '| `64x1` | 64 synchronous producers, 1 KiB | 10,000/s (10,000–10,000) | 30,000/s (1–90,000) | 3 | echo: 60,000/s (60,000–60,000) |',
    '',
    'Machine: M. These rows failed: `start`.',
  ]);
});
