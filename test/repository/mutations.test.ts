import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { mutantsOf, withSwitches } from '../../scripts/mutations/mutants.ts';
import { Trials } from '../../scripts/mutations/trials.ts';

const SOURCE = `export const use = (a) => [a + 1, a < 10];
export const unused = (a) => { assert(a > 0); return true; };`;

test('a mutant is noticed only by a test that fails with it alone, and passes without it', async (t) => {
  const folder = mkdtempSync(join(import.meta.dirname, 'sample-'));
  const mutants = mutantsOf(join(folder, 'use.js'), SOURCE);
  const noticed: string[] = [];
  const trials = new Trials(
    withSwitches(mutants, () => SOURCE),
    mutants.keys(),
    (i) => noticed.push(mutants[i]!.original),
  );
  t.after(() => {
    trials.close();
    rmSync(folder, { recursive: true });
  });
  const expecting = (result: string): Promise<boolean> => {
    const imports = "import { test } from 'node:test'; import { use } from './use.js';";
    writeFileSync(join(folder, 'a.js'), `${imports} test('a', () => { if (use(1).join() !== '${result}') throw 0; });`);
    return trials.runFile(join(folder, 'a.js'), 60_000);
  };
  assert.deepEqual([await expecting('wrong'), noticed], [false, []]);
  assert.deepEqual([await expecting('2,true'), noticed], [true, ['a + 1']]);
  assert.deepEqual(
    [...trials.survivors].map((i) => [mutants[i]!.original, trials.reached.has(i)]),
    [
      ['a < 10', true],
      ['true', false],
    ],
  );
});
