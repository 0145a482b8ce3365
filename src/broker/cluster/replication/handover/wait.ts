import { waitFor } from '../../../../common/index.ts';
import type { Member } from '../role/member.ts';

/**
 * The condition is checked this often. The interval is short because clients' requests are held during most of these
 * waits.
 */
const POLL_INTERVAL_MS = 5;

/** Returns true as soon as `isMet` does, and false after `limitMs` or when the broker stops. */
export function reached(
  { peerClock, role }: Pick<Member, 'peerClock' | 'role'>,
  limitMs: number,
  isMet: () => boolean | Promise<boolean>,
): Promise<boolean> {
  return waitFor(peerClock, isMet, { limitMs, everyMs: POLL_INTERVAL_MS, isCancelled: () => role.isStopped });
}
