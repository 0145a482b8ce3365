// Finds the one-line changes that compiled modules allow, and draws some. All drawn ones go into the sources at once,
// each behind a switch, so that trying one needs no build.

import { type AnyNode, parse } from 'acorn';
import type { Random } from '../../src/common/index.ts';

export interface Mutant {
  readonly path: string;
  /** The range of the expression in the compiled module. */
  readonly start: number;
  readonly end: number;
  readonly original: string;
  readonly changed: string;
}

const OPERATORS: Readonly<Record<string, string>> = {
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '===': '!==',
  '!==': '===',
  '&&': '||',
  '||': '&&',
  '+': '-',
  '-': '+',
};
/** Assertions, marks and lines of the log decide no result. */
const WITHOUT_EFFECT = /^(super|assert|mark|(\S*[.#])?logger\.\w+)\(/;

/** Lists the changes inside the functions of a module. Texts are left alone. */
export function mutantsOf(path: string, source: string): Mutant[] {
  const mutants: Mutant[] = [];
  const textOf = ({ start, end }: AnyNode): string => source.slice(start, end);
  const add = (node: AnyNode, changed: string): void => {
    const original = textOf(node);
    if (original.includes('\n') || WITHOUT_EFFECT.test(original)) return;
    mutants.push({ path, start: node.start, end: node.end, original, changed });
  };
  const change = (node: AnyNode): void => {
    if (node.type === 'IfStatement') add(node.test, 'false');
    else if (node.type === 'ExpressionStatement') add(node.expression, 'undefined');
    else if (node.type === 'Literal' && typeof node.value === 'boolean') add(node, String(!node.value));
    else if (node.type === 'BinaryExpression' || node.type === 'LogicalExpression') {
      const operator = OPERATORS[node.operator];
      const joinsTexts = node.operator === '+' && /['"`]/.test(textOf(node));
      if (operator !== undefined && !joinsTexts) {
        add(node, `(${textOf(node.left)}) ${operator} (${textOf(node.right)})`);
      }
    } else if (textOf(node) === 'Math.min') add(node, 'Math.max');
    else if (textOf(node) === 'Math.max') add(node, 'Math.min');
  };
  const visit = (node: AnyNode, isInFunction: boolean): void => {
    if (node.type === 'TemplateLiteral' || WITHOUT_EFFECT.test(node.type === 'CallExpression' ? textOf(node) : '')) {
      return;
    }
    if (isInFunction) change(node);
    for (const child of Object.values(node).flat()) {
      if (typeof child?.type === 'string') visit(child, isInFunction || node.type.includes('Function'));
    }
  };
  visit(parse(source, { ecmaVersion: 'latest', sourceType: 'module' }), false);
  return mutants;
}

/** Draws up to `count` changes that don't overlap. */
export function draw(all: readonly Mutant[], count: number, random: Random): Mutant[] {
  const drawn: Mutant[] = [];
  for (let left = all; left.length > 0 && drawn.length < count;) {
    const one = left[random.int(left.length)]!;
    drawn.push(one);
    left = left.filter(({ path, start, end }) => path !== one.path || end <= one.start || start >= one.end);
  }
  return drawn;
}

/** Returns the changed modules by path. The number of a mutant is its index. */
export function withSwitches(mutants: readonly Mutant[], read: (path: string) => string): Record<string, string> {
  const sources: Record<string, string> = {};
  for (const mutant of mutants.toSorted((a, b) => b.start - a.start)) {
    const { path, start, end, original, changed } = mutant;
    const source = sources[path] ?? read(path);
    const switched = `(isMutant(${mutants.indexOf(mutant)}) ? (${changed}) : (${original}))`;
    sources[path] = source.slice(0, start) + switched + source.slice(end);
  }
  return sources;
}
