// Merges a table's copies from several layouts into one. RocketMQ does not remove the old copy when the layout changes.

import { type JsonObject, type JsonValue, listText, toJson } from '../../common/index.ts';
import { ENTRY_FIELDS, objectOf, type TableCopy, type TableLayout, type TableName, versionOf } from './layouts.ts';

/**
 * Says how another copy is merged into the one that the settings name:
 *
 *   replaces   only the other copy's entries stay
 *   wins       both copies' entries stay, and where both have one, the other copy's is used
 *   adds       the other copy only adds missing entries, and moves offsets forward
 *   outdated   the other copy is ignored
 */
type Verdict = 'replaces' | 'wins' | 'adds' | 'outdated';

/**
 * For each layout, lists the layouts from which RocketMQ imports a table. It does so if the source's data version has a
 * greater counter. The imported table then goes on counting from that value.
 */
const IMPORTS: Record<TableLayout, readonly TableLayout[]> = { json: [], v1: ['json'], single: ['json', 'v1'], v2: [] };
/** One note names at most this many entries. */
const NAMED = 10;

function judge(own: TableCopy, other: TableCopy): Verdict {
  const ours = versionOf(own.json);
  const theirs = versionOf(other.json);
  const isImported = IMPORTS[own.layout].includes(other.layout);
  if (isImported && theirs.counter > ours.counter) return 'wins';
  // Offsets get a new version only after many commits. So two copies may differ although their versions are equal or
  // missing.
  if (theirs.timestamp === ours.timestamp || theirs.timestamp === 0 || ours.timestamp === 0) return 'adds';
  if (theirs.timestamp < ours.timestamp) return 'outdated';
  if (isImported && theirs.counter < ours.counter) return 'adds';
  const hasImported = IMPORTS[other.layout].includes(own.layout) && ours.counter > 0 && theirs.counter > ours.counter;
  return hasImported ? 'replaces' : 'wins';
}

/** The result has a higher data version than every copy. The notes name all entries on which the copies disagree. */
export function mergeCopies(
  name: TableName,
  own: TableCopy,
  others: readonly TableCopy[],
): { json: JsonObject; notes: string[] } {
  if (others.length === 0) return { json: own.json, notes: [] };
  const json = { ...own.json };
  for (const other of others) {
    const verdict = judge(own, other);
    for (const field of ENTRY_FIELDS[name]) {
      const ours = objectOf(json[field]);
      const theirs = objectOf(other.json[field]);
      if (verdict === 'replaces') json[field] = theirs;
      else if (verdict !== 'outdated') json[field] = join(ours, theirs, chooser(name, verdict));
    }
  }
  const copies = [own, ...others];
  const highest = (field: 'counter' | 'stateVersion' | 'timestamp'): number =>
    Math.max(...copies.map((copy) => versionOf(copy.json)[field]));
  json['dataVersion'] = {
    counter: highest('counter') + 1,
    stateVersion: highest('stateVersion'),
    timestamp: highest('timestamp') + 1,
  };
  return {
    json,
    notes: copies.flatMap((copy) => ENTRY_FIELDS[name].flatMap((field) => differences(copy, json, field))),
  };
}

type Choose = (ours: JsonValue, theirs: JsonValue) => JsonValue;

function chooser(name: TableName, verdict: 'wins' | 'adds'): Choose {
  if (name !== 'consumerOffsets') return (ours, theirs) => (verdict === 'wins' ? theirs : ours);
  const offset: Choose = (ours, theirs) => (verdict === 'wins' || Number(theirs) > Number(ours) ? theirs : ours);
  return (ours, theirs) => join(objectOf(ours), objectOf(theirs), offset);
}

function join(ours: JsonObject, theirs: JsonObject, choose: Choose): JsonObject {
  const joined = new Map(Object.entries(ours));
  for (const [key, entry] of Object.entries(theirs)) {
    joined.set(key, joined.has(key) ? choose(ours[key]!, entry) : entry);
  }
  return Object.fromEntries(joined);
}

function differences(copy: TableCopy, merged: JsonObject, field: string): string[] {
  const had = objectOf(copy.json[field]);
  const has = objectOf(merged[field]);
  const kinds = {
    'left out, because a newer copy lacks them': Object.keys(had).filter((key) => !Object.hasOwn(has, key)),
    'taken from another copy': Object.keys(has).filter(
      (key) => !Object.hasOwn(had, key) || toJson(had[key]) !== toJson(has[key]),
    ),
  };
  return Object.entries(kinds).flatMap(([what, keys]) =>
    keys.length === 0 ? [] : [`${copy.path}: entries of ${field} are ${what}: ${listText(keys, NAMED)}`],
  );
}
