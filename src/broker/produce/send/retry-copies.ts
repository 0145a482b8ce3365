// Answers a consumer that hands a failed message back, by a send-back or by its own send to the retry topic. The copy
// replaces the message, so the answer waits for the replicas. It does not wait for this broker's sync: the group's
// progress is saved only after the copy is synced, and a power failure moves its consumers back to that progress.
//
// If the replicas are late where an election can follow, the answer must be an error, although the copy is in the log.
// Clients then try again in both ways. So they do after a time-out, as while a stalled disk holds up the save of a new
// dead-letter topic. Such a repeat waits for the first copy, and stores no further one.

import { type Clock, crc32 } from '../../../common/index.ts';
import { isInForce, type MessageStore, PutMessageStatus, PutResult } from '../../../store/index.ts';
import { lacksFixedSlaves } from '../../base/requests/connection-answers.ts';

/** Clients repeat within seconds. Each repeat begins this time once more. */
const REMEMBER_MS = 20_000;
const MAX_REMEMBERED = 10_000;

/** What both ways of handing back tell of a failure. They may disagree on its attempt, as for an ordered pop. */
export interface Failure {
  readonly group: string;
  readonly messageId: string | undefined;
  readonly body: Uint8Array;
  /** The place of the message that has failed. Only a send-back names it. */
  readonly original?: string;
}

/** A copy that is not confirmed yet, or for which a consumer has asked more than once. */
interface Copy {
  readonly result: PutResult;
  original: string | undefined;
  atMs: number;
  /** Such a copy is remembered after a success too, since its client may have given up on that answer. */
  isRepeated?: boolean;
  isConfirmed?: boolean;
}

/** `status` is PUT_OK if the consumer may finish the original. */
type Done = (status: PutMessageStatus, reason: string) => void;

export class RetryCopies {
  readonly #deps: { readonly clock: Clock; readonly store: MessageStore };
  /** The oldest comes first. */
  readonly #copies = new Map<string, Copy>();

  constructor(deps: { readonly clock: Clock; readonly store: MessageStore }) {
    this.#deps = deps;
    deps.store.watchLog({ cut: () => this.#copies.clear() });
  }

  /**
   * Returns the place of the copy that an earlier request has stored for this failure. Pass it to `whenSafe`. A replayed
   * dead letter looks like its original, so a confirmed copy counts only for a request that names the same message.
   */
  earlier(failure: Failure): PutResult | undefined {
    if (this.#copies.size === 0) return undefined;
    this.#forgetOld();
    const copy = this.#copies.get(keyOf(failure));
    if (copy === undefined) return undefined;
    const areNamed = failure.original !== undefined && copy.original !== undefined;
    const isSame = areNamed ? failure.original === copy.original : !copy.isConfirmed;
    return isSame ? copy.result : undefined;
  }

  /** Waits for a copy that has been appended. Both arguments may be reused once this returns. */
  whenSafe(failure: Failure, stored: PutResult, done: Done): void {
    const { store } = this.#deps;
    const key = keyOf(failure);
    const earlier = this.#copies.get(key);
    const copy: Copy =
      earlier?.result === stored
        ? Object.assign(earlier, { original: earlier.original ?? failure.original, isRepeated: true })
        : { result: Object.assign(new PutResult(), stored), original: failure.original, atMs: 0 };
    this.#remember(key, copy);
    const settle: Done = (status, reason) => {
      const isConfirmed = status === PutMessageStatus.PUT_OK || lacksFixedSlaves(store, status);
      copy.isConfirmed ||= isConfirmed;
      if (this.#copies.get(key) === copy && (!isInForce(status) || (isConfirmed && !copy.isRepeated))) {
        this.#copies.delete(key);
      }
      done(isConfirmed ? PutMessageStatus.PUT_OK : status, isConfirmed ? '' : reason);
    };
    store.park(stored.wroteOffset + stored.wroteBytes, 'replicated', { settle });
  }

  #remember(key: string, copy: Copy): void {
    copy.atMs = this.#deps.clock.monotonic();
    this.#copies.delete(key);
    this.#copies.set(key, copy);
    this.#forgetOld();
  }

  #forgetOld(): void {
    const oldestMs = this.#deps.clock.monotonic() - REMEMBER_MS;
    for (const [key, { atMs }] of this.#copies) {
      if (atMs >= oldestMs && this.#copies.size <= MAX_REMEMBERED) return;
      this.#copies.delete(key);
    }
  }
}

/** Applications may choose the id, so it can be long, and need not be unique without the body. */
function keyOf({ body, group, messageId = '' }: Failure): string {
  return `${group} ${body.length} ${crc32(body)} ${crc32(Buffer.from(messageId))}`;
}
