// Warns of damage that reads find: once for each place in the log.

import type { Logger } from '../../common/index.ts';
import type { AnyQueue } from '../derived/consume-queue/index.ts';

export const NOT_NAMED = 'what lies there is not the record that its queue names';

/** After this many places, one last warning says that no more follow. */
const MAX_WARNED = 1000;

export class CorruptionWarnings {
  readonly #logger: Logger;
  /** The physical offsets for which a warning has been logged. */
  readonly #noted = new Set<number>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Warns that a unit points to no record. */
  unit(queue: AnyQueue, queueOffset: number, position: number): void {
    if (!this.#isNew(position)) return;
    const { topic, queueId, folder } = queue.isBatch ? queue.stream : queue;
    this.#logger.warn(
      `${topic} queue ${queueId}: the unit of offset ${queueOffset} points to ${position}, where the log has no record, and is left out; ` +
        `remove ${folder} and restart, which builds it again`,
    );
  }

  record(offset: number, reason: string): void {
    if (!this.#isNew(offset)) return;
    this.#logger.warn(
      `the record at offset ${offset} of the log is corrupt (${reason}) and cannot be read; those around it are served`,
    );
  }

  #isNew(offset: number): boolean {
    if (this.#noted.size >= MAX_WARNED || this.#noted.has(offset)) return false;
    this.#noted.add(offset);
    if (this.#noted.size === MAX_WARNED) {
      this.#logger.warn(
        `reads have found corruption at ${MAX_WARNED} places; further ones are left out without a warning. "gantry store verify" checks the whole store`,
      );
    }
    return true;
  }
}
