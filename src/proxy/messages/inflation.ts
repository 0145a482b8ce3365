// Bounds what the compressed bodies of one answer inflate to. A broker reserves memory for the stored bytes, and a few
// kilobytes of those can stand for many megabytes.
//
// An answer is first read with little room, which is enough for nearly all. Otherwise it waits for memory, and is read
// again. It then ends with the message that uses its room up, and the later ones are put off.

import { hardMemoryLimit, lazy } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { type AnswerMemory, LONG_ANSWER_BYTES } from '../../remoting/index.ts';
import { freeBuffer } from '../transport/free-buffer.ts';
import { plainBody } from './bodies.ts';

const MIB = 1024 * 1024;
const TRIAL_BYTES = MIB;
const ANSWER_BYTES = 4 * MIB;

/** A body is copied several times on its way, so one may take only a sixteenth of the process's memory. */
const maxBodyBytes = lazy(() => Math.floor(Math.min(256 * MIB, Math.max(16 * MIB, hardMemoryLimit() / 16))));

export class Inflation {
  /** Whether a body has not inflated within the room of a trial. It may be too long, or corrupt. */
  hasFailed = false;
  readonly #isTrial: boolean;
  readonly #bodies: Uint8Array[] = [];
  #leftBytes: number;

  constructor(isTrial: boolean) {
    this.#isTrial = isTrial;
    this.#leftBytes = isTrial ? TRIAL_BYTES : ANSWER_BYTES;
  }

  get isUsedUp(): boolean {
    return this.hasFailed || (!this.#isTrial && this.#leftBytes <= 0);
  }

  /** Works like `plainBody`. */
  bodyOf(message: StoredMessage): Uint8Array | string {
    const plain = plainBody(message, this.#isTrial ? Math.max(1, this.#leftBytes) : maxBodyBytes());
    if (typeof plain === 'string') this.hasFailed = this.#isTrial;
    else if (plain !== message.body) {
      this.#leftBytes -= plain.length;
      this.#bodies.push(plain);
    }
    return plain;
  }

  /** Call this when the answer has its copy of the bodies. */
  free(): void {
    for (const body of this.#bodies) freeBuffer(body);
  }
}

/**
 * Reads the messages of an answer with `read`. If no memory has become free in time, `isRefused` is true, and the
 * messages must not be delivered.
 */
export async function readWithin<T>(
  memory: AnswerMemory,
  storedBytes: number,
  read: (inflation: Inflation) => T,
): Promise<{ messages: T; inflation: Inflation; isRefused: boolean }> {
  const trial = new Inflation(true);
  const tried = read(trial);
  if (!trial.hasFailed) return { messages: tried, inflation: trial, isRefused: false };
  // A long answer has waited for its turn at the broker, and here it would hold memory that nobody counts.
  const mustWait = storedBytes <= LONG_ANSWER_BYTES;
  if (mustWait ? !(await memory.take(ANSWER_BYTES)) : memory.isExhausted) {
    return { messages: tried, inflation: trial, isRefused: true };
  }
  if (mustWait) memory.releaseSoon(ANSWER_BYTES);
  const inflation = new Inflation(false);
  return { messages: read(inflation), inflation, isRefused: false };
}
