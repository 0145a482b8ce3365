// Rewrites a bundled module so that V8 can treat its constants, functions and imports as constants.
//
// The bundler turns every top-level `const` into `var`. V8 assumes that a module's variables, imports and exports can
// change, so optimised code loads and checks them at each use. Inside a function it knows which ones are never assigned.
//
//   import { a } from './part.js';         import * as $0 from './part.js';
//   var B = a + 1;                   ─►    export const { B } = (function () { const { a } = $0; var B = a + 1; return { B }; })();
//   export { B };
//
// Imports become copies. That is safe because parts don't import each other in a circle, and no module exports a `let`.
//
// Every other statement stays on its line, so the bundler's source map holds for the result.

import { type Identifier, type ImportDeclaration, type Literal, parse } from 'acorn';

export function inConstantScope(module: string): string {
  const statements = parse(module, { ecmaVersion: 'latest', sourceType: 'module' }).body;
  const imports: string[] = [];
  const exported = new Map<string, string>();
  let body = '';
  let copied = 0;
  for (const statement of statements) {
    if (statement.type !== 'ImportDeclaration' && statement.type !== 'ExportNamedDeclaration') continue;
    const text = module.slice(statement.start, statement.end);
    body += module.slice(copied, statement.start);
    copied = statement.end;
    if (statement.type === 'ExportNamedDeclaration') {
      if (statement.declaration || statement.source) throw new Error(`not an export as the bundler writes it: ${text}`);
      for (const { local, exported: name } of statement.specifiers) exported.set(nameOf(name), nameOf(local));
    } else if (isFromOurPart(statement)) {
      const namespace = `$${imports.length}`;
      imports.push(`import * as ${namespace} from ${statement.source.raw};`);
      body += `const { ${copiesOf(statement)} } = ${namespace};`;
    } else imports.push(text.replaceAll('\n', ' '));
    body += text.replaceAll(/[^\n]/g, '');
  }
  if (exported.size === 0) return module;
  const values = [...exported].map(([name, local]) => `${name}: ${local}`);
  const head = `${imports.join('')}export const { ${[...exported.keys()]} } = (function () {`;
  // What follows the last export is the comment that names the source map, which has to stay the last line.
  return `${head}${body}return { ${values} };})();${module.slice(copied)}`;
}

function isFromOurPart({ source, specifiers }: ImportDeclaration): boolean {
  const isByName = specifiers.length > 0 && specifiers.every(({ type }) => type === 'ImportSpecifier');
  return isByName && String(source.value).startsWith('./');
}

function copiesOf({ specifiers }: ImportDeclaration): string[] {
  return specifiers.flatMap((one) =>
    one.type === 'ImportSpecifier' ? `${nameOf(one.imported)}: ${one.local.name}` : [],
  );
}

function nameOf(node: Identifier | Literal): string {
  return node.type === 'Identifier' ? node.name : node.raw!;
}
