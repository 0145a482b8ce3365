// Lists every type and member that a program can reach from the package's entry points, the ids of findings and
// events, and the limits of input. The next release promises all of them, so each addition has to show in a review.
//
//   npm run surface              writes test/surface.txt
//   npm run surface -- --check   fails if that file is stale

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import {
  API,
  type Checker,
  ModifierFlags,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
} from 'typescript/unstable/sync';
import {
  isCallable,
  isForeignFile,
  isOptional,
  isPrivate,
  isReadonly,
  isTypeOnly,
  keyOf,
  modifiersOf,
} from '../test/promises/compare-types.ts';
import { OPAQUE_TYPES } from '../test/promises/exceptions.ts';
import { idsAndLimitsOf } from '../test/promises/ids-and-limits.ts';
import { Package } from '../test/promises/releases.ts';

const REPORT = 'test/surface.txt';
const HEAD = '# All that a program can reach from the entry points. `npm run surface` writes this file.';
const NAMED = SymbolFlags.Interface | SymbolFlags.Class | SymbolFlags.TypeAlias;
/** The compiler's TypeFormatFlags: NoTruncation with UseAliasDefinedOutsideCurrentScope, and InTypeAlias. */
const WHOLE = 1 | (1 << 14);
const EXPANDED = 1 << 23;

/** Each line begins with its owner's name, so that sorted lines don't depend on files, and merge well. */
class Surface {
  readonly lines = new Set<string>();
  readonly #checker: Checker;
  readonly #seen = new Set<number>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  addModule(module: TsSymbol): void {
    const checker = this.#checker;
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      if (symbol.flags & NAMED) this.#visit(checker.getDeclaredTypeOfSymbol(symbol));
      if (symbol.flags & SymbolFlags.Value && !isTypeOnly(checker, exported)) {
        this.#describe(checker.getTypeOfSymbol(symbol)!, `${exported.name} (value)`);
      }
    }
  }

  #visit(type: Type): void {
    if (this.#seen.has(type.id)) return;
    this.#seen.add(type.id);
    const checker = this.#checker;
    if (type.isTypeReference()) for (const argument of checker.getTypeArguments(type)) this.#visit(argument);
    const named = [type.getAliasSymbol(), type.getSymbol()].filter(
      (one): one is TsSymbol => one !== undefined && (one.flags & NAMED) !== 0,
    );
    const own = named.find((one) => !one.declarations.some(({ path }) => isForeignFile(path)));
    if (own === undefined) {
      // An alias such as `Pick` is looked into, but not a class or interface of JavaScript or Node.
      if (named.every(({ flags }) => flags & SymbolFlags.TypeAlias) && !checker.isTupleType(type)) this.#describe(type);
      return;
    }
    const declared = checker.getDeclaredTypeOfSymbol(own);
    if (declared.id !== type.id) {
      this.#visit(declared);
      if (own.flags & SymbolFlags.TypeAlias) this.#describe(type);
      return;
    }
    this.lines.add(`${own.name} (${own.flags & SymbolFlags.Class ? 'class' : 'type'})`);
    if (!OPAQUE_TYPES.includes(own.name)) this.#describe(type, own.name);
  }

  /** Visits the parts of a type. Without a name they get no lines, since the text of whatever uses the type has them. */
  #describe(type: Type, name?: string): void {
    const checker = this.#checker;
    const add = (text: () => string): unknown => name !== undefined && this.lines.add(name + text());
    if (type.isUnionType()) {
      for (const member of type.getTypes()) {
        add(() => ` | ${this.#text(member)}`);
        this.#visit(member);
      }
    } else if (
      checker.isArrayType(type) ||
      checker.isTupleType(type) ||
      !(type.isObjectType() || type.isIntersectionType())
    ) {
      add(() => ` = ${this.#text(type, EXPANDED)}`);
      this.#visit(type);
      if (type.isConditionalType()) for (const branch of [type.getTrueType(), type.getFalseType()]) this.#visit(branch);
      if (type.isTypeParameter()) this.#visit(checker.getBaseConstraintOfType(type) ?? type);
    } else {
      for (const member of checker.getPropertiesOfType(type).filter((one) => this.#isPromised(one))) {
        const value = checker.getTypeOfSymbol(member)!;
        add(() => `.${keyOf(member)}${isOptional(member) ? '?' : ''}: ${this.#text(value)}${marksOf(member)}`);
        this.#visit(value);
      }
      for (const { keyType, valueType } of checker.getIndexInfosOfType(type)) {
        add(() => `[${this.#text(keyType)}]: ${this.#text(valueType)}`);
        this.#visit(valueType);
      }
      for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
        for (const signature of checker.getSignaturesOfType(type, kind).filter(isCallable)) {
          add(() => ` ${sourceOf(signature) ?? 'constructor()'}`);
          for (const parameter of signature.getParameters()) this.#visit(checker.getTypeOfSymbol(parameter)!);
          this.#visit(checker.getReturnTypeOfSignature(signature)!);
        }
      }
    }
  }

  #isPromised(member: TsSymbol): boolean {
    if (member.name === 'prototype' || isPrivate(member)) return false;
    if (member.declarations.some(({ path }) => isForeignFile(path))) return false;
    return !member.getJsDocTags(this.#checker).some(({ name }) => name === 'internal');
  }

  #text(type: Type, flags = 0): string {
    return this.#checker.typeToString(type, undefined, WHOLE | flags).replaceAll(/import\("[^)]*\)\./g, '');
  }
}

function marksOf(member: TsSymbol): string {
  return (
    (isReadonly(member) ? ' (readonly)' : '') + (modifiersOf(member) & ModifierFlags.Protected ? ' (protected)' : '')
  );
}

function sourceOf({ declaration }: Signature): string | undefined {
  const node = declaration?.resolve();
  const text = node?.getSourceFile().text.slice(node.pos, node.end);
  return text
    ?.replaceAll(/\/\*[\s\S]*?\*\/|export |declare |;$/g, '')
    .replaceAll(/\s+/g, ' ')
    .trim();
}

/** Returns the report's lines. @throws if the declarations don't compile, as when they use a member that was stripped. */
function readSurface(): string[] {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-surface-'));
  const api = new API({ cwd: process.cwd() });
  try {
    const files = readdirSync('dist/types/entry').map((name) => resolve('dist/types/entry', name));
    const types = { types: ['node'], typeRoots: [resolve('node_modules/@types')] };
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2023', lib: ['es2023'], ...types };
    const tsconfig = join(folder, 'tsconfig.json');
    writeFileSync(tsconfig, JSON.stringify({ compilerOptions, files }));
    const { checker, program } = api.updateSnapshot({ openProjects: [tsconfig] }).getProjects()[0]!;
    const errors = program.getSemanticDiagnostics().map(({ fileName, text }) => `${fileName}: ${text}`);
    if (errors.length > 0) throw new Error(`the package's declarations do not compile:\n${errors.join('\n')}`);
    const surface = new Surface(checker);
    for (const file of files) surface.addModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!);
    return [HEAD, ...[...surface.lines].sort()];
  } finally {
    api.close();
    rmSync(folder, { recursive: true });
  }
}

const { values } = parseArgs({ options: { check: { type: 'boolean' } } });
const before = new Set(readFileSync(REPORT, 'utf8').trimEnd().split(/\r?\n/));
const idsAndLimits = await idsAndLimitsOf(new Package('today', process.cwd()));
const after = new Set([...readSurface(), ...idsAndLimits.sort()]);
const changes = [
  ...[...before].filter((line) => !after.has(line)).map((line) => `- ${line}`),
  ...[...after].filter((line) => !before.has(line)).map((line) => `+ ${line}`),
];
for (const line of changes) console.log(line);
if (!values.check) writeFileSync(REPORT, `${[...after].join('\n')}\n`);
else if (changes.length > 0) {
  console.log(`${REPORT} is stale. Mark what programs should not use as @internal, and run: npm run surface`);
  process.exitCode = 1;
}
