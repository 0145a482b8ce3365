import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

test('the examples of docs/develop/library.md print what the page says', async (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-library-'));
  context.after(() => rmSync(dir, { recursive: true }));
  const examples = Array.from(readFileSync('docs/develop/library.md', 'utf8').matchAll(/```ts\n([\s\S]*?)```/g));
  const program = examples
    .map(([, code]) => code!)
    .join('')
    .replaceAll("'./my-store", `${JSON.stringify(dir)} + '`);
  const printed = Array.from(program.matchAll(/\/\/ → (.*\n)/g), ([, line]) => line);
  // Within the package's folder, its own name leads to the bundle.
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  assert.ok(printed.length > 3);
  assert.equal(stdout, printed.join(''));
});
