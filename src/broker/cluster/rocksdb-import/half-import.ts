// Imports the transactions that were begun with transRocksDBEnable. Their rows are not read, since the log has their
// half messages and their ends (docs/formats/waiting-messages.md). Each open half message is stored again in the
// ordinary half topic, and a record then ends the original. No crash can keep that record and lose the copy.

import { PropertyName, type StoredMessage, UniqueIds } from '../../../message/index.ts';
import {
  ROCKSDB_TRANS_HALF_TOPIC,
  ROCKSDB_TRANS_OP_HALF_TOPIC,
  TRANS_GROUP,
  TRANS_HALF_TOPIC,
} from '../../../protocol/index.ts';
import { PutResult, type Removal, type RetentionFloor } from '../../../store/index.ts';
import { isOfDeletedTopic } from '../../base/deleted-topics.ts';
import { type InternalMessage, toPutRequest } from '../../base/internal-put.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { renewed } from '../../produce/transaction/half-message.ts';
import { opMessage, REMOVE_TAG } from '../../produce/transaction/op-batches.ts';
import type { ImportAttempt } from './import-attempt.ts';

export type HalfImportContext = Pick<
  BrokerContext,
  'brokerAddress' | 'clock' | 'logger' | 'offsets' | 'role' | 'store' | 'storeHost' | 'transactions'
>;

/** The import waits for the disk after this many bytes of half messages. */
const BATCH_BYTES = 1024 * 1024;

export class HalfImport implements RetentionFloor {
  readonly name = 'open transactions';
  /** The number of copies that this run of the broker has stored. */
  count = 0;
  readonly #context: HalfImportContext;
  readonly #ids: UniqueIds;

  constructor(context: HalfImportContext) {
    this.#context = context;
    this.#ids = new UniqueIds({ ip: context.storeHost.subarray(0, -4), pid: 0, salt: context.clock.now() });
  }

  /** No half message before this queue offset is open. It is negative if no broker has saved it, as RocketMQ doesn't. */
  get #position(): number {
    return this.#context.offsets.query(TRANS_GROUP, ROCKSDB_TRANS_HALF_TOPIC, 0);
  }

  get hasWork(): boolean {
    const { store } = this.#context;
    const from = Math.max(this.#position, store.minOffsetInQueue(ROCKSDB_TRANS_HALF_TOPIC, 0));
    return from < store.maxOffsetInQueue(ROCKSDB_TRANS_HALF_TOPIC, 0, false);
  }

  needed({ moves }: Removal): number {
    const move = moves.find(({ topic }) => topic === ROCKSDB_TRANS_HALF_TOPIC);
    // A slave of RocketMQ would never get a position, and its master has turned these transactions off.
    if (move === undefined || (this.#position < 0 && this.#context.role.isSlave)) return 0;
    return Math.max(0, move.to - Math.max(move.from, this.#position));
  }

  /** Resolves when the copies are safe. @throws GantryError */
  async run(attempt: ImportAttempt): Promise<void> {
    const { brokerAddress, logger, offsets, store } = this.#context;
    const end = store.maxOffsetInQueue(ROCKSDB_TRANS_HALF_TOPIC, 0, false);
    let bytes = 0;
    for (const position of await this.#findOpen(attempt)) {
      const half = await messageAt(store, position);
      attempt.check();
      if (half === undefined) logger.error(`the half message at ${position} of the log cannot be read: set aside`);
      else this.#copy(half, attempt);
      bytes += half?.storeSize ?? 0;
      if (bytes < BATCH_BYTES) continue;
      bytes = 0;
      await attempt.whenSafe();
    }
    await attempt.whenSafe();
    offsets.commit(brokerAddress, TRANS_GROUP, ROCKSDB_TRANS_HALF_TOPIC, 0, end);
  }

  /**
   * Returns the physical offsets of the open half messages. The two topics are read side by side, so that the memory
   * grows only with the transactions that were open at one time.
   */
  async #findOpen(attempt: ImportAttempt): Promise<Set<number>> {
    const { store } = this.#context;
    const open = new Set<number>();
    /** The ends that were read ahead of their half message. */
    const early = new Set<number>();
    const ends = batchesFrom(store, ROCKSDB_TRANS_OP_HALF_TOPIC, 0, 0);
    let lastHalf = -1;
    let lastEnd = -1;
    const readEndsTo = async (position: number): Promise<void> => {
      while (lastEnd < position) {
        const { done, value } = await ends.next();
        attempt.check();
        if (done) lastEnd = Infinity;
        for (const { physicalOffset, properties } of done ? [] : value) {
          const half = Number(properties.get(PropertyName.TRANS_OFFSET));
          if (half > lastHalf) early.add(half);
          else open.delete(half);
          lastEnd = physicalOffset;
        }
      }
    };
    for await (const halves of batchesFrom(store, ROCKSDB_TRANS_HALF_TOPIC, 0, Math.max(0, this.#position))) {
      attempt.check();
      for (const { physicalOffset } of halves) {
        if (!early.delete(physicalOffset)) open.add(physicalOffset);
        lastHalf = physicalOffset;
      }
      await readEndsTo(lastHalf);
    }
    await readEndsTo(Infinity);
    return open;
  }

  #copy(half: StoredMessage, attempt: ImportAttempt): void {
    const { clock, store, transactions } = this.#context;
    const topic = half.properties.get(PropertyName.REAL_TOPIC) ?? '';
    // The copy would lie after the deletion in the log, and so would count for a new topic of that name.
    if (isOfDeletedTopic(store, topic, half.physicalOffset)) transactions.metrics.add(topic, -1);
    else {
      this.#put({ ...renewed(half, {}), topic: TRANS_HALF_TOPIC }, attempt);
      transactions.halfStored();
      this.count++;
    }
    const end = opMessage(this.#context, ROCKSDB_TRANS_OP_HALF_TOPIC, 0, Uint8Array.of(0));
    end.properties
      .set(PropertyName.TAGS, REMOVE_TAG)
      .set(PropertyName.WAIT, 'false')
      .set(PropertyName.UNIQ_KEY, this.#ids.next(clock.now()))
      .set(PropertyName.TRANSACTION_ID, half.messageId)
      .set(PropertyName.TRANS_OFFSET, String(half.physicalOffset))
      .set(PropertyName.REAL_TOPIC, topic);
    this.#put(end, attempt);
  }

  #put(message: InternalMessage, attempt: ImportAttempt): void {
    const { store, storeHost } = this.#context;
    const result = new PutResult();
    store.put(toPutRequest(message, storeHost), result);
    attempt.expectStored(result);
  }
}
