import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pageTable } from './page.ts';
import type { RowRecord } from './record.ts';

test('the table shows medians with their ratios, leaves out what was not measured, and names failed rows', () => {
  const round = (rate: number, cpu: number) => ({ 'sends/s': rate, 'broker CPU µs/msg': cpu });
  const gantry = [round(1, 1), round(30_049, 25), round(90_000, 99)];
  const result = { name: '64x1', title: '', java: [round(10_000, 100)], gantry, others: { echo: [round(60_000, 10)] } };
  const rows = [
    { name: '64x1', results: [result] },
    { name: 'kafka', results: [], error: 'no JVM' },
  ] as unknown as RowRecord[];
  assert.deepEqual(pageTable({ machine: 'M', rows }).split('\n').slice(3), [
    '| `64x1` | 64 × 1, 1 KiB | 10,000/s, 100 µs | 30,000/s, 25 µs | 3, 0.25 | echo: 60,000/s, 10 µs | 0.5, 2.5 |',
    '',
    'Machine: M. These rows failed: `kafka`.',
  ]);
});
