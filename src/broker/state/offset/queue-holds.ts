// Keeps a queue back from its next owner while a consumer that has left its group finishes a handler there. A lock would
// not do, since a group with locks counts as ordered. Both sides use fields of QUERY_CONSUMER_OFFSET, so only Gantry's
// client takes part.

import type { Clock } from '../../../common/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import type { HeaderRequest } from '../../base/requests/handler-registry.ts';

/** The holder renews its hold every second. */
const HOLD_MS = 15_000;
const MAX_HOLDS = 10_000;
const MAX_KEY_LENGTH = 600;

export class QueueHolds {
  readonly #clock: Clock;
  /** Maps each queue of a group to the monotonic time at which its hold expires, the earliest first. */
  readonly #expiries = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Answers a request that sets or ends a hold, or that would take a held queue. Returns false for any other. */
  answers(request: HeaderRequest): boolean {
    const { header } = request;
    const isHolder = header.get('gantryHolds') !== undefined;
    if (!isHolder && !header.bool('gantryTakes', false)) return false;
    const key = `${header.required('consumerGroup')}@${header.required('topic')}@${header.int('queueId')}`;
    const now = this.#clock.monotonic();
    for (const [one, expiresAt] of this.#expiries) {
      if (expiresAt > now) break;
      this.#expiries.delete(one);
    }
    if (isHolder) this.#expiries.delete(key);
    const fits = this.#expiries.size < MAX_HOLDS && key.length <= MAX_KEY_LENGTH;
    if (fits && header.bool('gantryHolds', false)) this.#expiries.set(key, now + HOLD_MS);
    const gantryHeld = this.#expiries.has(key);
    if (isHolder || gantryHeld) request.respond(ResponseCode.SUCCESS, null, { gantryHeld });
    return isHolder || gantryHeld;
  }
}
