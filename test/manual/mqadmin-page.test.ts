// The manual's list of mqadmin's sub-commands is generated; this says when that was forgotten.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { PAGE, renderPage } from '../interop/mqadmin/page.ts';

test('the page of mqadmin is current (node dist/test/interop/mqadmin/page.js regenerates it)', () => {
  assert.equal(readFileSync(PAGE, 'utf8'), renderPage());
});
