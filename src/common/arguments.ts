// Checks what a program hands to a public function. Types can't do that, since many callers are plain JavaScript.
//
// A wrong value is refused with the field's name and what is allowed. A mistake whose meaning is clear, such as '3000'
// for 3000, is corrected with a warning. A field that nobody reads gets a warning, too, unless it resembles a known
// field.

import { types } from 'node:util';
import { type ErrorCode, GantryError } from './errors.ts';
import { nearestName } from './nearest.ts';

/** A rule says what a value must be. */
export interface Rule {
  /** This text completes the sentence "it must be ...". */
  readonly allowed: string;
  passes(value: unknown): boolean;
  /** Returns the value that was probably meant. If that value passes, it is used, with a warning. */
  correct?(value: unknown): unknown;
  /** If this is set, a wrong value that can't be corrected is ignored with a warning instead of being refused. */
  readonly isHarmless?: boolean;
  /**
   * If this is set, a wrong value that is falsy is ignored with a warning. Such a value usually means "not set", as in
   * `Number(process.env.UNSET)` or `condition && value`.
   */
  readonly mayBeUnset?: boolean;
  /** Without this, `undefined` and `null` both mean that the field is not given. */
  readonly isRequired?: boolean;
}

/** Has a rule for each field of T, so that the compiler notices a field that has none. */
export type Rules<T> = { readonly [Name in keyof T]-?: Rule };

export type Warn = (text: string) => void;

/** A text in an error is truncated after this many characters. */
const MAX_SHOWN = 60;

/** Returns a short description of any value. It never shows what is inside an object, which may be large or secret. */
export function shown(value: unknown): string {
  if (typeof value === 'string') {
    return JSON.stringify(value.length > MAX_SHOWN ? `${value.slice(0, MAX_SHOWN)}...` : value);
  }
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value !== 'object' || value === null) return String(value);
  if (Array.isArray(value)) return 'an array';
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  return kind === 'Object' ? 'an object' : `${/^[AEIO]/.test(kind) ? 'an' : 'a'} ${kind}`;
}

/**
 * Returns whether a value is an object with fields. Arrays, maps, bytes and promises are not. The check also works for
 * values from another realm, as under Jest.
 */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) return false;
  // Each of the checks below is a call into Node's native code.
  if (value.constructor === Object) return true;
  return !(types.isMap(value) || types.isSet(value) || types.isPromise(value) || types.isAnyArrayBuffer(value));
}

function numberIn(value: unknown): unknown {
  if (types.isDate(value)) return value.getTime();
  return typeof value === 'bigint' || (typeof value === 'string' && value.trim() !== '') ? Number(value) : value;
}

/** The rules that most arguments need. */
export const is = {
  anything: { allowed: 'any value', passes: (): boolean => true } as Rule,
  text: { allowed: 'a string', passes: (value: unknown): boolean => typeof value === 'string' } as Rule,
  function: { allowed: 'a function', passes: (value: unknown): boolean => typeof value === 'function' } as Rule,
  object: { allowed: 'an object', passes: isRecord } as Rule,
  bytes: { allowed: 'a Uint8Array', passes: types.isUint8Array } as Rule,
  finite: { allowed: 'a finite number', passes: Number.isFinite } as Rule,
  boolean: {
    allowed: 'true or false',
    passes: (value: unknown): boolean => typeof value === 'boolean',
    correct: (value: unknown): unknown =>
      value === 'true' || value === 1 ? true : value === 'false' || value === 0 ? false : value,
    mayBeUnset: true,
  } as Rule,
  /** Fractions and Infinity pass. */
  number: (min: number = Number.NEGATIVE_INFINITY): Rule => ({
    allowed: min === Number.NEGATIVE_INFINITY ? 'a number' : `a number, at least ${min}`,
    passes: (value) => typeof value === 'number' && value >= min,
    correct: numberIn,
  }),
  whole: (min: number, max: number = Number.MAX_SAFE_INTEGER): Rule => ({
    allowed: `a whole number${max === Number.MAX_SAFE_INTEGER ? `, at least ${min}` : ` from ${min} to ${max}`}`,
    passes: (value) => Number.isInteger(value) && (value as number) >= min && (value as number) <= max,
    correct: numberIn,
  }),
  oneOf: (...names: string[]): Rule => ({
    allowed: names.map((name) => `"${name}"`).join(' or '),
    passes: (value) => names.includes(value as string),
  }),
  listOf: (item: Rule): Rule => ({
    allowed: `an array, each item ${item.allowed}`,
    passes: (value) => Array.isArray(value) && Array.from(value).every((one) => item.passes(one)),
  }),
  /** Accepts an object that has all these methods. */
  having: (what: string, ...methods: string[]): Rule => ({
    allowed: `${what}: an object with the methods ${methods.join(', ')}`,
    passes: (value) => methods.every((name) => typeof (value as Record<string, unknown> | null)?.[name] === 'function'),
  }),
  either: (...rules: Rule[]): Rule => ({
    allowed: rules.map((rule) => rule.allowed).join(', or '),
    passes: (value) => rules.some((rule) => rule.passes(value)),
  }),
  required: (rule: Rule): Rule => ({ ...rule, isRequired: true }),
  harmless: (rule: Rule): Rule => ({ ...rule, isHarmless: true }),
  orUnset: (rule: Rule): Rule => ({ ...rule, mayBeUnset: true }),
};

/**
 * Returns the argument if it passes its rule. With `warn`, a mistake whose meaning is clear is corrected, and a wrong
 * value is ignored if the rule is marked as harmless.
 * @throws GantryError with `code`
 */
export function checkArgument<T>(name: string, value: T, rule: Rule, warn?: Warn, code: ErrorCode = 'CONFIG_VALUE'): T {
  if (rule.passes(value)) return value;
  const complaint = `${name} is ${value === undefined ? 'missing' : shown(value)}; it must be ${rule.allowed}`;
  const corrected = warn === undefined ? undefined : rule.correct?.(value);
  if (corrected !== undefined && rule.passes(corrected)) {
    warn!(`${complaint}, and is taken as ${shown(corrected)}`);
    return corrected as T;
  }
  const isIgnorable = rule.isHarmless || (rule.mayBeUnset && !value);
  if (warn === undefined || !isIgnorable || rule.isRequired) throw new GantryError(code, complaint);
  warn(`${complaint}, and is ignored`);
  return undefined as T;
}

export interface FieldCheck {
  /** Names the object in messages, such as "the options of a Producer". */
  readonly what: string;
  readonly warn: Warn;
  /** The default is CONFIG_VALUE. */
  readonly code?: ErrorCode;
  /** Returns what to say about a field that has no rule. By default, the most similar known field name is suggested. */
  readonly hint?: (name: string) => string | undefined;
}

type Row = Readonly<{ name: string; rule: Rule; isRequired: boolean }>;
const rowsByTable = new WeakMap<object, readonly Row[]>();

/** Each message that is sent is checked, and rows of one shape are much faster to walk than a table of differing rules. */
function rowsOf(table: Readonly<Record<string, Rule>>): readonly Row[] {
  let rows = rowsByTable.get(table);
  if (rows === undefined) {
    rows = Object.entries(table).map(([name, rule]) => ({ name, rule, isRequired: rule.isRequired === true }));
    rowsByTable.set(table, rows);
  }
  return rows;
}

/**
 * Returns a copy of an object with only the fields that are given and have a rule. A field without a rule causes a
 * warning, or an error if it resembles one that has a rule.
 * @throws GantryError
 */
export function checkFields<T extends object>(given: T, rules: Rules<T>, check: FieldCheck): T {
  const { what, warn, code } = check;
  const fields = checkArgument(what, given, is.object, undefined, code) as Record<string, unknown>;
  const table: Readonly<Record<string, Rule>> = rules;
  const checked: Record<string, unknown> = {};
  for (const { name, rule, isRequired } of rowsOf(table)) {
    const value = fields[name];
    if (!isRequired && (value === undefined || (value === null && !rule.passes(null)))) continue;
    const result = rule.passes(value) ? value : checkArgument(`${name} in ${what}`, value, rule, warn, code);
    if (result !== undefined) checked[name] = result;
  }
  for (const name of Object.keys(fields)) {
    if (Object.hasOwn(table, name) || fields[name] === undefined) continue;
    const hint = check.hint ? check.hint(name) : didYouMean(meantField(name, Object.keys(table)));
    if (hint !== undefined)
      throw new GantryError(code ?? 'CONFIG_VALUE', `${what} cannot have ${shown(name)}: ${hint}`);
    warn(`${shown(name)} in ${what} is ignored, since there is no such field`);
  }
  return checked as T;
}

function didYouMean(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `did you mean ${name}?`;
}

/** Other clients put a word before the same name, as in `useTLS` and `enableTrace`. */
function meantField(name: string, known: readonly string[]): string | undefined {
  return nearestName(name, known) ?? nearestName(name.replace(/^(use|enable|is|with)(?=[A-Z])/, ''), known);
}
