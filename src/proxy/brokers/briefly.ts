// Waits for work that is useful, but must not use up a client's time if a server does not answer.

import { type Clock, endsWithin } from '../../common/index.ts';

/** Clients give a call 3 s by default. */
const MAX_WAIT_MS = 500;

/** Resolves when `work` has ended, whether or not it succeeded, or after half a second, whichever comes first. */
export function briefly(clock: Clock, work: Promise<unknown>): Promise<unknown> {
  return endsWithin(clock, MAX_WAIT_MS, work);
}
