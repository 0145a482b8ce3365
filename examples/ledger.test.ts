import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

test('the ledger overdraws no account, and goes on from its directory', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'gantry-ledger-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const run = () => execFileSync(process.execPath, ['dist/examples/ledger.js', directory], { encoding: 'utf8' });
  assert.equal(run(), '6 of 20 transfers were covered\ncash: 10\nsavings: 90\n');
  assert.equal(run(), '7 of 20 transfers were covered\ncash: 5\nsavings: 195\n');
});
