// Compares the declarations of a release with today's, for everything that is reachable from an entry point.
//
// The compiler resolves both sets of types and decides whether plain types are assignable. Gantry's own object types are
// walked member by member instead, because assignability alone accepts a removed optional member, compares the
// parameters of methods in either direction, and never relates two copies of a class with private fields.

import { SyntaxKind } from 'typescript/unstable/ast';
import {
  API,
  type Checker,
  ModifierFlags,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
  TypeFlags,
} from 'typescript/unstable/sync';
import { OPAQUE_TYPES } from './exceptions.ts';

/** Whether a program receives values of a type from Gantry, or supplies them, as arguments or in an implementation. */
type Use = 'receives' | 'supplies';

export interface TypeBreak {
  /** The nearest named type and the path from there, such as `Producer.send(0).body`. */
  readonly place: string;
  readonly kind: 'removed' | 'required' | 'optional' | 'readonly' | 'wider' | 'narrower' | 'untyped' | 'signature';
  readonly detail: string;
  /** How a program gets from an exported name to the place. */
  readonly route: string;
}

/** The declaration files of one entry point. */
export interface EntryPair {
  readonly specifier: string;
  readonly released: string;
  readonly current: string;
}

/** The compiler's CheckFlags, which its API does not export. A mapped type can add or remove `readonly`. */
const READONLY = 1 << 3;
const MAPPED = 1 << 18;

const opposite = (use: Use): Use => (use === 'receives' ? 'supplies' : 'receives');
export const isOptional = (symbol: TsSymbol): boolean => (symbol.flags & SymbolFlags.Optional) !== 0;
const isObject = (type: Type): boolean => type.isObjectType() || type.isIntersectionType();
export const isForeignFile = (path: string): boolean => /\/node_modules\/(?!gantry\/)|^bundled:/.test(path);

/** The members of a union. A parameter of the type `Accepted<T>` is `T` in a call, and `any` in a fake. */
function membersOf(type: Type, use: Use): readonly Type[] {
  if (type.isUnionType()) return type.getTypes().flatMap((member) => membersOf(member, use));
  if (!type.isConditionalType() || type.getAliasSymbol()?.name !== 'Accepted') return [type];
  return membersOf(use === 'supplies' ? type.getTrueType() : type.getFalseType(), use);
}

/** Whether an export comes from `export type`, which hides the constructor of a class. */
export function isTypeOnly(checker: Checker, symbol: TsSymbol | undefined): boolean {
  if (symbol === undefined || (symbol.flags & SymbolFlags.Alias) === 0) return false;
  const node = symbol.declarations[0]?.resolve();
  const isMarked = [node, node?.parent.parent].some((one) => one && 'isTypeOnly' in one && one.isTypeOnly === true);
  return isMarked || isTypeOnly(checker, checker.getImmediateAliasedSymbol(symbol));
}

export function modifiersOf(symbol: TsSymbol): number {
  const node = symbol.declarations[0]?.resolve();
  return node !== undefined && 'modifierFlags' in node ? Number(node.modifierFlags) : 0;
}

export function isReadonly(symbol: TsSymbol): boolean {
  if ((symbol.checkFlags & MAPPED) !== 0) return (symbol.checkFlags & READONLY) !== 0;
  if ((symbol.flags & SymbolFlags.Accessor) !== 0) return (symbol.flags & SymbolFlags.SetAccessor) === 0;
  return (modifiersOf(symbol) & ModifierFlags.Readonly) !== 0;
}

export const isPrivate = (symbol: TsSymbol): boolean =>
  symbol.name.includes('#private') || (modifiersOf(symbol) & ModifierFlags.Private) !== 0;

/** The name of a member without the number that the compiler appends to a symbol such as `Symbol.dispose`. */
export const keyOf = (symbol: TsSymbol): string => symbol.name.replace(/^\W*_*@(\w+)@\d+$/, '[$1]');

export function isCallable(signature: Signature): boolean {
  const node = signature.declaration?.kind === SyntaxKind.Constructor ? signature.declaration.resolve() : undefined;
  if (node === undefined) return true;
  const isHidden = 'modifierFlags' in node && (Number(node.modifierFlags) & ModifierFlags.Private) !== 0;
  return !isHidden && !node.getSourceFile().text.slice(node.pos, node.end).includes('@internal');
}

class Comparison {
  readonly breaks = new Map<string, TypeBreak>();
  readonly #checker: Checker;
  readonly #seen = new Set<string>();
  readonly #properties = new Map<number, Map<string, TsSymbol>>();
  /** The names that are exported as values. Only such a class can be extended. */
  readonly #constructible = new Set<string>();
  /** The first path on which each named type was reached. */
  readonly #routes = new Map<string, string>();
  /** Pairs are compared breadth first, so that an unnamed type is reported under its shortest path. */
  readonly #queue: Array<() => void> = [];

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  get pairCount(): number {
    return this.#seen.size;
  }

  finish(): void {
    for (const step of this.#queue) step();
  }

  entryPoint(specifier: string, released: TsSymbol, current: TsSymbol): void {
    const checker = this.#checker;
    const resolved = (symbol: TsSymbol) =>
      symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const now = new Map(checker.getExportsOfModule(current).map((symbol) => [symbol.name, symbol]));
    for (const exported of checker.getExportsOfModule(released)) {
      const { name } = exported;
      const before = resolved(exported);
      const after = now.has(name) ? resolved(now.get(name)!) : undefined;
      const isValue = (before.flags & SymbolFlags.Value) !== 0 && !isTypeOnly(checker, exported);
      if (isValue) this.#constructible.add(name);
      for (const meaning of isValue ? [SymbolFlags.Value, SymbolFlags.Type] : [SymbolFlags.Type]) {
        if ((before.flags & meaning) === 0) continue;
        const isHidden = meaning === SymbolFlags.Value && isTypeOnly(checker, now.get(name));
        if (after === undefined || (after.flags & meaning) === 0 || isHidden) {
          this.#report(`${specifier}:${name}`, 'removed', 'it is no longer exported');
        } else if (meaning === SymbolFlags.Value) {
          this.#compare(this.#typeOf(before), this.#typeOf(after), 'receives', name);
        } else {
          const old = checker.getDeclaredTypeOfSymbol(before);
          const today = checker.getDeclaredTypeOfSymbol(after);
          this.#compare(old, today, 'receives', name);
          this.#compare(old, today, 'supplies', name);
          // A program can fake methods of a class, as with `Pick<Producer, 'send'>`.
          if (isValue && this.#isInstance(old)) this.#fakedMethods(old, today, name);
        }
      }
    }
  }

  #fakedMethods(old: Type, today: Type, name: string): void {
    for (const [key, before] of this.#propertiesOf(old)) {
      const after = this.#propertiesOf(today).get(key);
      if (after === undefined || (before.flags & SymbolFlags.Method) === 0 || this.#isHidden(before, name)) continue;
      this.#compare(this.#typeOf(before), this.#typeOf(after), 'supplies', `${name}.${key}`);
    }
  }

  #report(place: string, kind: TypeBreak['kind'], detail: string): void {
    const key = `${kind} ${place}`;
    if (!this.breaks.has(key)) this.breaks.set(key, { place, kind, detail, route: this.#routeTo(place) });
  }

  #routeTo(place: string): string {
    return place.replace(/^\w+/, (name) => this.#routes.get(name) ?? name);
  }

  #typeOf(symbol: TsSymbol): Type {
    return this.#checker.getTypeOfSymbol(symbol)!;
  }

  #propertiesOf(type: Type): Map<string, TsSymbol> {
    let properties = this.#properties.get(type.id);
    if (properties === undefined) {
      properties = new Map(this.#checker.getPropertiesOfType(type).map((symbol) => [keyOf(symbol), symbol]));
      this.#properties.set(type.id, properties);
    }
    return properties;
  }

  #isInstance(type: Type): boolean {
    if (type.isIntersectionType()) return type.getTypes().some((part) => this.#isInstance(part));
    return type.isTypeReference() && ((type.getSymbol()?.flags ?? 0) & SymbolFlags.Class) !== 0;
  }

  /** Whether a member of the type `owner` is out of a program's reach, or is marked as internal. */
  #isHidden(symbol: TsSymbol, owner: string): boolean {
    if (isPrivate(symbol)) return true;
    if (modifiersOf(symbol) & ModifierFlags.Protected && !this.#constructible.has(owner)) return true;
    return symbol.getJsDocTags(this.#checker).some(({ name }) => name === 'internal');
  }

  /** Arrays, promises, maps and the other named types of JavaScript and Node. */
  #isForeign(type: Type): boolean {
    if (this.#checker.isTupleType(type)) return true;
    const symbol = type.getSymbol();
    if (symbol === undefined || (symbol.flags & (SymbolFlags.Interface | SymbolFlags.Class)) === 0) return false;
    return symbol.declarations.some(({ path }) => isForeignFile(path));
  }

  #nameOf(type: Type): string | undefined {
    const symbol = type.getAliasSymbol() ?? type.getSymbol();
    if (
      symbol === undefined ||
      (symbol.flags & (SymbolFlags.Interface | SymbolFlags.Class | SymbolFlags.TypeAlias)) === 0
    ) {
      return undefined;
    }
    return symbol.declarations.some(({ path }) => isForeignFile(path)) ? undefined : symbol.name;
  }

  #compare(old: Type, today: Type, use: Use, path: string): void {
    if (old.id === today.id) return;
    const name = this.#nameOf(old);
    if (name !== undefined && OPAQUE_TYPES.includes(name) && name === this.#nameOf(today)) return;
    if (name !== undefined && !this.#routes.has(name)) this.#routes.set(name, this.#routeTo(path));
    // A plain type, such as `string | undefined`, is the same object wherever it is used, and is reported in each place.
    const isShared = name === undefined && !isObject(old);
    const key = `${old.id} ${today.id} ${use} ${isShared || !isObject(today) ? path : ''}`;
    if (this.#seen.has(key)) return;
    this.#seen.add(key);
    this.#queue.push(() => this.#pair(old, today, use, path, name ?? path));
  }

  /** `path` leads to the types, and `place` is their own name if they have one. */
  #pair(old: Type, today: Type, use: Use, path: string, place: string): void {
    const checker = this.#checker;
    const olds = membersOf(old, use);
    const todays = membersOf(today, use);
    if (today.flags & TypeFlags.Any && olds.some((type) => isObject(type) && !this.#isForeign(type))) {
      this.#report(path, 'untyped', `it was ${checker.typeToString(old)}`);
    }
    if ([...olds, ...todays].some(({ flags }) => flags & TypeFlags.Any)) return;
    if ([olds, todays].every((types) => types.every(({ flags }) => flags & TypeFlags.Instantiable))) return;
    if (old.isTypeParameter() || today.isTypeParameter()) {
      const bound = (type: Type) =>
        type.isTypeParameter() ? (checker.getBaseConstraintOfType(type) ?? checker.getUnknownType()) : type;
      return this.#compare(bound(old), bound(today), use, path);
    }
    if (isObject(old) && isObject(today)) return this.#objects(old, today, use, place);

    const [sources, targets] = use === 'receives' ? [todays, olds] : [olds, todays];
    const unmatched: string[] = [];
    for (const member of sources) {
      const partner = isObject(member) ? this.#partnerOf(member, targets) : undefined;
      if (partner !== undefined && use === 'receives') this.#compare(partner, member, use, place);
      else if (partner !== undefined) this.#compare(member, partner, use, place);
      else if (!targets.some((target) => this.#fits(member, target))) unmatched.push(checker.typeToString(member));
    }
    if (unmatched.length === 0) return;
    const types = unmatched.join(' | ');
    const where = old.isUnionType() ? place : path;
    if (use === 'receives') this.#report(where, 'wider', `it can now be ${types}`);
    else this.#report(where, 'narrower', `it can no longer be ${types}`);
  }

  #fits(source: Type, target: Type): boolean {
    // Whatever is returned in place of `void` is ignored.
    if (target.flags & TypeFlags.Void) return true;
    if (source.isTypeParameter() && target.isTypeParameter()) return true;
    return this.#checker.isTypeAssignableTo(source, target);
  }

  /** Chooses the member of a union that corresponds to an object type: the one with its name, or the most similar. */
  #partnerOf(type: Type, candidates: readonly Type[]): Type | undefined {
    const checker = this.#checker;
    const hasCall = (one: Type) => checker.getSignaturesOfType(one, SignatureKind.Call).length > 0;
    const likeness = (other: Type): number => {
      if (!isObject(other) || this.#isForeign(type) !== this.#isForeign(other)) return 0;
      if (checker.typeToString(type) === checker.typeToString(other)) return Infinity;
      if (this.#isForeign(type)) return Number(this.#familyOf(type) === this.#familyOf(other));
      if (hasCall(type) !== hasCall(other)) return 0;
      const own = this.#propertiesOf(type);
      const others = this.#propertiesOf(other);
      let score = own.size === 0 || others.size === 0 ? 0.5 : 0;
      for (const [key, symbol] of own) {
        const match = others.get(key);
        if (match !== undefined) score += this.#typeOf(symbol).id === this.#typeOf(match).id ? 2 : 1;
      }
      return score;
    };
    const scores = candidates.map(likeness);
    const best = Math.max(...scores);
    return best > 0 ? candidates[scores.indexOf(best)] : undefined;
  }

  /** `Map` and `ReadonlyMap` are of one family, and so are the kinds of arrays, sets and iterators. */
  #familyOf(type: Type): string {
    return (type.getSymbol()?.name ?? 'Array')
      .replace(/^Readonly/, '')
      .replace(/^(Generator|\w*Iterator)$/, 'Iterable');
  }

  #objects(old: Type, today: Type, use: Use, place: string): void {
    if (this.#isForeign(old) || this.#isForeign(today)) return this.#foreign(old, today, use, place);
    // A program passes on the instances of Gantry's classes, and does not implement them.
    if (use === 'supplies' && this.#isInstance(old)) {
      const names = (today.isIntersectionType() ? today.getTypes() : [today]).map((type) => this.#nameOf(type));
      if (names.includes(this.#nameOf(old)) || !this.#isInstance(today)) return;
      return this.#report(place, 'narrower', `a ${this.#nameOf(today)} is needed in its place`);
    }
    this.#members(old, today, use, place);
    if (use === 'receives') return;
    for (const [key, symbol] of this.#propertiesOf(today)) {
      const before = this.#propertiesOf(old).get(key);
      if (isOptional(symbol) || (before !== undefined && !isOptional(before))) continue;
      this.#report(`${place}.${key}`, 'required', before === undefined ? 'it is new' : 'it was optional');
    }
  }

  #foreign(old: Type, today: Type, use: Use, place: string): void {
    const checker = this.#checker;
    const [source, target] = use === 'receives' ? [today, old] : [old, today];
    const isFrozen = (type: Type) => type.getSymbol()?.name.startsWith('Readonly') === true;
    const areRelated = this.#isForeign(old) && this.#isForeign(today) && this.#familyOf(old) === this.#familyOf(today);
    if (areRelated && old.isTypeReference() && today.isTypeReference() && (isFrozen(target) || !isFrozen(source))) {
      const after = checker.getTypeArguments(today);
      checker.getTypeArguments(old).forEach((type, i) => {
        if (after[i] !== undefined) this.#compare(type, after[i], use, `${place}<${i}>`);
      });
    } else if (!checker.isTypeAssignableTo(source, target)) {
      const detail = `${checker.typeToString(old)} has become ${checker.typeToString(today)}`;
      this.#report(place, use === 'receives' ? 'wider' : 'narrower', detail);
    }
  }

  #members(old: Type, today: Type, use: Use, place: string): void {
    const checker = this.#checker;
    const indexes = checker.getIndexInfosOfType(today);
    for (const [key, before] of this.#propertiesOf(old)) {
      if (key === 'prototype' || this.#isHidden(before, place)) continue;
      const after = this.#propertiesOf(today).get(key);
      const path = `${place}.${key}`;
      if (after === undefined && indexes.some(({ valueType }) => valueType.flags & TypeFlags.Any)) {
        this.#report(place, 'untyped', 'some of its members have become any');
        continue;
      }
      if (after === undefined || isPrivate(after)) {
        this.#report(path, 'removed', `it was ${checker.typeToString(this.#typeOf(before))}`);
        continue;
      }
      if (!isReadonly(before) && isReadonly(after) && before.flags & (SymbolFlags.Property | SymbolFlags.Accessor)) {
        this.#report(path, 'readonly', 'it can no longer be assigned');
      }
      if (use === 'receives' && isOptional(after) && !isOptional(before)) {
        this.#report(path, 'optional', 'it was required');
      } else {
        this.#compare(this.#typeOf(before), this.#typeOf(after), use, path);
      }
    }
    for (const index of checker.getIndexInfosOfType(old)) {
      const after = indexes.find(({ keyType }) => checker.isTypeAssignableTo(index.keyType, keyType));
      if (after === undefined) this.#report(`${place}[]`, 'removed', 'it had an index signature');
      else this.#compare(index.valueType, after.valueType, use, `${place}[]`);
    }
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      const after = checker.getSignaturesOfType(today, kind).filter(isCallable);
      const name = kind === SignatureKind.Call ? place : `${place}.constructor`;
      for (const before of checker.getSignaturesOfType(old, kind).filter(isCallable)) {
        const partner = this.#overloadFor(before, after);
        if (partner === undefined) this.#report(name, 'removed', 'it can no longer be called');
        else this.#signatures(before, partner, use, name);
      }
    }
  }

  /** Chooses the overload whose parameters are most like those of a released signature. */
  #overloadFor(before: Signature, overloads: readonly Signature[]): Signature | undefined {
    if (overloads.length <= 1) return overloads[0];
    const texts = (signature: Signature) =>
      signature.getParameters().map((symbol) => this.#checker.typeToString(this.#typeOf(symbol)));
    const wanted = texts(before);
    const scores = overloads.map((one) => texts(one).filter((text, i) => text === wanted[i]).length);
    return overloads[scores.lastIndexOf(Math.max(...scores))];
  }

  #requiredCount(signature: Signature): number {
    return signature.getParameters().filter((symbol) => {
      const node = symbol.declarations[0]?.resolve() as
        | { questionToken?: unknown; dotDotDotToken?: unknown }
        | undefined;
      return node?.questionToken === undefined && node?.dotDotDotToken === undefined;
    }).length;
  }

  #signatures(old: Signature, today: Signature, use: Use, place: string): void {
    const checker = this.#checker;
    const count = old.parameters.length;
    if (use === 'receives' && this.#requiredCount(today) > this.#requiredCount(old)) {
      this.#report(place, 'signature', 'it needs more arguments');
    }
    if (today.parameters.length < count && !today.hasRestParameter) {
      this.#report(place, 'signature', 'it has fewer parameters');
    }
    for (let i = 0; i < count && (i < today.parameters.length || today.hasRestParameter); i++) {
      const before = checker.getParameterType(old, i)!;
      const after = checker.getParameterType(today, i)!;
      this.#compare(before, after, opposite(use), `${place}(${i})`);
    }
    this.#compare(checker.getReturnTypeOfSignature(old)!, checker.getReturnTypeOfSignature(today)!, use, `${place}()`);
  }
}

/** Compares entry points whose files all belong to the project `tsconfig`. `pairCount` counts the compared types. */
export function compareTypes(
  tsconfig: string,
  entries: readonly EntryPair[],
): { breaks: TypeBreak[]; pairCount: number } {
  const api = new API({ cwd: process.cwd() });
  try {
    const { checker, program } = api.updateSnapshot({ openProjects: [tsconfig] }).getProjects()[0]!;
    const moduleOf = (file: string) => checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
    const comparison = new Comparison(checker);
    for (const { specifier, released, current } of entries) {
      comparison.entryPoint(specifier, moduleOf(released), moduleOf(current));
    }
    comparison.finish();
    return { breaks: [...comparison.breaks.values()], pairCount: comparison.pairCount };
  } finally {
    api.close();
  }
}
