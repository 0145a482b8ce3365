// Appends a leader's records to a DLedger log, and gives each the head of an entry.

import type { FileSystem } from '../../../io/index.ts';
import {
  ENTRY_HEAD_BYTES,
  placeRecord,
  RecordSource,
  recordBytes,
  SysFlag,
  writeEntryHead,
  writeRecord,
} from '../../../message/index.ts';
import { SYSTEM_TOPIC_PREFIX } from '../../../protocol/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { Chunk } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import type { BatchEncoder } from '../../write/put/batch-encoder.ts';
import { PutMessageStatus, type PutRequest, type PutResult } from '../../write/put/put.ts';
import { EntryIndex } from './entry-index.ts';
import { ledgerFolderOf } from './ledger-folders.ts';

/** A Java member cannot store a longer entry, and would stop replicating when it reached one. */
export const MAX_ENTRY_BYTES: number = 4 * 1024 * 1024;
const TERM_TOPIC = `${SYSTEM_TOPIC_PREFIX}GANTRY_TERM`;

export class EntryWriter {
  term = -1;
  /** Why messages are refused now. It is undefined while this broker leads its group. */
  refusal: string | undefined = 'this broker does not lead its DLedger group';
  readonly #log: CommitLog;
  readonly index: EntryIndex;

  constructor(log: CommitLog, { fs, config }: { fs: FileSystem; config: MessageStoreConfig }) {
    this.#log = log;
    this.index = new EntryIndex(fs, `${ledgerFolderOf(config)}/index`);
  }

  /** Returns PUT_OK if a record of this size may be appended now. */
  check(size: number, result: PutResult): PutMessageStatus {
    if (this.refusal !== undefined) {
      result.reason = this.refusal;
      return PutMessageStatus.SERVICE_NOT_AVAILABLE;
    }
    const total = size + ENTRY_HEAD_BYTES;
    if (total <= MAX_ENTRY_BYTES && this.#log.fits(total)) return PutMessageStatus.PUT_OK;
    result.reason = `the DLedger entry has ${total} bytes; it may have ${MAX_ENTRY_BYTES}, and must fit into a file`;
    return PutMessageStatus.MESSAGE_ILLEGAL;
  }

  /** Works like `CommitLog.reserve`. The head is appended already, so the caller must append the record. */
  reserve(size: number): Chunk {
    const log = this.#log;
    const total = size + ENTRY_HEAD_BYTES;
    const index = this.index.end + 1;
    const chunk = log.reserve(total);
    writeEntryHead(chunk.view, chunk.used, index, this.term, log.wrote, total);
    this.index.add(index, this.term, log.wrote, total);
    log.appended(chunk, ENTRY_HEAD_BYTES);
    return chunk;
  }

  /**
   * Appends encoded records from `result.queueOffset` on, with `result.storeTimestamp`, and completes the result. Each
   * record is placed on its own, as on a Java follower. So a batch can span two files.
   */
  appendBatch(
    records: Uint8Array,
    { starts, total }: BatchEncoder,
    request: PutRequest,
    result: PutResult,
  ): PutMessageStatus {
    const log = this.#log;
    for (let i = 0; i < starts.length; i++) {
      const status = this.check((starts[i + 1] ?? total) - starts[i]!, result);
      if (status !== PutMessageStatus.PUT_OK) return status;
    }
    const { queueOffset, storeTimestamp, batchOffsets } = result;
    const hostBytes = request.bornHost.length;
    batchOffsets.length = 0;
    for (let i = 0; i < starts.length; i++) {
      const start = starts[i]!;
      const size = (starts[i + 1] ?? total) - start;
      const chunk = this.reserve(size);
      const { bytes, view, used } = chunk;
      bytes.set(records.subarray(start, start + size), used);
      placeRecord(bytes, view, used, size, hostBytes, false, queueOffset + i, log.wrote, storeTimestamp);
      batchOffsets.push(log.wrote);
      log.appended(chunk, size);
    }
    result.wroteOffset = batchOffsets[0]!;
    result.wroteBytes = log.wrote - result.wroteOffset;
    result.messageCount = starts.length;
    return PutMessageStatus.PUT_OK;
  }

  /**
   * Appends the entry that a Raft leader needs before it can commit the entries of earlier terms (§5.4.2). It is a
   * rolled-back message, which neither Java nor Gantry puts into a queue or the index.
   */
  beginTerm(term: number, time: number): void {
    const source = new RecordSource();
    source.topic = TERM_TOPIC;
    source.topicBytes = Buffer.from(TERM_TOPIC);
    source.bornTimestamp = time;
    source.bornHost = source.storeHost = Uint8Array.of(127, 0, 0, 1, 0, 0, 0, 0);
    source.properties = Buffer.from(`TERM\x01${term}\x02`);
    source.propertiesEnd = source.properties.length;
    const size = recordBytes(source, 1, source.propertiesEnd);
    this.term = term;
    const chunk = this.reserve(size);
    const { bytes, view, used } = chunk;
    const flag = SysFlag.TRANSACTION_ROLLBACK;
    writeRecord(bytes, view, used, source, flag, 1, size, source.propertiesEnd, false, 0, this.#log.wrote, time);
    this.#log.appended(chunk, size);
  }
}
