// Reads the messages that entries of the timer log point to, many in one read.

import { type Clock, errorText, within } from '../../../common/index.ts';
import { GetResult, type MessageStore } from '../../../store/index.ts';
import { copyLater } from '../../base/store-reads.ts';
import type { DueUnits } from './due-units.ts';
import type { TimerRecord } from './timer-record.ts';

/** The limits of one read. */
const MAX_MESSAGES = 128;
const MAX_BYTES = 1024 * 1024;
const KEPT_BYTES = 4 * MAX_BYTES;
/**
 * How long the delivery of a slot of the timer wheel waits for a message from the cold tier. After that the message is
 * postponed, so that it does not delay the messages on the local disk. All other messages in the cold tier are
 * postponed too, until the slow read has ended.
 */
const OLDER_MS = 3000;
const MAX_LATE_READS = 8 * MAX_MESSAGES;
const NO_ANSWER: Missing = { isLater: true, isCold: true, reason: 'the bucket does not answer' };
const NO_BYTES = new Uint8Array(0);

/**
 * Why a message that waits in the timer could not be read. If `isLater` is true, the problem is temporary. Otherwise
 * the message is gone for good.
 */
export interface Missing {
  readonly isLater: boolean;
  /** Whether the message is in the cold tier, and the bucket can't be read at the moment. */
  readonly isCold?: boolean;
  readonly reason: string;
}

/**
 * Holds the timed messages that one read has fetched from the log, in the order of `due`. It is valid until the next
 * read.
 */
export class Fetched {
  readonly due: DueUnits;
  /** The index in `due` of the first message of this read. */
  readonly from: number;
  readonly #missing: Array<Missing | undefined> = [];
  readonly #bytes: Uint8Array[] = [];
  readonly #starts: number[] = [];

  constructor(due: DueUnits, from: number) {
    this.due = due;
    this.from = from;
  }

  get length(): number {
    return this.#missing.length;
  }

  /** Appends a placeholder for the next message, with the reason why its record is not available. */
  push(missing: Missing): void {
    this.#missing.push(missing);
    this.#bytes.push(NO_BYTES);
    this.#starts.push(0);
  }

  lacks(k: number, missing: Missing): void {
    this.#missing[k] = missing;
  }

  /** Notes that the record of this read's message number `k` begins at `start` in `bytes`. */
  lies(k: number, bytes: Uint8Array, start: number): void {
    this.#missing[k] = undefined;
    this.#bytes[k] = bytes;
    this.#starts[k] = start;
  }

  /** Loads this read's message number `k` into `message`. Returns the reason if its record is not available. */
  open(k: number, message: TimerRecord): Missing | undefined {
    const missing = this.#missing[k];
    if (missing !== undefined) return missing;
    const i = this.from + k;
    const start = this.#starts[k]!;
    const size = this.due.sizes[i]!;
    const isThere =
      message.open(this.#bytes[k]!, start, start + size) &&
      message.storeSize === size &&
      message.physicalOffset === this.due.offsets[i];
    if (!isThere) return gone('what lies there is not its record');
    return message.isOfTimer ? undefined : gone('a message of another topic lies there');
  }
}

export class RecordFetch {
  readonly #store: MessageStore;
  readonly #result = new GetResult();
  #bytes: Uint8Array = new Uint8Array(MAX_BYTES);

  readonly #clock: Clock;
  /**
   * The reads from the cold tier that have timed out, by physical offset. The next attempt reuses their results, so
   * that delivery makes progress even with a slow bucket.
   */
  readonly #late = new Map<number, Promise<Uint8Array | Missing>>();
  /** The number of timed-out reads from the cold tier that are still running. */
  #unanswered = 0;

  constructor(store: MessageStore, clock: Clock) {
    this.#clock = clock;
    this.#store = store;
  }

  /** Reads the timed messages that `due` points to, beginning at the index `from`, as many as fit into one read. */
  async read(due: DueUnits, from: number): Promise<Fetched> {
    const { minimum, committed } = this.#store.watermarks;
    const fetched = new Fetched(due, from);
    const wanted: number[] = [];
    const older: number[] = [];
    let bytes = 0;
    for (let i = from; i < due.count && fetched.length < MAX_MESSAGES; i++) {
      const offset = due.offsets[i]!;
      const size = due.sizes[i]!;
      if (bytes > 0 && bytes + size > MAX_BYTES) break;
      if (offset < minimum && this.#store.older.isUsed) {
        older.push(i);
        bytes += size;
        fetched.push({ isLater: true, reason: '' });
      } else if (offset < minimum) fetched.push(gone('the CommitLog begins behind it'));
      else if (offset + size > committed) fetched.push(gone('the CommitLog ends before it'));
      else {
        wanted.push(i);
        bytes += size;
        fetched.push({ isLater: true, reason: '' });
      }
    }
    if (older.length > 0) await Promise.all(older.map((i) => this.#fetchOlder(due.offsets[i]!, fetched, i - from)));
    if (wanted.length === 0) return fetched;
    if (this.#bytes.length < bytes || this.#bytes.length > KEPT_BYTES) {
      this.#bytes = new Uint8Array(Math.max(bytes, MAX_BYTES));
    }
    const failure = await this.#fetch(wanted, fetched, this.#bytes, bytes);
    if (failure === undefined) return fetched;
    // At least one record is unreadable. Each is now read alone, so that the others can be delivered.
    for (const i of wanted) {
      const size = due.sizes[i]!;
      const alone = await this.#fetch([i], fetched, new Uint8Array(size), size);
      if (alone === undefined) continue;
      // If retention has removed the file meanwhile, the record is read from the cold tier right away. Postponing it
      // could put a message and its cancellation into different slots of the timer wheel, where the cancellation would
      // have no effect.
      if (due.offsets[i]! < this.#store.watermarks.minimum && this.#store.older.isUsed) {
        await this.#fetchOlder(due.offsets[i]!, fetched, i - from);
      } else {
        fetched.lacks(i - from, { isLater: true, reason: alone });
      }
    }
    return fetched;
  }

  /**
   * Fetches a message from the cold tier into position `k` of `fetched`, because retention has removed it from the
   * local log.
   */
  async #fetchOlder(offset: number, fetched: Fetched, k: number): Promise<void> {
    if (this.#unanswered > 0) return fetched.lacks(k, NO_ANSWER);
    const read =
      this.#late.get(offset) ??
      this.#store.recordAt(offset).then(
        (record) => record ?? gone('the CommitLog begins behind it'),
        (error: unknown): Missing => ({ isLater: true, isCold: true, reason: errorText(error) }),
      );
    this.#late.delete(offset);
    const found = await within(this.#clock, OLDER_MS, read, NO_ANSWER);
    if (found instanceof Uint8Array) return fetched.lies(k, found, 0);
    fetched.lacks(k, found);
    if (found !== NO_ANSWER) return;
    if (this.#late.size >= MAX_LATE_READS) this.#late.clear();
    this.#late.set(offset, read);
    this.#unanswered++;
    void read.then((outcome) => {
      this.#unanswered--;
      if (!(outcome instanceof Uint8Array)) this.#late.delete(offset);
    });
  }

  /** Reads the wanted records. Returns the reason if that fails. */
  async #fetch(wanted: number[], fetched: Fetched, target: Uint8Array, bytes: number): Promise<string | undefined> {
    const { due, from } = fetched;
    const result = this.#result;
    result.count = wanted.length;
    result.totalBytes = bytes;
    for (let k = 0; k < wanted.length; k++) {
      const i = wanted[k]!;
      result.positions[k] = due.offsets[i]!;
      result.sizes[k] = due.sizes[i]!;
    }
    try {
      await copyLater(this.#store, result, target);
    } catch (error) {
      return errorText(error);
    }
    let k = 0;
    let at = 0;
    for (const i of wanted) {
      // The store has removed corrupt records from the result.
      if (k >= result.count || result.positions[k] !== due.offsets[i]) {
        fetched.lacks(i - from, gone('its record is corrupt'));
        continue;
      }
      fetched.lies(i - from, target, at);
      at += due.sizes[i]!;
      k++;
    }
    return undefined;
  }
}

function gone(reason: string): Missing {
  return { isLater: false, reason };
}
