// Adjusts the saved tables to the queue offsets of a plan (kept-plan.ts), and to new physical offsets.

import { crc32, isJsonObject, type JsonObject, type JsonValue, type PrettyValue, prettyJson } from '../common/index.ts';
import { readWhole } from '../io/index.ts';
import { dlqTopic, REVIVE_GROUP, SCHEDULE_TOPIC } from '../protocol/index.ts';
import { boundsIn, PURGES_FILE } from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import { offsetsPath, splitReader } from './consumer-offsets.ts';
import { type KeptPlan, letterRange, splitQueue } from './kept-plan.ts';
import { queueKey } from './kept-queues.ts';
import type { StoreDirectory } from './store-directory.ts';

/** Returns where the record at a physical offset will be, or else the next one. */
export type NewPosition = (position: number) => number;

/** Returns the new value of an entry, or undefined to remove it. */
type Change = (value: JsonValue, key: string) => JsonValue | undefined;

export class KeptTables {
  /** The new text of each file that changes, by its path. */
  readonly texts: Map<string, string> = new Map();
  /** The ordered groups that forget which messages they have finished beyond their offset, as TOPIC@GROUP. */
  readonly repeating: Set<string> = new Set();
  readonly #store: StoreDirectory;
  readonly #plan: KeptPlan;

  constructor(store: StoreDirectory, plan: KeptPlan, newPosition: NewPosition) {
    const config = `${store.root}/config`;
    this.#store = store;
    this.#plan = plan;
    const offsets: Change = (queues, reader) =>
      mapped(queues, (offset, queueId) => this.#newOffset(reader, Number(queueId), Number(offset)));
    this.#change(offsetsPath(store), {
      offsetTable: offsets,
      lmqOffsetTable: (offset, reader) => this.#newOffset(reader, 0, Number(offset)),
    });
    this.#change(`${config}/gantryResets.json`, { table: offsets });
    this.#change(`${config}/delayOffset.json`, {
      offsetTable: (offset, level) => this.#newOffset(`${SCHEDULE_TOPIC}@`, Number(level) - 1, Number(offset)),
    });
    this.#change(`${config}/consumerOrderInfo.json`, {
      table: (queues, reader) => mapped(queues, (order, queueId) => this.#orderOf(reader, Number(queueId), order)),
    });
    this.#change(`${config}/gantryKeyOrders.json`, { table: (order, key) => this.#orderOf(...splitQueue(key), order) });
    this.#change(`${config}/gantryReplayed.json`, {
      table: (ranges, key) => this.#settledOf(key, ranges, newPosition),
    });

    const positions: Change = (entry) =>
      mapped(entry, (value, name) =>
        ['below', 'logEnd', 'position'].includes(name) ? newPosition(Number(value)) : value,
      );
    this.#change(`${config}/gantryTimerCopies.json`, { table: positions });
    this.#change(`${config}/gantryLosses.json`, { table: positions });
    this.#change(`${config}/${PURGES_FILE}`, {
      table: (entry) => ({
        bounds: boundsIn(entry as JsonObject).map((bound) => ({ ...bound, below: newPosition(bound.below) })),
      }),
    });
    const deleted = `${store.root}/gantry/deleted-topics.json`;
    this.#change(deleted, { ends: (end) => newPosition(Number(end)) }, JSON.stringify);
    this.#changeEpochs(newPosition);
  }

  #change(
    path: string,
    tables: Record<string, Change>,
    textOf = (json: JsonValue) => prettyJson(json as PrettyValue),
  ): void {
    const { json } = readConfigFile(this.#store.fs, path);
    if (json === undefined) return;
    const text = textOf(mapped(json, (table, name) => (name in tables ? mapped(table, tables[name]!) : table)));
    if (text !== textOf(json)) this.texts.set(path, text);
  }

  #newOffset(reader: string, queueId: number, offset: number): number {
    const { topic, group } = splitReader(reader);
    const queue = this.#plan.queues.get(queueKey({ topic, queueId }));
    // The revive group saves the last record that is done, not the next one.
    const step = group === REVIVE_GROUP ? 1 : 0;
    return queue === undefined || offset + step < 0 ? offset : queue.newOffset(offset + step) - step;
  }

  /** Without its state, an ordered group begins again at its offset, in the right order. */
  #orderOf(reader: string, queueId: number, order: JsonValue): JsonValue | undefined {
    const { topic, group } = splitReader(reader);
    const offset = Math.max(0, this.#plan.offsetOf(group, { topic, queueId }));
    if (this.#newOffset(reader, queueId, offset) === offset) return order;
    this.repeating.add(reader);
    return undefined;
  }

  /** Keeps what the ranges of settled dead letters say about the log. */
  #settledOf(key: string, ranges: JsonValue, newPosition: NewPosition): JsonValue | undefined {
    const [group, queueId] = splitQueue(key);
    const inLog = this.#plan.queues.get(queueKey({ topic: dlqTopic(group), queueId }))?.inLog ?? 0;
    const entries = Object.entries(ranges as JsonObject).flatMap(([range, position]) => {
      const [first, last] = letterRange(range);
      return last < inLog ? [] : [[first < inLog ? `${inLog}-${last}` : range, newPosition(Number(position))]];
    });
    return entries.length === 0 ? undefined : Object.fromEntries(entries);
  }

  /** A replica copies only bytes that belong to an epoch, so the first one must begin with the log. */
  #changeEpochs(newPosition: NewPosition): void {
    const { fs, given, root } = this.#store;
    const path = given.storePathEpochFile || `${root}/epochFileCheckpoint`;
    const epochs = [
      ...Buffer.from(readWhole(fs, path) ?? [])
        .toString()
        .matchAll(/^(\d+)-(\d+)\r?$/gm),
    ];
    const lines = epochs
      .map(([, epoch, start], i) => `${epoch}-${newPosition(i === 0 ? 0 : Number(start))}\n`)
      .join('');
    if (epochs.length > 0) this.texts.set(path, `${epochs.length}\n${crc32(Buffer.from(lines))}\n${lines}`);
  }
}

/** Returns the physical offsets that the tables name. */
export function positionsInTables(store: StoreDirectory, plan: KeptPlan): number[] {
  const named = new Set<number>();
  new KeptTables(store, plan, (position) => {
    named.add(position);
    return position;
  });
  return [...named];
}

function mapped(table: JsonValue, change: Change): JsonValue {
  if (!isJsonObject(table)) return table;
  const entries = Object.entries(table).map(([key, value]) => [key, change(value, key)] as const);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined)) as JsonObject;
}
