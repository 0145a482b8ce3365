// Reads the declaration files that the compiler has written. TypeDoc needs the JavaScript API of TypeScript 6 or older.
// No parser is needed here, because the compiler begins each statement and member on a line, at a fixed indentation.

import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

export interface Documented {
  readonly name: string;
  readonly code: string;
  /** The docstring, without its stars. */
  readonly doc: string;
}

export interface Declaration extends Documented {
  readonly kind: string;
  /** The source file below src/, from which the names in `code` are resolved. */
  readonly path: string;
}

export interface Member extends Documented {
  readonly owner: Declaration;
}

/** A statement ends with the first semicolon or closing brace at the end of a line that is not indented. */
const STATEMENT = /^(?:\/\*\*((?:[^*]|\*(?!\/))*)\*\/\n)?([^\s/](?:.*;|.*\n(?: .*\n|.*\{\n)*.*[;}]))$/gm;
const DECLARED = /^(?:abstract )?(class|interface|type|function|const) (\w+)/;
const MEMBER_NAME = /^(?:(?:static|abstract|readonly|get|set) )*(\[.*?\]|[^?:(<;]+)/;

const files = new Map<string, { text: string; declarations: Declaration[] }>();

function statementsOf(text: string): Array<Omit<Documented, 'name'>> {
  return Array.from(text.matchAll(STATEMENT), ([, doc = '', code]) => ({
    doc: doc.replace(/^ *\* ?/gm, '').trim(),
    code: code!.replace(/^(export )?(declare )?/, ''),
  }));
}

function fileAt(path: string): { text: string; declarations: Declaration[] } {
  if (!files.has(path)) {
    const built = join(import.meta.dirname, '../../src', path.replace(/\.[jt]s$/, '.d.ts'));
    const text = readFileSync(built, 'utf8').replaceAll('\r\n', '\n');
    const declarations = statementsOf(text).flatMap((statement) => {
      const [, kind, name] = DECLARED.exec(statement.code) ?? [];
      return kind === undefined ? [] : { ...statement, kind, name: name!, path };
    });
    files.set(path, { text, declarations });
  }
  return files.get(path)!;
}

/** Follows a name through imports and re-exports. One declaration is always the same object. */
export function declarationOf(path: string, name: string): Declaration | undefined {
  const { declarations, text } = fileAt(path);
  const own = declarations.find((declaration) => declaration.name === name);
  if (own !== undefined) return own;
  for (const [, names, from] of text.matchAll(/^(?:import|export) (?:type )?(\{[^}]*\}|\*) from '(\.[^']+)'/gm)) {
    if (names !== '*' && !names!.split(/\W+/).includes(name)) continue;
    const found = declarationOf(posix.join(path, '..', from!), name);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns each type of a file that is only another name for a type. */
export function aliasesIn(path: string): Array<[name: string, type: string]> {
  return Array.from(fileAt(path).text.matchAll(/^export type (\w+) = (\w+);$/gm), ([, name, type]) => [name!, type!]);
}

/** Returns the declarations that a piece of code in this file names. */
export function namedIn(path: string, code: string): Declaration[] {
  const names = code.replace(/\/\*[\s\S]*?\*\/|'.*?'/g, '').match(/\b[A-Z]\w+/g);
  return [...new Set(names)].flatMap((name) => declarationOf(path, name) ?? []);
}

/** Returns the first line of a class or interface, without its brace. */
export function headOf({ code }: Declaration): string {
  return code.slice(0, code.indexOf(' {\n'));
}

/** Returns the members that programs should use. A class has those of its base class too. */
export function membersOf(owner: Declaration): Member[] {
  const body = owner.code.split('\n').slice(1, -1).join('\n').replace(/^ {4}/gm, '');
  const own = statementsOf(body).map((member) => ({ ...member, name: MEMBER_NAME.exec(member.code)![1]!, owner }));
  const inherited = inheritedBy(owner).filter(({ name }) => !own.some((member) => member.name === name));
  const isPublic = ({ code }: Member): boolean => !/^(#|private |protected )/.test(code);
  return [...own.filter(isPublic), ...inherited];
}

/** A base class has at most one type parameter, such as the events of a client. Its argument is filled in. */
function inheritedBy(owner: Declaration): Member[] {
  const [, baseName, argument = 'never'] = /class \w+ extends (\w+)(?:<(.*)>)?/.exec(headOf(owner)) ?? [];
  const base = baseName === undefined ? undefined : declarationOf(owner.path, baseName);
  if (base === undefined) return [];
  const parameter = /class \w+<(\w+)/.exec(headOf(base))?.[1];
  const filled = (code: string): string => code.replace(/\w+/g, (word) => (word === parameter ? argument : word));
  return membersOf(base).map((member) => ({ ...member, code: filled(member.code).replace('never | ', '') }));
}
