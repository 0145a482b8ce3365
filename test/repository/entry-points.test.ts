// What the package promises: `entry-points.txt` lists every name of every entry point, types included. A change to
// src/entry fails here until the list is changed too, so each change of the promise shows in a review. A released name
// is never removed.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

const listed = readFileSync('test/repository/entry-points.txt', 'utf8').trim().split(/\r?\n/);
const entries = readdirSync('src/entry').map((file) => file.replace(/\.ts$/, ''));
const specifierOf = (entry: string): string => (entry === 'index' ? 'gantry' : `gantry/${entry}`);

/** The exports of a file in src/entry, each as `NAME` or as `type NAME`. */
function exportsOf(entry: string): string[] {
  const text = readFileSync(`src/entry/${entry}.ts`, 'utf8').replaceAll(/\/\/.*|\/\*[\s\S]*?\*\//g, '');
  return text
    .split(/^export /m)
    .slice(1)
    .flatMap((statement) => {
      const all = /^\* from '\.\/(\w+)\.ts'/.exec(statement);
      if (all !== null) return exportsOf(all[1]!);
      const declared = /^(?:async )?function (\w+)/.exec(statement);
      if (declared !== null) return [declared[1]!];
      const [, allTypes, names] = /^(type )?\{([^}]*)\}/.exec(statement) ?? assert.fail(`list by name: ${statement}`);
      return [...names!.matchAll(/(type )?(?:\w+ as )?(\w+)/g)].map(
        ([, type, name]) => (allTypes ?? type ?? '') + name,
      );
    });
}

test('the entry points export what the list says', () => {
  const found = entries.flatMap((entry) => exportsOf(entry).map((name) => `${specifierOf(entry)} ${name}`));
  assert.deepEqual(found.sort(), listed);
});

test('the bundle that ships has each listed value, under the names in package.json', async () => {
  for (const specifier of entries.map(specifierOf)) {
    const values = listed
      .map((line) => line.split(' '))
      .filter((words) => words[0] === specifier && words.length === 2);
    const bundled: Record<string, unknown> = await import(specifier);
    const defined = Object.keys(bundled).filter((name) => bundled[name] !== undefined);
    assert.deepEqual(defined.sort(), values.map(([, name]) => name).sort(), specifier);
  }
});
