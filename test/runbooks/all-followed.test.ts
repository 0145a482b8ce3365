// The other tests of this folder are slow. This one only checks that they leave out no runbook, and no command.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { filesBelow, read } from '../manual/pages.test.support.ts';
import { commandsOf, SECTIONS } from './page.ts';

/** Has the source of the steps that the tests take in each runbook. */
const steps = new Map<string, string>();
for (const path of filesBelow('test/runbooks')) {
  const [, ...parts] = read(path).split(/(?:follow|goTo)\(\s*'([A-Z][a-z ]+)'/);
  for (let at = 0; at < parts.length; at += 2) steps.set(parts[at]!, (steps.get(parts[at]!) ?? '') + parts[at + 1]);
}

test('a test follows each runbook', () => {
  assert.deepEqual([...steps.keys()].sort(), [...SECTIONS.keys()].sort());
});

test('the tests of a runbook run each command that it prints', () => {
  const missing = [...SECTIONS.keys()].flatMap((title) =>
    commandsOf(title).flatMap((command) => (steps.get(title)?.includes(`'${command}'`) ? [] : `${title}: ${command}`)),
  );
  assert.deepEqual(missing, []);
});
