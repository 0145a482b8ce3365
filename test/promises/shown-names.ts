// Each export and member that the last release's API pages show must still be in today's declarations, and so must the
// main names in its table of entry points. Each name becomes a line of TypeScript that compiles only if the name exists.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Check, Subject } from './check.ts';
import { API_FOLDER, filesBelow } from './pages.ts';
import type { Package } from './releases.ts';
import { compile } from './types.ts';

interface Claim {
  readonly id: string;
  /** One line, in which `$` stands for a name that no other line has. */
  readonly code: string;
}

/** `Has` ignores an index signature, with which every member would seem to exist. */
const HELPERS =
  'type Has<T, K extends keyof { [P in keyof T as string extends P ? never : P]: 1 }> = K; type Allows<T, V extends T> = V;';

/** Returns the text below the heading of each class, function and type, by its name. */
function sectionsOf(released: Package): Map<string, string> {
  const sections = new Map<string, string>();
  for (const page of filesBelow(released, API_FOLDER, '.md')) {
    const parts = released.read(page).split(/^(?=##? )/m);
    const headings = parts.map((part) => /^#+ (.*)/.exec(part)![1]!);
    for (const [i, part] of parts.entries()) {
      const name = headings[i] === 'Members' ? headings[0]! : headings[i]!;
      if (/^\w+$/.test(name)) sections.set(name, (sections.get(name) ?? '') + part);
    }
  }
  return sections;
}

function mainNamesOf(released: Package): string[] {
  const rows = released.read('docs/develop/library.md').match(/^\| `gantry.*/gm) ?? [];
  return rows.flatMap((row) => row.split('|')[3]!.match(/\w+/g) ?? []);
}

/** Returns a copy of the package's declarations in which every type is exported, since the pages show inner types too. */
function openedTypesOf(gantry: Package): Map<string, string> {
  const opened = (path: string) =>
    gantry.read(path).replaceAll(/^(?=(declare )?(abstract )?(class |interface |type \w+(<| =)))/gm, 'export ');
  return new Map(filesBelow(gantry, 'dist/types', '.d.ts').map((path) => [path, opened(path)]));
}

function declarationOf(
  types: ReadonlyMap<string, string>,
  name: string,
): { path: string; declared: string; parameters: string[] } | undefined {
  // The bundler of declarations numbers a name that is also a global, such as EventListener.
  const head = new RegExp(
    `^export (?:declare )?(?:abstract )?(?:class|interface|type) (${name}(?:_\\d)?)\\b(?:<(.*?)>)?`,
    'm',
  );
  for (const [path, text] of types) {
    const found = head.exec(text);
    if (found === null) continue;
    return {
      path: `./${path.replace(/\.d\.ts$/, '.js')}`,
      declared: found[1]!,
      parameters: found[2]?.split(',') ?? [],
    };
  }
  return undefined;
}

/** `type` is the type as a program would name it, and `value` is the class. */
function memberClaims(name: string, section: string, type: string, value: string): Claim[] {
  const claims: Claim[] = [];
  const fields = Array.from(section.matchAll(/^\| `([^`?]+)\??` \|/gm), ([, field]) => [field!, '']);
  const members = Array.from(section.matchAll(/^### \\?(\S+).*\n+```ts\n(.*)/gm), ([, member, code]) => [
    member!,
    code!,
  ]);
  assert.equal(members.length, section.match(/^### /gm)?.length ?? 0, `a member of ${name} has no signature`);
  for (const [member = '', signature = ''] of [...fields, ...members]) {
    const symbol = /^\[(Symbol\.\w+)]$/.exec(member)?.[1];
    const key = symbol === undefined ? `'${member.replaceAll("'", '')}'` : `typeof ${symbol}`;
    let code = `Has<${signature.startsWith('static ') ? value : type}, ${key}>`;
    if (member === 'constructor') code = `ConstructorParameters<${value}>`;
    if (member.endsWith(': string]')) code = `${type}[string]`;
    claims.push({ id: `member ${name}.${member}`, code: `type $ = ${code};` });
  }
  for (const choice of /^type \w+ = ('.*')$/m.exec(section)?.[1]?.split(' | ') ?? []) {
    claims.push({ id: `choice ${choice} of ${name}`, code: `type $ = Allows<${type}, ${choice}>;` });
  }
  return claims;
}

/** Returns the compiler's error for each claim that does not hold. */
async function refuted(claims: readonly Claim[], gantry: Package, folder: string): Promise<Map<Claim, string>> {
  const lines = claims.map(({ code }, i) => code.replaceAll('$', `_${i}`));
  const files = new Map([...openedTypesOf(gantry), ['claims.ts', [...lines, HELPERS].join('\n')]]);
  const errors = await compile(files, gantry, folder);
  assert.deepEqual(
    errors.filter(({ file, line }) => file !== 'claims.ts' || line > claims.length),
    [],
  );
  return new Map(errors.map(({ line, text }) => [claims[line - 1]!, text]));
}

export function shownNames({ current, released }: Subject): Check[] {
  const run: Check['run'] = async (folder) => {
    const sections = sectionsOf(released);
    // The pages don't say which entry points export a name, so the release's declarations are asked.
    const guesses = [...new Set([...sections.keys(), ...mainNamesOf(released)])].flatMap((name) =>
      [...released.entries.keys()].flatMap((entry) => [
        { name, entry, id: `export ${name} of ${entry}`, code: `import type { ${name} as $ } from '${entry}';` },
        { name, entry, id: `value ${name} of ${entry}`, code: `type $ = typeof import('${entry}').${name};` },
      ]),
    );
    const wrong = await refuted(guesses, released, join(folder, 'exports'));
    const exports = guesses.filter((guess) => !wrong.has(guess));

    const releasedTypes = openedTypesOf(released);
    const claimsAbout = (types: ReadonlyMap<string, string>): Claim[] =>
      [...sections].flatMap(([name, section]) => {
        const entry = exports.find((one) => one.name === name)?.entry;
        const inner = entry === undefined ? declarationOf(types, name) : undefined;
        const from = entry ?? inner?.path ?? './nowhere.js';
        const parameters = declarationOf(releasedTypes, name)?.parameters.map(() => 'any') ?? [];
        const type = `import('${from}').${inner?.declared ?? name}${parameters.length > 0 ? `<${parameters}>` : ''}`;
        const members = memberClaims(name, section, type, `typeof import('${from}').${name}`);
        return entry === undefined ? [{ id: `type ${name}`, code: `type $ = ${type};` }, ...members] : members;
      });
    const unproven = await refuted(claimsAbout(releasedTypes), released, join(folder, 'released'));
    assert.deepEqual([...unproven], [], 'the release itself lacks these names, so its pages were misread');

    const claims = [...exports, ...claimsAbout(openedTypesOf(current))];
    const broken = await refuted(claims, current, join(folder, 'current'));
    return { compared: claims.length, breaks: [...broken].map(([{ id }, detail]) => ({ id, detail })) };
  };
  return [{ name: 'exports and members', run }];
}
