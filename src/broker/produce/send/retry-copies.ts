// Answers a consumer that hands a failed message back, by a send-back or by its own send to the retry topic. The copy
// replaces the message, so the answer waits for the replicas. It does not wait for this broker's sync: the group's
// progress is saved only after the copy is synced, and a power failure moves its consumers back to that progress.
//
// If the replicas are late where an election can follow, the answer must be an error, although the copy is in the log.
// Clients then try again in both ways. So they do after a time-out, as while a stalled disk holds up the save of a new
// dead-letter topic. Such a repeat waits for the first copy, and stores no further one.

import { type Clock, crc32, setNewest } from '../../../common/index.ts';
import { isInForce, type MessageStore, PutMessageStatus, PutResult } from '../../../store/index.ts';
import { lacksFixedSlaves } from '../../base/requests/connection-answers.ts';

/** Clients repeat within seconds. Each repeat begins this time once more. */
const REMEMBER_MS = 20_000;
const MAX_REMEMBERED = 20_000;

/** What both ways of handing back tell of a failure. They may disagree on its attempt, as for an ordered pop. */
export interface Failure {
  readonly group: string;
  readonly messageId: string | undefined;
  readonly body: Uint8Array;
  /** The place of the message that has failed. Only a send-back names it. */
  readonly original?: string;
}

interface Copy {
  readonly result: PutResult;
  atMs: number;
  /** Whether a send-back has named its original. */
  isNamed: boolean;
  isRepeated: boolean;
}

/** `status` is PUT_OK if the consumer may finish the original. */
type Done = (status: PutMessageStatus, reason: string, result: PutResult) => void;

export class RetryCopies {
  readonly #deps: { readonly clock: Clock; readonly store: MessageStore };
  /**
   * The oldest comes first. A copy is found by its content until it is confirmed, and no longer, because its next failure
   * or its replay has the same content. It is also found by its original. After a repeat that stays so, since the client
   * may have given up on the answer.
   */
  readonly #copies = new Map<string, Copy>();

  constructor(deps: { readonly clock: Clock; readonly store: MessageStore }) {
    this.#deps = deps;
    deps.store.watchLog({ truncated: () => this.#copies.clear() });
  }

  /**
   * Calls `append`, unless an earlier request has stored a copy for this failure. `done` is called when the copy is safe,
   * when the wait for that has failed, or at once after a refusal. `failure` and the result of `append` may be reused
   * once this returns.
   */
  store(failure: Failure, append: () => PutResult, done: Done): void {
    const { clock, store } = this.#deps;
    this.#forgetOld();
    const content = contentOf(failure);
    const original = failure.original && `${failure.group} at ${failure.original}`;
    const alike = this.#copies.get(content);
    const earlier = original ? (this.#copies.get(original) ?? (alike?.isNamed ? undefined : alike)) : alike;
    const result = earlier?.result ?? Object.assign(new PutResult(), append());
    if (result.status !== PutMessageStatus.PUT_OK) return done(result.status, result.reason, result);
    const copy = earlier ?? { result, atMs: 0, isNamed: false, isRepeated: false };
    copy.atMs = clock.monotonic();
    copy.isNamed ||= original !== undefined;
    copy.isRepeated = earlier !== undefined;
    for (const key of original ? [content, original] : [content]) setNewest(this.#copies, key, copy, MAX_REMEMBERED);
    const forget = (key: string | undefined): unknown =>
      key && this.#copies.get(key) === copy && this.#copies.delete(key);
    const settle = (status: PutMessageStatus, reason: string): void => {
      const isConfirmed = status === PutMessageStatus.PUT_OK || lacksFixedSlaves(store, status);
      if (isConfirmed || !isInForce(status)) forget(content);
      if (isConfirmed ? !copy.isRepeated : !isInForce(status)) forget(original);
      done(isConfirmed ? PutMessageStatus.PUT_OK : status, isConfirmed ? '' : reason, result);
    };
    store.park(result.wroteOffset + result.wroteBytes, 'replicated', { settle });
  }

  #forgetOld(): void {
    const oldestMs = this.#deps.clock.monotonic() - REMEMBER_MS;
    for (const [key, { atMs }] of this.#copies) {
      if (atMs >= oldestMs) return;
      this.#copies.delete(key);
    }
  }
}

/** Applications may choose the id, so it can be long, and need not be unique without the body. */
function contentOf({ body, group, messageId = '' }: Failure): string {
  return `${group} ${body.length} ${crc32(body)} ${crc32(Buffer.from(messageId))}`;
}
