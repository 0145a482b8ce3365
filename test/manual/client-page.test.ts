import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { clientPage } from './client-page.test.support.ts';

test('the code of docs/develop/client.md prints what the page says, and no warning', async () => {
  const { program, printed } = clientPage('.');
  const { code } = await transform(program, { loader: 'ts', target: 'node26' });
  // Within the package's folder, its own name leads to the bundle.
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code]);
  assert.ok(printed.split('\n').length > 8);
  assert.deepEqual({ stdout, stderr }, { stdout: printed, stderr: '' });
});

test('the code of docs/develop/service.md prints what the page says', async () => {
  const { program, printed } = clientPage('.', 'service');
  const { code } = await transform(program, { loader: 'ts', target: 'node26' });
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code]);
  assert.ok(printed.split('\n').length > 6);
  assert.equal(stdout, printed);
});
