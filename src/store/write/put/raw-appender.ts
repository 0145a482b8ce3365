// Appends log bytes from a master. A piece may end inside a record, which is then buffered here until it is complete.
// So neither dispatch nor startup has to deal with partial records.
//
//   pieces   [ record ][ rec | ord ][ filler, 8 bytes | ........ ][ record ]
//   log      [ record ][  record   ][ filler, the rest of the file is skipped ][ record ]

import { viewOf } from '../../../common/index.ts';
import { BLANK_BYTES, RecordOutcome, RecordView, readRecord, Verify } from '../../../message/index.ts';
import type { QueueStores } from '../../derived/consume-queue/index.ts';
import { ReservedOffsets } from '../../derived/dispatch/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { MessageAppender } from './message-appender.ts';

const MIN_BUFFER_BYTES = 64 * 1024;

export class RawAppender {
  readonly #log: CommitLog;
  readonly #appender: MessageAppender;
  readonly #offsets: ReservedOffsets;
  readonly #record = new RecordView();
  /** Holds the first bytes of an unfinished record. */
  #part = new Uint8Array(MIN_BUFFER_BYTES);
  #partView = viewOf(this.#part);
  #partBytes = 0;
  /** This many bytes of a filler are still to come. The log has skipped them, and ends at `#fillerEnd`. */
  #fillerRest = 0;
  #fillerEnd = 0;
  #fault: string | undefined;

  constructor(log: CommitLog, queueStores: QueueStores, appender: MessageAppender) {
    this.#log = log;
    this.#appender = appender;
    this.#offsets = new ReservedOffsets(queueStores);
  }

  /** `MessageStore.appendRaw` describes this. */
  append(offset: number, bytes: Uint8Array): string | undefined {
    const { wrote } = this.#log;
    if (this.#fillerEnd !== wrote) this.#fillerRest = 0;
    if (offset !== wrote - this.#fillerRest + this.#partBytes) {
      if (offset !== wrote) return `the log continues at ${wrote}, and these bytes are from ${offset}`;
      // The master has started again after the last whole record, so the buffered part of the next one is dropped.
      this.#partBytes = 0;
      this.#fillerRest = 0;
    }
    this.#fault = undefined;
    const view = viewOf(bytes);
    for (let at = 0; at < bytes.length && this.#fault === undefined;) at = this.#step(bytes, view, at);
    if (this.#fault !== undefined) this.#partBytes = 0;
    return this.#fault;
  }

  /** Takes the next record, filler or part at `at`. Returns where it ends. */
  #step(bytes: Uint8Array, view: DataView, at: number): number {
    if (this.#fillerRest > 0) {
      const skipped = Math.min(this.#fillerRest, bytes.length - at);
      this.#fillerRest -= skipped;
      return at + skipped;
    }
    if (this.#partBytes === 0) {
      const taken = this.#take(bytes, view, at, bytes.length);
      if (taken > 0 || this.#fault !== undefined) return at + taken;
      this.#keep(bytes, at, bytes.length);
      return bytes.length;
    }
    const size = this.#partBytes < BLANK_BYTES ? BLANK_BYTES : this.#partView.getInt32(0);
    const end = Math.min(bytes.length, at + size - this.#partBytes);
    this.#keep(bytes, at, end);
    if (this.#partBytes === size && this.#take(this.#part, this.#partView, 0, size) > 0) this.#partBytes = 0;
    return end;
  }

  #keep(bytes: Uint8Array, start: number, end: number): void {
    const length = this.#partBytes + end - start;
    if (length > this.#part.length) {
      const longer = new Uint8Array(2 * length);
      longer.set(this.#part.subarray(0, this.#partBytes));
      this.#part = longer;
      this.#partView = viewOf(longer);
    }
    this.#part.set(bytes.subarray(start, end), this.#partBytes);
    this.#partBytes = length;
  }

  /**
   * Appends records or a filler at `bytes[at, end)`. Returns the number of used bytes, or 0 if the first record is
   * incomplete or wrong.
   */
  #take(bytes: Uint8Array, view: DataView, at: number, end: number): number {
    const log = this.#log;
    const record = this.#record;
    const room = log.fileSize - (log.wrote % log.fileSize);
    const outcome = readRecord(bytes, view, at, end, Verify.STRUCTURE, record);
    if (outcome === RecordOutcome.SHORT) {
      const size = end - at < BLANK_BYTES ? 0 : view.getInt32(at);
      return size + BLANK_BYTES > room ? this.#refuse(`a record of ${size} bytes does not fit into the file`) : 0;
    }
    if (outcome === RecordOutcome.BAD) return this.#refuse(record.reason);
    const size = record.totalSize;
    if (outcome === RecordOutcome.BLANK) {
      if (size !== room) return this.#refuse(`a filler of ${size} bytes, where the file has ${room} left`);
      log.endFile();
      this.#fillerEnd = log.wrote;
      this.#fillerRest = size - BLANK_BYTES;
      return BLANK_BYTES;
    }
    if (size + BLANK_BYTES > room) return this.#refuse(`a record of ${size} bytes does not fit into the file`);
    if (record.physicalOffset !== log.wrote) {
      return this.#refuse(`the record says that it lies at ${record.physicalOffset}`);
    }
    const chunk = log.reserve(size);
    // The intact records after it that fit into the chunk are copied with it.
    const limit = Math.min(end, at + chunk.bytes.length - chunk.used, at + room - BLANK_BYTES);
    let length = 0;
    do {
      this.#appender.lastStoreTimestamp = record.storeTimestamp;
      this.#offsets.add(bytes, record);
      length += record.totalSize;
    } while (
      readRecord(bytes, view, at + length, limit, Verify.STRUCTURE, record) === RecordOutcome.RECORD &&
      record.physicalOffset === log.wrote + length
    );
    chunk.bytes.set(bytes.subarray(at, at + length), chunk.used);
    log.appended(chunk, length);
    return length;
  }

  #refuse(reason: string): 0 {
    this.#fault = `the master's bytes at ${this.#log.wrote}: ${reason}`;
    return 0;
  }
}
