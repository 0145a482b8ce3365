// Turns each row of kvStore into a check point in the log, with the same deadline.
//
// The log may have some of these check points already: after an interrupted import, or because this broker was a
// replica while its master imported its own copy of the rows. Their jobs may be finished by now, so the index is asked
// first. Without an index, such jobs run again.

import { waitFor } from '../../../common/index.ts';
import { ckUniqueId, type PopCheckPoint } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { POPS_FOLDER, PutMessageStatus, removeDatabase } from '../../../store/index.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Receipt } from '../../consume/popped/tracker.ts';
import type { ImportedPops } from '../../consume/unordered/imported-pops.ts';
import type { ImportAttempt } from './import-attempt.ts';
import { type PopRow, PopRows } from './pop-rows.ts';

export type PopImportContext = Pick<BrokerContext, 'config' | 'fs' | 'logger' | 'peerClock' | 'pop' | 'store'>;

/** With these, the store says that it will never take a record. */
const UNSTORABLE: readonly number[] = [PutMessageStatus.MESSAGE_ILLEGAL, PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL];

export class PopImport implements ImportedPops {
  readonly stored: Promise<void>;
  /** The number of check points that this run of the broker has stored. */
  count = 0;
  readonly #context: PopImportContext;
  readonly #path: string;
  readonly #onStored: () => void;
  /** The database is open only during an attempt. */
  #rows: PopRows | undefined;

  private constructor(context: PopImportContext) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.stored = promise;
    this.#onStored = resolve;
    this.#context = context;
    this.#path = `${context.store.config.storePathRootDir}/${POPS_FOLDER}`;
  }

  /**
   * Opens the database once, so that a replica which could not import it fails at its start, and not in a failover.
   * @throws GantryError CONFIG_UNSUPPORTED, STORE_DAMAGED, IO
   */
  static async open(context: PopImportContext): Promise<PopImport> {
    const pops = new PopImport(context);
    await new PopRows(context, pops.#path).close();
    return pops;
  }

  handleOf(receipt: Receipt, offset: number): Receipt['handle'] | undefined {
    if (this.#rows?.has(receipt, offset) !== true) return undefined;
    return { ...receipt.handle, startOffset: offset, reviveQueueId: this.#reviveQueueOf(offset) };
  }

  /** Resolves when the check points are safe and the database is gone. @throws GantryError */
  async run(attempt: ImportAttempt): Promise<void> {
    const { fs, logger, peerClock, pop, store } = this.#context;
    const rows = new PopRows(this.#context, this.#path);
    this.#rows = rows;
    try {
      for await (const page of rows.pages()) {
        for (const row of page) await this.#importRow(row, rows, attempt);
        await attempt.whenSafe();
      }
      this.#onStored();
      const isCancelled = (): boolean => attempt.isCancelled;
      await waitFor(peerClock, () => !pop.rebuild.isUnderway, { limitMs: Infinity, everyMs: 20, isCancelled });
    } finally {
      this.#rows = undefined;
      await rows.close();
    }
    attempt.check();
    if (!rows.isDamaged) return removeDatabase(fs, store.config.storePathRootDir, POPS_FOLDER);
    fs.removeTree(`${this.#path}.damaged`);
    fs.rename(this.#path, `${this.#path}.damaged`);
    fs.syncDirectory(store.config.storePathRootDir);
    logger.error(`the intact rows of ${this.#path} are imported, and the folder is kept as ${POPS_FOLDER}.damaged`);
  }

  async #importRow(row: PopRow, rows: PopRows, attempt: ImportAttempt): Promise<void> {
    const { config, pop, store } = this.#context;
    const { offset, queueId, topicId } = row;
    // If a power failure has taken the message, the row would redeliver the next message that gets its offset.
    if (offset >= store.maxOffsetInQueue(topicId, queueId, false)) return;
    const ck = checkPointOf(row, config.brokerName);
    if (await this.#isInLog(ck)) return;
    attempt.check();
    const { result } = pop.revive;
    if (pop.revive.checkPointAgain(ck, this.#reviveQueueOf(offset))) this.count++;
    else if (!UNSTORABLE.includes(result.status)) attempt.expectStored(result);
    else rows.report(`the pop of ${topicId} queue ${queueId} offset ${offset} is not imported: ${pop.revive.reason}`);
  }

  async #isInLog(ck: PopCheckPoint): Promise<boolean> {
    const { pop, store } = this.#context;
    const id = ckUniqueId(ck);
    // A check point that is due when it is stored does not pass through the timer.
    for (const topic of [TIMER_TOPIC, pop.revive.topic]) {
      for (const position of await store.keyCandidates(topic, id).catch(() => [])) {
        if ((await messageAt(store, position))?.messageId === id) return true;
      }
    }
    return false;
  }

  #reviveQueueOf(offset: number): number {
    return offset % this.#context.config.reviveQueueNum;
  }
}

function checkPointOf(row: PopRow, brokerName: string): PopCheckPoint {
  return {
    startOffset: row.offset,
    popTime: row.popTime,
    invisibleTimeMs: row.invisibleTime,
    bitMap: 0,
    num: 1,
    queueId: row.queueId,
    topic: row.topicId,
    group: row.groupId,
    reviveOffset: 0,
    offsetDiffs: [0],
    brokerName,
    rePutTimes: String(row.attemptTimes),
    suspend: row.suspend === true,
    ...(row.gantryLease === true && { isLease: true }),
    ...(row.gantryFailed === true && { isFailed: true }),
    ...(typeof row.gantryLastError === 'string' && { lastError: row.gantryLastError }),
    ...(row.gantryMembers === true && { namesMembers: true }),
  };
}
