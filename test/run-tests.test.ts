// The runner of `npm test` must notice every way in which a file can fail.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { runTests } from '../scripts/run-tests.ts';

// Under `node --test`, this would make the children report in a binary format.
delete process.env['NODE_TEST_CONTEXT'];

const FILES: ReadonlyArray<[what: string, code: string, exitCode: number]> = [
  ['passes', "test('a', () => import('../../src/common/random.js'));", 0],
  ['has a test that throws', "test('a', () => { throw new Error('no'); });", 1],
  ['has a test that never ends', "test('a', () => new Promise(() => {}));", 1],
  ['throws after its first test', "await test('a', () => {}); throw new Error('no');", 1],
  ['imports a name that does not exist', "import { no } from '../../src/common/random.js'; test('a', () => {});", 1],
  ['exits before its tests', "process.exit(0); test('a', () => {});", 1],
];

for (const [what, code, exitCode] of FILES) {
  test(`the run ends with ${exitCode} if a file ${what}`, async (t) => {
    const folder = mkdtempSync(join(import.meta.dirname, 'sample-'));
    t.after(() => rmSync(folder, { recursive: true }));
    t.mock.method(console, 'log', () => {});
    writeFileSync(join(folder, 'a.js'), `import { test } from 'node:test'; ${code}`);
    assert.equal(await runTests([join(folder, 'a.js')], false), exitCode);
  });
}
