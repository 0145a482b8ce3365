import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { inConstantScope } from '../../scripts/constant-scope.ts';

test('a rewritten module imports and exports the same values', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-scope-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const modules = {
    'a.mjs': 'var one = 1;\nvar two = 2;\nexport {\n  one,\n  two as second\n};\n',
    'b.mjs': [
      'import {\n  one,\n  second as two\n} from "./a.mjs";',
      'var sum = one + two;',
      'import { posix as path } from "node:path";',
      'var text = path.join("a", String(sum));',
      'var proto = `\nimport "other.proto";\nexport {\n};\n`;',
      'export {\n  one,\n  proto,\n  text\n};\n',
    ].join('\n'),
  };
  for (const [name, text] of Object.entries(modules)) writeFileSync(join(folder, name), inConstantScope(text));
  assert.deepEqual(
    { ...(await import(pathToFileURL(join(folder, 'b.mjs')).href)) },
    { one: 1, proto: '\nimport "other.proto";\nexport {\n};\n', text: 'a/3' },
  );
  const lineOf = (text: string): number => text.split('\n').findIndex((line) => line.startsWith('var text'));
  assert.equal(lineOf(inConstantScope(modules['b.mjs'])), lineOf(modules['b.mjs']));
});

test('no module exports a variable, since its importers would keep the first value', () => {
  const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  assert.deepEqual(
    sources.filter((name) => /^export (let|var) /m.test(readFileSync(join('src', name), 'utf8'))),
    [],
  );
});
