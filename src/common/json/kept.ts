// Preserves what this version can't represent in a JSON file: fields and values of a newer RocketMQ, and integers
// beyond 2^53. They are noted on reading and restored on writing, as long as their object still exists.

import type { JsonObject, JsonValue } from './parse.ts';
import { type PrettyBean, type PrettyDocument, PrettyTable, type PrettyValue, prettyJson } from './pretty.ts';

export interface Kept {
  /** `stood` is the number or text as it was in the file, and `taken` is the value that this version read it as. */
  readonly value?: { readonly stood: bigint | string; readonly taken: PrettyValue };
  /** Holds the fields that this version doesn't know. */
  readonly unknown?: PrettyBean;
  /** Holds the preserved parts of children: fields and entries by their name, and list elements by their text. */
  readonly inner?: Map<string, Kept>;
}

type Written = PrettyValue | PrettyTable | PrettyDocument;

/**
 * `source` is what a file held, and `written` is what this version would write for it. Returns the parts of `source`
 * that would be lost, or undefined if there are none.
 */
export function keptOf(source: JsonValue | undefined, written: Written): Kept | undefined {
  const isTaken =
    (typeof source === 'bigint' && typeof written === 'number') ||
    (typeof source === 'string' && typeof written === 'string' && source !== written);
  if (isTaken) return { value: { stood: source, taken: written } };
  if (typeof source !== 'object' || source === null || typeof written !== 'object' || written === null) {
    return undefined;
  }
  const inner = new Map<string, Kept>();
  const unknown: Array<[string, PrettyValue]> = [];
  const look = (name: string, from: JsonValue | undefined, to: Written): void => {
    const kept = keptOf(from, to);
    if (kept !== undefined) inner.set(name, kept);
  };
  if (Array.isArray(source)) {
    if (!Array.isArray(written) || written.length !== source.length) return undefined;
    for (const [i, element] of source.entries()) look(prettyJson(written[i]), element, written[i]);
  } else if (source instanceof Map || Array.isArray(written)) {
    return undefined;
  } else if (written instanceof PrettyTable) {
    for (const next of written.entries) {
      if (next === undefined) continue;
      const from = fieldOf(source, next[0]);
      // Skip tables of plain numbers: offset files have very many of them.
      if (hasMoreThanNumbers(from)) look(next[0], from, written.toValue(next[1], next[0]));
    }
  } else if (written instanceof Map) {
    for (const [key, entry] of written) look(String(key), fieldOf(source, String(key)), entry);
  } else {
    for (const [name, field] of Object.entries(source)) {
      if (Object.hasOwn(written, name)) look(name, field, (written as PrettyDocument)[name]);
      else if (field !== null) unknown.push([name, field as PrettyValue]);
    }
  }
  if (inner.size === 0 && unknown.length === 0) return undefined;
  return { inner, unknown: Object.fromEntries(unknown) };
}

/** Returns `value` with the preserved parts restored. */
export function withKept<T extends Written>(value: T, kept: Kept | undefined): T {
  return kept === undefined ? value : (merged(value, kept) as T);
}

/** Yields the paths of the fields that this version doesn't know. */
export function* unknownFields({ unknown, inner }: Kept, path = ''): Generator<string> {
  for (const name of Object.keys(unknown ?? {})) yield `${path}${name}`;
  for (const [name, kept] of inner ?? []) yield* unknownFields(kept, `${path}${name}.`);
}

function merged(value: Written, { value: word, unknown, inner = new Map() }: Kept): Written {
  if (word !== undefined) return value === word.taken ? word.stood : value;
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof PrettyTable) {
    const { entries, toValue } = value;
    return PrettyTable.of(noting(entries, inner), (entry, key) => withKept(toValue(entry, key), inner.get(key)));
  }
  if (Array.isArray(value)) return value.map((one) => withKept(one, inner.get(prettyJson(one))));
  const withInner = <K>([key, field]: [K, Written]): [K, Written] => [key, withKept(field, inner.get(String(key)))];
  if (value instanceof Map) return new Map([...value].map(withInner)) as PrettyValue;
  return Object.fromEntries([
    ...Object.entries(value).map(withInner),
    ...Object.entries(unknown ?? {}),
  ]) as PrettyDocument;
}

/** Yields the entries, then drops the preserved parts of all entries that were not among them. */
function* noting(entries: PrettyTable['entries'], inner: Map<string, Kept>): PrettyTable['entries'] {
  const there = new Set<string>();
  for (const next of entries) {
    if (next !== undefined && inner.has(next[0])) there.add(next[0]);
    yield next;
  }
  for (const key of inner.keys()) if (!there.has(key)) inner.delete(key);
}

function fieldOf(object: JsonObject, name: string): JsonValue | undefined {
  return Object.hasOwn(object, name) ? object[name] : undefined;
}

function hasMoreThanNumbers(value: JsonValue | undefined): boolean {
  if (typeof value !== 'object' || value === null) return typeof value === 'bigint';
  for (const field of Object.values(value)) if (typeof field !== 'number') return true;
  return false;
}
