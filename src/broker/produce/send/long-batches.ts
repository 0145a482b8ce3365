// Encodes large batches one at a time, a part in each loop turn, so other connections are served in between. A
// connection has at most one batch here, because its input is paused. Only the current batch needs memory for records.

import { type Clock, errorText, InvariantError, type Logger } from '../../../common/index.ts';
import type { LongBatch } from '../../../store/index.ts';

/** One turn encodes this many bytes of batch bodies, which takes some 100 microseconds. */
const TURN_BYTES = 128 * 1024;

/** Called once, when the batch is ready to put. `fault` describes an internal error, if there was one. */
export type BatchReady = (batch: LongBatch, fault: string | undefined) => void;

export class LongBatches {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #waiting: Array<{ batch: LongBatch; ready: BatchReady }> = [];

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  get size(): number {
    return this.#waiting.length;
  }

  add(batch: LongBatch, ready: BatchReady): void {
    if (this.#waiting.push({ batch, ready }) === 1) this.#clock.soon(this.#turn);
  }

  readonly #turn = (): void => {
    const { batch, ready } = this.#waiting[0]!;
    let fault: string | undefined;
    try {
      if (!batch.step(TURN_BYTES)) {
        this.#clock.soon(this.#turn);
        return;
      }
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      fault = errorText(error);
      this.#logger.error(`a batch cannot be encoded: ${fault}`);
    }
    this.#waiting.shift();
    if (this.#waiting.length > 0) this.#clock.soon(this.#turn);
    ready(batch, fault);
  };
}
