// What a kind of primary state declares about itself (docs/design/replication.md). The change feed, the journal and
// the backup know nothing else about it.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import type { Clock, JsonObject } from '../../../../common/index.ts';
import type { ConfigManager } from '../../../base/config-manager.ts';
import { forEachInTurns } from '../../../base/in-turns.ts';
import { readObject } from '../../../base/json-fields.ts';
import type { PeerBroker } from '../role/peer-broker.ts';

export interface Entries {
  /** The entries may change while this is read. */
  keys(): Iterable<string>;
  /** Returns the entry as a value for `toJson`, or undefined if there is none. */
  entry(key: string): unknown;
  /**
   * Calls `listener` whenever an entry is added, changed or removed. A routine change is one that clients make all the
   * time, such as the commit of an offset.
   */
  whenChanged(listener: (key: string, isRoutine?: boolean) => void): void;
}

/** Entries that a copy adopts one by one. */
export interface KeyedTable extends Entries {
  /** Undefined removes the entry. @throws on invalid content. */
  adoptEntry(key: string, json: JsonObject | undefined): void;
}

/** What another broker, or a record of the journal, says about one kind. */
export interface Part {
  /** A removed entry is null. The object has no prototype. */
  readonly entries: JsonObject;
  /** The keys of `entries`, collected answer by answer. Listing 100,000 at once would block the event loop. */
  readonly keys: string[];
  /** Whether the other broker has no entries but these. */
  readonly isWhole: boolean;
  /** The other fields of its answer. A record of the journal has none. */
  readonly fields: JsonObject | undefined;
}

export interface StateKind {
  /** The field that holds its entries in answers and in the journal. */
  readonly name: string;
  /** Names it in findings. */
  readonly title: string;
  /** Whether it describes messages, and so must not arrive before them. */
  readonly needsLog: boolean;
  /** Only super users get it, and the journal encrypts it. */
  readonly isSecret?: true;
  readonly entries?: Entries;
  /** The change feed sends only its `fields`, and its entries are for the journal alone. */
  readonly feedsOnlyFields?: true;
  /** Returns fields for every answer, each as JSON text. Statistics are wanted only now and then. */
  fields?(withStatistics: boolean): Record<string, string | undefined>;
  /** Without this, the kind is only in the backup. `peer` is undefined in a replay of the journal. */
  adopt?(part: Part, peer: PeerBroker | undefined): Promise<void> | void;
  /** Adopts only the progress that is ahead of this broker's. A master that returns to its slaves does that. */
  advance?(part: Part): Promise<void> | void;
  /**
   * Gets the kind with RocketMQ's requests, from a broker whose change feed lacks it. `seen` is for the kind to
   * remember what it has fetched from this peer. Returns undefined if there is nothing new.
   */
  fetch?(peer: PeerBroker, seen: { version?: string }): Promise<Part | undefined>;
  /** The tables that save it. Without any, a change is durable when `adopt` or the request ends. */
  readonly tables?: readonly ConfigManager[];
  /** Saves what a new copy has adopted, for a kind that has no tables and saves itself only now and then. */
  saveSnapshot?(): Promise<void>;
  /** Its files in a backup. By default these are its tables. */
  files?(): Iterable<TableSource>;
}

/**
 * Yields the keys of a part. Those of `own` that a whole part lacks come first, since they are to be removed. For each
 * other key of `own` it yields undefined, so that the caller can pause.
 */
export function* keysOf({ entries, isWhole, keys }: Part, own: Pick<Entries, 'keys'>): Generator<string | undefined> {
  if (isWhole) for (const key of own.keys()) yield key in entries ? undefined : key;
  yield* keys;
}

/** Calls `look` for each key of `keysOf`, between other work. */
export function forEachKey(
  clock: Clock,
  part: Part,
  own: Pick<Entries, 'keys'>,
  look: (key: string) => void,
): Promise<void> {
  return forEachInTurns(clock, keysOf(part, own), (key) => key !== undefined && look(key));
}

export function adoptEntries(clock: Clock, part: Part, table: KeyedTable): Promise<void> {
  return forEachKey(clock, part, table, (key) => table.adoptEntry(key, readObject(part.entries, key)));
}

export function wholePart(entries: JsonObject | undefined, fields: JsonObject = {}): Part {
  const part: Part = { entries: Object.create(null), keys: [], isWhole: true, fields };
  for (const key of Object.keys(entries ?? {})) setEntry(part, key, entries![key]!);
  return part;
}

export function setEntry({ entries, keys }: Part, key: string, value: JsonObject[string]): void {
  if (!(key in entries)) keys.push(key);
  entries[key] = value;
}

/** A master that has this kind moves consumers back after any loss. RocketMQ lacks it. */
export const LOSSES = 'losses';
