// Formats config/*.json as fastjson2 2.0.59 does, byte for byte. Only the order of map entries differs.
//
//   one TAB a level, `"name":value` without a blank after the colon, no newline at the end
//   a bean's fields in alphabetical order, null and undefined left out          (here: a plain object)
//   a map's entries in the map's own order, integer keys bare                   (here: a Map; empty is `{}`)
//   a list of texts or beans with one element a line, a long[] on one line      (here: arrays)
//   an empty list of beans or texts as a line that holds only its TABs

/** These values can be written. */
export type PrettyValue =
  | string
  | number
  | bigint
  | boolean
  | null
  | undefined
  | readonly number[]
  | readonly string[]
  | readonly PrettyBean[]
  | ReadonlyMap<string, PrettyValue>
  | ReadonlyMap<number, PrettyValue>
  | PrettyBean;

export interface PrettyBean {
  readonly [field: string]: PrettyValue;
}

/** Returns `value` as fastjson2 writes it when it is nested `depth` levels inside a document. */
export function prettyJson(value: PrettyValue, depth = 0): string {
  if (typeof value === 'string') return quote(value);
  if (typeof value !== 'object' || value === null) return String(value ?? null);
  if (Array.isArray(value)) return prettyList(value as readonly PrettyValue[], depth);
  return block('{', '}', prettyEntries(value as PrettyBean | ReadonlyMap<string | number, PrettyValue>, depth), depth);
}

/** Formats `"name":value` or `7:value`, for callers that build a large document in pieces. */
export function prettyEntry(key: string | number, value: PrettyValue, depth: number): string {
  return `${typeof key === 'number' ? key : quote(key)}:${prettyJson(value, depth)}`;
}

/** Formats a large table entry by entry. An undefined entry writes nothing, and lets the caller pause. */
export class PrettyTable {
  readonly entries: Iterable<readonly [string, unknown] | undefined>;
  readonly toValue: (entry: unknown, key: string) => PrettyValue;

  private constructor(entries: PrettyTable['entries'], toValue: PrettyTable['toValue']) {
    this.entries = entries;
    this.toValue = toValue;
  }

  static of<T>(
    entries: Iterable<readonly [string, T] | undefined>,
    toValue: (entry: T, key: string) => PrettyValue,
  ): PrettyTable {
    return new PrettyTable(entries, toValue as PrettyTable['toValue']);
  }
}

/** Holds the content of a file, by field. */
export interface PrettyDocument {
  readonly [field: string]: PrettyValue | PrettyTable;
}

/** Yields a document's text in pieces that are each quick to format. */
export function* prettyDocument(document: PrettyDocument): Generator<string> {
  let before = '{';
  for (const name of Object.keys(document).sort()) {
    const value = document[name];
    if (value === undefined || value === null) continue;
    yield `${before}\n${indent(1)}`;
    before = ',';
    if (value instanceof PrettyTable) yield* tablePieces(name, value);
    else yield prettyEntry(name, value, 1);
  }
  yield before === '{' ? '{}' : '\n}';
}

function* tablePieces(name: string, { entries, toValue }: PrettyTable): Generator<string> {
  yield `${quote(name)}:{`;
  let first = true;
  for (const next of entries) {
    if (next === undefined) {
      yield '';
      continue;
    }
    const [key, entry] = next;
    yield `${first ? '' : ','}\n${indent(2)}${prettyEntry(key, toValue(entry, key), 2)}`;
    first = false;
  }
  yield first ? '}' : `\n${indent(1)}}`;
}

/** Returns the TABs that begin a line `depth` levels inside a document. */
function indent(depth: number): string {
  return '\t'.repeat(depth);
}

function prettyEntries(
  value: PrettyBean | ReadonlyMap<string | number, PrettyValue>,
  depth: number,
): readonly string[] {
  const lines: string[] = [];
  if (value instanceof Map) {
    for (const [key, entry] of value as ReadonlyMap<string | number, PrettyValue>) {
      lines.push(prettyEntry(key, entry, depth + 1));
    }
    return lines;
  }
  const bean = value as PrettyBean;
  for (const name of Object.keys(bean).sort()) {
    const field = bean[name];
    if (field !== undefined && field !== null) lines.push(prettyEntry(name, field, depth + 1));
  }
  return lines;
}

function prettyList(list: readonly PrettyValue[], depth: number): string {
  if (list.length > 0 && list.every((one) => typeof one === 'number' || typeof one === 'bigint')) {
    return `[${list.join(',')}]`;
  }
  if (list.length === 0) return `[\n${indent(depth + 1)}\n${indent(depth)}]`;
  return block(
    '[',
    ']',
    list.map((element) => prettyJson(element, depth + 1)),
    depth,
  );
}

function block(open: string, close: string, lines: readonly string[], depth: number): string {
  if (lines.length === 0) return open + close;
  const margin = `\n${indent(depth + 1)}`;
  return `${open}${margin}${lines.join(`,${margin}`)}\n${indent(depth)}${close}`;
}

/** Like JSON.stringify, fastjson2 escapes only what JSON requires. The two differ only for lone surrogates. */
function quote(text: string): string {
  return JSON.stringify(text);
}
