// Reads which messages a group that is ordered by key has finished (docs/formats/config-files.md, "Open keys"). In
// doubt, a message counts as unfinished.

import type { JsonObject } from '../common/index.ts';
import { PropertyName, type StoredMessage } from '../message/index.ts';
import { isRetryTopic } from '../protocol/index.ts';
import { PackedRows } from '../store/tables/index.ts';

const FIELDS = 9;
const OFFSET_FIELD = 0;
const NAME_BYTES_FIELD = 4;
/** A broker shortens longer keys. */
const COMPARED_CHARS = 99;
const GO_KEY_PROPERTY = 'SHARDING_KEY';

export class FinishedKeys {
  readonly #scanned: number = 0;
  /** The first unfinished offset of each open key. The empty name stands for the messages without a key. */
  readonly #open = new Map<string, number>();

  /** `entry` is from gantryKeyOrders.json, and `offset` is the group's. */
  constructor(entry: JsonObject, offset: number) {
    const rows = new PackedRows(FIELDS, Buffer.from(String(entry['keys'] ?? ''), 'base64'));
    let count = 0;
    for (; rows.at < rows.bytes.length && rows.read(); count++) {
      const name = rows.bytes.toString('utf8', rows.at, rows.at + rows.row[NAME_BYTES_FIELD]!);
      const key = name.startsWith('\u0002') ? '' : compared(name);
      rows.at += rows.row[NAME_BYTES_FIELD]!;
      this.#open.set(key, Math.min(rows.row[OFFSET_FIELD]!, this.#open.get(key) ?? Number.POSITIVE_INFINITY));
    }
    // A reset to an offset before all keys makes the entry void.
    const isValid = count === Number(entry['open']) && this.#open.values().some((first) => first <= offset);
    if (isValid) this.#scanned = Number(entry['scanned']);
  }

  has({ properties, queueOffset, topic }: StoredMessage): boolean {
    const own = properties.get(PropertyName.SHARDING_KEY);
    const keys = own && !isRetryTopic(topic) ? [own] : [own ?? properties.get(GO_KEY_PROPERTY) ?? '', ''];
    return (
      queueOffset < this.#scanned && keys.every((key) => queueOffset < (this.#open.get(compared(key)) ?? Infinity))
    );
  }
}

function compared(key: string): string {
  return key.slice(0, COMPARED_CHARS).toWellFormed();
}
