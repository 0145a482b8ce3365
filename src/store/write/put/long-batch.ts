// A long batch is one that is too long for one turn of the event loop. It is checked and encoded in steps, into a
// buffer of its own, and is put only when that is done. Until then it has no place in the log and no queue offset, so
// it can be given up at any time.
//
//   step, step, ...          check all members ─► take a buffer ─► encode, with places that count from 0
//   MessageStore.putBatch    write the final places and time into the records ─► the buffer joins the log

import { viewOf } from '../../../common/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { BatchEncoder } from './batch-encoder.ts';
import { PutMessageStatus, type PutRequest } from './put.ts';

const EMPTY = new Uint8Array(0);
/** Encoding a byte costs about this many times as much as checking it. */
const CHECK_RATIO = 8;

export class LongBatch {
  readonly request: PutRequest;
  readonly encoder: BatchEncoder;
  /** This is PUT_OK, or says why the batch cannot be stored. */
  status: PutMessageStatus;
  reason: string;
  readonly #log: CommitLog;
  #isChecked = false;
  #bytes: Uint8Array | undefined;

  /** `request` and the bytes that it points to must not change until the last step. */
  constructor(request: PutRequest, encoder: BatchEncoder, log: CommitLog) {
    this.request = request;
    this.encoder = encoder;
    this.#log = log;
    this.status = encoder.begin(request);
    this.reason = encoder.reason;
  }

  /** Refuses the batch before any work is done for it. */
  refuse(status: PutMessageStatus, reason: string): void {
    this.status = status;
    this.reason = reason;
  }

  /**
   * Works on about `budget` more bytes. Returns true when the batch can be put, or when `status` says why it cannot be
   * stored.
   */
  step(budget: number): boolean {
    const { encoder } = this;
    if (this.status !== PutMessageStatus.PUT_OK) return true;
    if (this.#isChecked) {
      if (this.#bytes === undefined) this.#bytes = this.#log.takeBuffer(encoder.total);
      encoder.write(this.#bytes, viewOf(this.#bytes), 0, 0, 0, 0, budget);
      return encoder.isAtEnd;
    }
    this.status = encoder.check(CHECK_RATIO * budget);
    this.reason = encoder.reason;
    if (this.status !== PutMessageStatus.PUT_OK) return true;
    if (encoder.isAtEnd) {
      this.#isChecked = true;
      if (!this.#log.fits(encoder.total)) {
        this.status = PutMessageStatus.MESSAGE_ILLEGAL;
        this.reason = encoder.doesNotFit;
      }
      encoder.rewind();
    }
    return this.status !== PutMessageStatus.PUT_OK;
  }

  /** Returns the buffer with the encoded records, which then belongs to the caller. */
  take(): Uint8Array {
    const bytes = this.#bytes ?? EMPTY;
    this.#bytes = undefined;
    return bytes;
  }

  /** Frees the buffer, if there still is one. */
  release(): void {
    if (this.#bytes !== undefined) this.#log.giveBuffer(this.#bytes);
    this.#bytes = undefined;
  }
}
