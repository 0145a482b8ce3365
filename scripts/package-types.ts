// Copies the declarations that the entry points need into dist/types, where they do without @types/node if a project has
// none. The folder says that it is CommonJS, because modules can import that but not the other way round. So one tree
// serves both, and the declarations beside the bundles only point at it.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';
import { withoutInternal, withoutPicksOf } from './strip-internal.ts';

const BUFFER =
  'type Buffer = typeof globalThis extends { Buffer: { prototype: infer B extends Uint8Array } } ? B : Uint8Array;';
const IMPORT = /(?:\bfrom |\bimport\(?\s?)['"]([^'"]+)['"]/g;

const codeOf = (text: string): string => text.replaceAll(/\/\*[\s\S]*?\*\//g, '');

function withoutNode(text: string): string {
  const withBuffer =
    /\bBuffer\b/.test(codeOf(text)) && !text.includes(BUFFER) ? `${text.trimEnd()}\n${BUFFER}\n` : text;
  return withBuffer.replaceAll(/(?<!\/\/ @ts-ignore\n)^import .* from 'node:\w+';$/gm, '// @ts-ignore\n$&');
}

const { dependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
const released = new Set(readFileSync('scripts/released-internals.txt', 'utf8').split(/\r?\n/));
const stripped = new Set<string>();
const isKept = (member: string): boolean => {
  if (!released.has(member)) stripped.add(member);
  return released.has(member);
};
const texts = new Map<string, string>();
const entries = readdirSync('src/entry').map((name) => name.replace(/\.ts$/, ''));
rmSync('dist/types', { recursive: true, force: true });
// The set grows while it is walked.
const needed = new Set(entries.map((name) => `entry/${name}`));
for (const name of needed) {
  const text = withoutInternal(readFileSync(`dist/src/${name}.d.ts`, 'utf8'), isKept);
  for (const [, specifier = ''] of codeOf(text).matchAll(IMPORT)) {
    if (specifier.startsWith('.')) needed.add(posix.join(name, '..', specifier.replace(/\.[jt]s$/, '')));
    else if (!specifier.startsWith('node:') && !(specifier in dependencies)) {
      throw new Error(`the declarations of src/${name}.ts import ${specifier}, which users don't have`);
    }
  }
  if (/\bNodeJS\./.test(codeOf(text))) {
    throw new Error(`the declarations of src/${name}.ts use the namespace NodeJS, which needs @types/node`);
  }
  texts.set(name, text);
}
for (const [name, text] of texts) {
  mkdirSync(posix.dirname(`dist/types/${name}`), { recursive: true });
  writeFileSync(`dist/types/${name}.d.ts`, withoutNode(withoutPicksOf(text, stripped)));
}
writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
for (const name of entries) writeFileSync(`dist/lib/${name}.d.ts`, `export * from '../types/entry/${name}.js';\n`);
