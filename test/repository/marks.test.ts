// Each mark of a rare branch has a test that fails unless it gets there.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reaching } from '../../src/common/marks.test.support.ts';
import { mark } from '../../src/common/marks.ts';

const LITERAL = /'[^'\n]+'|"[^"\n]+"/g;

/** Returns the string literals in the first argument of all calls of a function. */
function namesIn(folder: string, files: RegExp, callee: string): string[] {
  const call = new RegExp(String.raw`(?<![\w.#])${callee}\(\s*(\[[^\]]*\]|${LITERAL.source})`, 'g');
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => files.test(name))
    .flatMap((name) => readFileSync(join(folder, name), 'utf8').match(call) ?? [])
    .flatMap((text) => text.match(LITERAL) ?? []);
}

test('each mark stands in one place, and a test must reach it', () => {
  const marks = namesIn('src', /(?<!\.test|\.support)\.ts$/, 'mark');
  const reached = ['src', 'test'].flatMap((folder) => namesIn(folder, /\.test\.ts$/, 'reaching'));
  assert.deepEqual(marks, [...new Set(marks)]);
  assert.deepEqual(
    marks.filter((name) => !reached.includes(name)),
    [],
  );
});

test('only the marks that the work itself passes count', async () => {
  await reaching('first', () => mark('first'));
  await assert.rejects(
    reaching(['first', 'second'], () => mark('second')),
    /not reached: first$/,
  );
});
