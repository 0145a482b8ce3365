import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OpenPop } from './job-table.ts';

test('each message of a check point has all of its fields', () => {
  const pop = new OpenPop(0);
  for (const [i, name] of Object.keys(pop).entries()) Reflect.set(pop, name, 100 + i);
  assert.deepEqual({ ...pop.at(7) }, { ...pop, offset: 7 });
});
