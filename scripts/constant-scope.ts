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

const IMPORT = /^import (?:\{([^}]*)\} from |[^"\n]*)("[^"\n]+");\n/gm;
const EXPORT = /^export \{([^}]*)\};\n$/m;

/** `a as b, c` gives [a, b] and [c, c]. */
function pairsOf(list: string): string[][] {
  return [...list.matchAll(/([\w$]+)(?: as ([\w$]+))?/g)].map(([, from, to]) => [from!, to ?? from!]);
}

export function inConstantScope(module: string): string {
  const exported = pairsOf(EXPORT.exec(module)?.[1] ?? '');
  if (exported.length === 0) return module;
  const imports: string[] = [];
  const body = module.replace(EXPORT, '').replace(IMPORT, (statement, names: string | undefined, path: string) => {
    if (names === undefined || !path.startsWith('"./')) {
      imports.push(statement);
      return '';
    }
    const namespace = `$${imports.length}`;
    imports.push(`import * as ${namespace} from ${path};\n`);
    return `const { ${pairsOf(names).map(([from, to]) => `${from}: ${to}`)} } = ${namespace};\n`;
  });
  const names = exported.map(([, to]) => to);
  const values = exported.map(([from, to]) => `${to}: ${from}`);
  return `${imports.join('')}export const { ${names} } = (function () {\n${body}return { ${values} };\n})();\n`;
}
