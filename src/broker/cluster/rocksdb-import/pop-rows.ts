// Reads kvStore, which has a row for each popped, unacknowledged message (docs/formats/waiting-messages.md).

import { attempt, type Logger, timeText, viewOf, writeI64 } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { type Database, type Family, isDamage, openDatabase } from '../../../io/rocksdb/index.ts';
import type { Receipt } from '../../consume/popped/tracker.ts';
import { END_MS, readableAfter, timeKey, timeOfKey } from './damaged-blocks.ts';

const PAGE_ROWS = 1024;

/** RocketMQ calls this PopConsumerRecord. */
export interface PopRow {
  readonly popTime: number;
  readonly groupId: string;
  readonly topicId: string;
  readonly queueId: number;
  readonly invisibleTime: number;
  readonly offset: number;
  /** How often the broker has failed to store a retry of this message. */
  readonly attemptTimes: number;
  readonly suspend?: boolean;
  readonly gantryLease?: boolean;
  readonly gantryFailed?: boolean;
  readonly gantryLastError?: string;
  readonly gantryMembers?: boolean;
}

export class PopRows {
  /** Whether a row was left out because it is corrupt. */
  isDamaged = false;
  readonly #logger: Logger;
  readonly #database: Database;
  readonly #family: Family;

  /** Changes nothing in the folder. @throws GantryError CONFIG_UNSUPPORTED, STORE_DAMAGED, IO */
  constructor({ fs, logger }: { fs: FileSystem; logger: Logger }, path: string) {
    this.#logger = logger;
    this.#database = openDatabase({ fs }, path, {
      families: { default: {}, popState: {} },
      readOnly: true,
      damageLogger: logger,
      neededBy: `importing the unfinished pops in ${path}`,
    });
    this.#family = this.#database.family('popState');
  }

  /** Returns whether the delivery with this receipt has a row. A row that can't be read counts as missing. */
  has({ group, handle, queueId, topic }: Receipt, offset: number): boolean {
    const dueMs = handle.popTime + handle.invisibleTimeMs;
    const key = Buffer.concat([timeKey(dueMs), Buffer.from(`${group}@${topic}@qqqq@oooooooo`)]);
    viewOf(key).setInt32(key.length - 13, queueId);
    writeI64(viewOf(key), key.length - 8, offset);
    return attempt(() => this.#database.getSync(this.#family, key)) !== undefined;
  }

  /** Yields all rows in the order of their deadlines. Those that are corrupt are logged and left out. */
  async *pages(): AsyncGenerator<PopRow[]> {
    for (let from: Buffer | undefined = timeKey(0); from !== undefined;) {
      const rows: PopRow[] = [];
      from = await this.#read(from, rows);
      yield rows;
    }
  }

  /** Returns the key at which the next page begins, or undefined at the end. */
  async #read(from: Buffer, rows: PopRow[]): Promise<Buffer | undefined> {
    let last = from;
    try {
      await this.#database.scan(this.#family, { from }, (key, value) => {
        last = Buffer.from(key);
        const row = decodeRow(value);
        if (row !== undefined) return rows.push(row) < PAGE_ROWS;
        this.report(`${this.#database.path}: the row ${key.toString('hex', 0, 500)} describes no popped message`);
        return true;
      });
      return rows.length < PAGE_ROWS ? undefined : Buffer.concat([last, Buffer.alloc(1)]);
    } catch (error) {
      if (!isDamage(error)) throw error;
      const lostMs = Math.min(timeOfKey(last), END_MS);
      const nextMs = await readableAfter(this.#database, this.#family, lostMs, END_MS);
      const range = `from ${timeText(lostMs)} ${nextMs < END_MS ? `to ${timeText(nextMs)}` : 'on'}`;
      this.report(`popped messages that were due ${range} may not come back: ${error.message}`);
      return nextMs < END_MS ? timeKey(nextMs) : undefined;
    }
  }

  report(damage: string): void {
    this.isDamaged = true;
    this.#logger.error(damage);
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}

function decodeRow(value: Buffer): PopRow | undefined {
  return attempt(() => {
    const row = JSON.parse(value.toString()) as PopRow;
    const counts = [row.popTime, row.queueId, row.offset, row.attemptTimes];
    if (!counts.every((count) => Number.isSafeInteger(count) && count >= 0)) return undefined;
    if (typeof row.groupId !== 'string' || typeof row.topicId !== 'string') return undefined;
    return Number.isInteger(row.invisibleTime) ? row : undefined;
  });
}
