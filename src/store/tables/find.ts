// Finds the current copy of a table. A store may have several, because RocketMQ leaves the old copy behind when it
// imports a table, or when its settings name another layout.
//
// One copy is taken whole. A merge would bring deleted entries back, and undo a reset to an earlier offset.

import { errorText, GantryError, type JsonObject, silentLogger } from '../../common/index.ts';
import { savedBrokerName } from '../index.ts';
import { readFiles } from './files.ts';
import {
  type CheckEntry,
  IMPORTED,
  layoutsIn,
  type TableCopy,
  type TableDependencies,
  type TableLayout,
  type TableName,
  type TableSettings,
  tableFileName,
  versionOf,
} from './layouts.ts';
import { readRows } from './rows.ts';

export interface FoundTable extends TableCopy {
  /** Has the error of each layout whose copy can't be read. */
  readonly unreadable: ReadonlyMap<TableLayout, unknown>;
  /** Notes for the operator on the copies that are not used. */
  readonly notes: readonly string[];
}

/**
 * Returns the table as a broker with these settings would take it, or undefined if no layout has it. Changes nothing.
 * @throws GantryError if the copy that may be the current one can't be read, or if it is not clear which one that is.
 */
export function readTable(
  deps: TableDependencies,
  root: string,
  name: TableName,
  settings: TableSettings = {},
  check?: CheckEntry,
): FoundTable | undefined {
  const found: TableCopy[] = [];
  const unreadable = new Map<TableLayout, unknown>();
  for (const layout of layoutsIn(deps.fs, root, [name])) {
    try {
      const copy =
        layout === 'json'
          ? readFiles(deps, root, name, settings.hasLightFile, check)
          : readRows(deps, root, layout, name, check);
      if (copy !== undefined) found.push(copy);
    } catch (error) {
      unreadable.set(layout, error);
    }
  }
  // A JSON file that was exported from a database is used only if there is no other copy.
  const copies = found.length + unreadable.size > 1 ? found.filter((copy) => copy.isExport !== true) : found;
  let copy = copies.length > 1 ? currentCopy(deps, root, name, settings, copies) : copies[0];
  if (unreadable.size > 0) {
    if (found.length === 0 && !unreadable.has('json')) copy = unwrittenTable(deps, root, name, settings);
    // Only a leftover may be unreadable: the settings don't name it, and the copy that is used is one that a broker with
    // these settings runs on.
    const isInUse = copy?.layout === 'json' || copy?.layout === (settings.layout ?? 'json');
    if (!isInUse || unreadable.has(settings.layout ?? 'json')) throw [...unreadable.values()].at(-1);
  }
  if (copy === undefined) return undefined;
  const notes = [
    ...copies.filter((other) => other !== copy).map(({ path }) => `${path} is outdated, and ${copy.path} is used`),
    ...unreadable.values().map((error) => {
      const used = found.length === 0 ? `the table ${name} has no file, and begins empty` : `${copy.path} is used`;
      return `${used}. Another copy may be newer, but cannot be read: ${errorText(error)}`;
    }),
  ];
  return { ...copy, unreadable, notes };
}

/**
 * A broker writes no file for a table that has never changed. So if it has run on the JSON files, which the file of
 * topics shows, a missing file means an empty table.
 */
function unwrittenTable(
  deps: TableDependencies,
  root: string,
  name: TableName,
  { layout, hasLightFile }: TableSettings,
): TableCopy | undefined {
  if (layout === undefined || readFiles(deps, root, 'topics')?.isExport !== false) return undefined;
  return { layout: 'json', path: `${root}/config/${tableFileName(name, hasLightFile)}`, json: {}, damaged: [] };
}

const timeOf = (copy: TableCopy): number => versionOf(copy.json).timestamp;

/** The copies are in the order of `TABLE_LAYOUTS`. */
function currentCopy(
  deps: TableDependencies,
  root: string,
  name: TableName,
  settings: TableSettings,
  copies: readonly TableCopy[],
): TableCopy {
  const [file, v2] = (['json', 'v2'] as const).map((wanted) => copies.find(({ layout }) => layout === wanted));
  // With configManagerVersion=v2, RocketMQ ignores the files that Gantry has left, and begins with empty tables.
  const hasGantryRun = savedBrokerName(deps.fs, root) !== undefined || deps.fs.stat(`${root}/${IMPORTED}`);
  if (file && v2 && hasGantryRun && timeOf(file) !== timeOf(v2)) refuse(file, v2);
  const ahead = copies.find((one) => copies.every((other) => other === one || hasGoneOn(one, other)));
  if (ahead !== undefined) return ahead;
  // The version of the offsets changes only after many commits. That of the topics tells which layout was used last.
  const ofTopics =
    name === 'topics' ? undefined : readTable({ ...deps, logger: silentLogger }, root, 'topics', settings);
  const beside = copies.find(({ layout }) => layout === ofTopics?.layout);
  if (beside !== undefined) return beside;
  const newest = copies.toSorted((a, b) => timeOf(a) - timeOf(b)).at(-1)!;
  const named = copies.find(({ layout }) => layout === settings.layout) ?? newest;
  if (v2 && timeOf(named) < timeOf(newest)) refuse(named, newest);
  return named;
}

/** When RocketMQ imports a table, it goes on counting from that table's version. Layout v2 imports nothing. */
function hasGoneOn(one: TableCopy, from: TableCopy): boolean {
  if (one.layout === 'v2' || from.layout === 'v2') return false;
  return versionOf(one.json).counter > versionOf(from.json).counter && timeOf(one) >= timeOf(from);
}

function refuse(one: TableCopy, other: TableCopy): never {
  const steps = [one, other].map((kept, i) => {
    const { layout, path } = [other, one][i]!;
    const files =
      'topics.json, subscriptionGroup.json, consumerOffset.json and lmqConsumerOffset.json, with their .bak,';
    return `To go on with ${kept.path}, move ${layout === 'json' ? files : path} out of the folder config`;
  });
  throw new GantryError(
    'CONFIG_FILE',
    `${one.path} and ${other.path} differ, and either may be the right one, because a Java broker with ` +
      `configManagerVersion=v2 reads only config/rdb. ${steps.join('. ')}`,
  );
}

/** Raises a counter of 0 to 1, because RocketMQ never imports a table whose counter is 0. */
export function importable(json: JsonObject): JsonObject {
  const version = versionOf(json);
  return version.counter > 0 ? json : { ...json, dataVersion: { ...version, counter: 1 } };
}
