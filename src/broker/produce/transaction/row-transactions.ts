// Transactions whose half messages are stored in RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC. The store's rows say which are open.
// Each end is a record of its own. A check raises the count in the row, and stores no copy of the message. RocketMQ
// calls this TransactionalMessageRocksDBService.
//
// These rules follow from the rows:
//
// - On a new master and in a rebuilt database the count goes back to that of the half message's record, and `gantry
//   transactions list` shows `?`.
// - A rebuilt database opens the transactions again that a Java broker has dropped.
// - A slave that acts as master leaves these transactions to the master.

import { errorText, GantryError, RateLimitedWarning, TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage, UniqueIds } from '../../../message/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, ROCKSDB_TRANS_OP_HALF_TOPIC } from '../../../protocol/index.ts';
import { PutMessageStatus, PutResult, type TransRows } from '../../../store/index.ts';
import { copyOf, toPutRequest } from '../../base/internal-put.ts';
import { messageAt } from '../../base/store-reads.ts';
import { renewed } from './half-message.ts';
import { type OpDependencies, opMessage, REMOVE_TAG } from './op-batches.ts';
import { SLICE_HALVES, type TransactionCheck } from './transaction-check.ts';

const OP_BODY = Uint8Array.of(0);
const MAX_LISTED_BYTES = 4 * 1024 * 1024;

export class RowTransactions {
  /** No half message before this queue offset is open. */
  position = 0;
  /** Whether a round has found `position` since this broker became master. */
  hasPosition = false;
  isChecking = false;
  readonly #deps: OpDependencies;
  readonly #rows: TransRows;
  readonly #check: TransactionCheck;
  readonly #ids: UniqueIds;
  /**
   * Holds the ended transactions whose rows are not removed yet. The key is the half message's offset, and the value is
   * where the log ended after the commit or rollback was recorded.
   */
  readonly #ended = new Map<number, number>();
  /** The transactions whose end record the store has refused. The next round stores those records again. */
  readonly #unnoted = new Set<number>();
  /** Maps a half message that was copied out of an old file to its copy, whose row stands for it. */
  readonly #copies = new Map<number, number>();
  /** When each open transaction was last asked about by this process. */
  readonly #askedMs = new Map<number, number>();
  readonly #warnings: RateLimitedWarning;
  /** The end of the log when this broker became master. Ends before it are known only through the rows. */
  #since = 0;
  /**
   * The half messages up to this physical offset have already reached transactionTimeOut in some round. Early rounds
   * exist only for first checks (transaction-check.ts), so they skip these.
   */
  #seenUpTo = -1;

  constructor(deps: OpDependencies, rows: TransRows, check: TransactionCheck) {
    this.#deps = deps;
    this.#rows = rows;
    this.#check = check;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#ids = new UniqueIds({ ip: deps.storeHost.subarray(0, -4), pid: 0, salt: deps.clock.now() });
    rows.onEnd = (offset) => {
      this.#ended.delete(offset);
      this.#askedMs.delete(offset);
    };
    deps.store.watchLog({
      truncated: (offset) => {
        this.#seenUpTo = -1;
        for (const [half, end] of this.#ended) if (end > offset) this.#ended.delete(half);
        for (const [half, copy] of this.#copies) if (copy >= offset) this.#copies.delete(half);
        for (const half of this.#askedMs.keys()) if (half >= offset) this.#askedMs.delete(half);
      },
    });
  }

  start(logEnd: number): void {
    this.#since = logEnd;
    this.position = 0;
    this.hasPosition = false;
  }

  /** Returns whether a round has something to do, now or later. */
  get hasWork(): boolean {
    return this.position < this.#deps.store.maxOffsetInQueue(ROCKSDB_TRANS_HALF_TOPIC, 0, false);
  }

  /** Returns the number of open transactions, and the oldest half messages with their counts of checks. */
  async open(maxCount: number): Promise<{ count: number; halves: StoredMessage[] }> {
    const { store } = this.#deps;
    const open = [...this.#rows.open].filter(([offset]) => !this.#ended.has(offset));
    const halves: StoredMessage[] = [];
    let bytes = 0;
    for (const [offset, { checks, size }] of open.slice(0, maxCount)) {
      const half = await messageAt(store, offset).catch(() => undefined);
      if (half !== undefined) halves.push(withChecks(half, checks));
      bytes += size;
      if (bytes >= MAX_LISTED_BYTES) break;
    }
    return { count: open.length, halves };
  }

  /** Returns the physical offset of the oldest open half message, or Infinity, and the number of all. */
  first(): { position: number; count: number } {
    const { open } = this.#rows;
    const count = open.size - [...this.#ended.keys()].filter((offset) => open.has(offset)).length;
    for (const offset of open.keys()) if (!this.#ended.has(offset)) return { position: offset, count };
    return { position: Infinity, count };
  }

  /** Returns the size of the open half messages before a physical offset. It stops counting above `maxBytes`. */
  bytesBefore(end: number, maxBytes: number): number {
    let bytes = 0;
    for (const [offset, { size }] of this.#rows.open) {
      if (offset >= end || bytes > maxBytes) break;
      if (!this.#ended.has(offset)) bytes += size;
    }
    return bytes;
  }

  /**
   * Stores the open half messages before a physical offset again, and ends their originals. The record of such an end
   * follows the copy in the log, so no crash can keep it and lose the copy.
   * @throws GantryError IO, STORE_UNWRITABLE
   */
  async copyOut(end: number, stopped: () => boolean): Promise<void> {
    const { store, clock } = this.#deps;
    for (const half of this.#copies.keys()) if (half < store.older.minimum) this.#copies.delete(half);
    await store.rows?.caughtUp(this.#rows.follower);
    const slice = new TimeSlice(clock, SLICE_HALVES);
    for (const offset of [...this.#rows.open.keys()].filter((one) => one < end)) {
      if (slice.step()) await slice.next();
      const half = await messageAt(store, offset);
      if (stopped()) return;
      const row = this.#rows.open.get(offset);
      if (half?.topic !== ROCKSDB_TRANS_HALF_TOPIC) await this.#setAside(offset);
      else if (this.#ended.has(offset)) this.noteEnd(half);
      else if (row !== undefined && this.#check.endsUnasked(half)) this.end(half);
      else if (row !== undefined) this.#copy(half, row.checks);
    }
  }

  #copy(half: StoredMessage, checks: number): void {
    const { store, storeHost } = this.#deps;
    const result = new PutResult();
    const counted = renewed(half, { [PropertyName.TRANSACTION_CHECK_TIMES]: String(checks) });
    store.put(toPutRequest(counted, storeHost), result);
    if (result.status === PutMessageStatus.PROPERTIES_SIZE_EXCEEDED) {
      store.put(toPutRequest(renewed(half, {}), storeHost), result);
    }
    if (result.status !== PutMessageStatus.PUT_OK) {
      throw new GantryError('STORE_UNWRITABLE', `the half message at ${half.physicalOffset}: ${result.reason}`);
    }
    const askedMs = this.#askedMs.get(half.physicalOffset);
    if (askedMs !== undefined) this.#askedMs.set(result.wroteOffset, askedMs);
    this.#endAt(half, half.physicalOffset);
    this.#copies.set(half.physicalOffset, result.wroteOffset);
  }

  /** Returns the physical offset of the newest copy of a half message. This is known only until a restart. */
  #newest(offset: number): number {
    let at = offset;
    for (let next = this.#copies.get(at); next !== undefined; next = this.#copies.get(at)) at = next;
    return at;
  }

  /** Returns whether `hasEnded` can be trusted for a half message. It can't while the rows are built from the log. */
  async knows(offset: number): Promise<boolean> {
    const { follower } = this.#rows;
    if (offset >= this.#since) return true;
    if (follower.position < this.#since) await this.#deps.store.rows?.caughtUp(follower);
    return follower.position >= this.#since;
  }

  /** Returns whether an open transaction has been asked about, or may be through a copy. */
  isChecked(offset: number): boolean {
    return this.#copies.has(offset) || (this.#rows.open.get(offset)?.checks ?? 0) > 0;
  }

  hasEnded(half: number): boolean {
    const offset = this.#newest(half);
    return this.#ended.has(offset) || (offset < this.#rows.follower.position && !this.#rows.open.has(offset));
  }

  /**
   * Stores the record of an end. It follows the committed message in the log, so no crash can keep this record and lose
   * the message.
   */
  end(half: StoredMessage): void {
    this.#endAt(half, this.#newest(half.physicalOffset));
  }

  #endAt(half: StoredMessage, offset: number): void {
    const { store, storeHost, clock } = this.#deps;
    const message = opMessage(this.#deps, ROCKSDB_TRANS_OP_HALF_TOPIC, 0, OP_BODY);
    message.properties
      .set(PropertyName.TAGS, REMOVE_TAG)
      .set(PropertyName.WAIT, 'false')
      .set(PropertyName.UNIQ_KEY, this.#ids.next(clock.now()))
      .set(PropertyName.TRANSACTION_ID, half.messageId)
      .set(PropertyName.TRANS_OFFSET, String(offset))
      .set(PropertyName.REAL_TOPIC, half.properties.get(PropertyName.REAL_TOPIC) ?? '');
    const result = new PutResult();
    store.put(toPutRequest(message, storeHost), result);
    this.#ended.set(offset, store.watermarks.wrote);
    if (result.status === PutMessageStatus.PUT_OK) this.#unnoted.delete(offset);
    else this.#unnoted.add(offset);
  }

  /** Stores the record of an end again if the store has refused it. Returns whether the log has it now. */
  noteEnd(half: StoredMessage): boolean {
    const offsets = [half.physicalOffset, this.#newest(half.physicalOffset)];
    for (const offset of offsets) if (this.#unnoted.has(offset)) this.#endAt(half, offset);
    return !offsets.some((offset) => this.#unnoted.has(offset));
  }

  /** Starts the count of checks again. */
  resume(offset: number): Promise<void> {
    return this.#rows.setChecks(this.#newest(offset), 0);
  }

  async round(stopped: () => boolean): Promise<void> {
    this.isChecking = true;
    await this.#round(stopped);
    this.isChecking = false;
  }

  async #round(stopped: () => boolean): Promise<void> {
    const { store, clock } = this.#deps;
    let position: number = store.maxOffsetInQueue(ROCKSDB_TRANS_HALF_TOPIC, 0);
    if (!(await store.rows?.caughtUp(this.#rows.follower))) return;
    const { isEarly } = this.#check;
    const offsets = [...this.#rows.open.keys()].filter((offset) => !isEarly || offset > this.#seenUpTo);
    const slice = new TimeSlice(clock, SLICE_HALVES);
    for (const offset of offsets) {
      if (slice.step()) await slice.next();
      if (stopped()) return;
      try {
        const half = await messageAt(store, offset);
        if (half?.topic !== ROCKSDB_TRANS_HALF_TOPIC) await this.#setAside(offset);
        else {
          position = Math.min(position, half.queueOffset);
          await this.#decide(half);
        }
      } catch (error) {
        position = Math.min(position, this.position);
        this.#warnings.warn('round', `the half message at ${offset} waits for the next round: ${errorText(error)}`);
      }
    }
    if (isEarly) return;
    this.position = position;
    this.hasPosition = true;
  }

  async #decide(half: StoredMessage): Promise<void> {
    const { physicalOffset, queueOffset, storeTimestamp } = half;
    const row = this.#rows.open.get(physicalOffset);
    if (row === undefined) return;
    if (this.#ended.has(physicalOffset)) return void this.noteEnd(half);
    if (this.#check.endsUnasked(half)) return this.end(half);
    const verdict = this.#check.verdictOn(half, row.checks, this.#askedMs.get(physicalOffset) ?? 0);
    if (verdict.action !== 'wait') this.#seenUpTo = Math.max(this.#seenUpTo, physicalOffset);
    if (verdict.action === 'park') {
      this.#check.park(withChecks(half, row.checks), verdict.why);
      this.end(half);
    } else if (verdict.action === 'ask') {
      const shown = copyOf(withChecks(half, row.checks + 1));
      this.#check.noteAsked(physicalOffset);
      this.#askedMs.set(physicalOffset, this.#deps.clock.now());
      this.#check.ask(half, shown, verdict.group, { wroteOffset: physicalOffset, queueOffset, storeTimestamp });
      await this.#rows.setChecks(physicalOffset, row.checks + 1);
    }
  }

  #setAside(offset: number): Promise<void> {
    this.#check.counts.setAside++;
    this.#deps.logger.error(`the half message at ${offset} of the log cannot be read: set aside`);
    return this.#rows.drop(offset);
  }
}

function withChecks(half: StoredMessage, checks: number): StoredMessage {
  return { ...half, properties: new Map(half.properties).set(PropertyName.TRANSACTION_CHECK_TIMES, String(checks)) };
}
