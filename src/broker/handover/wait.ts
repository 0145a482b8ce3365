import type { BrokerContext } from '../broker-context.ts';
import { pause } from '../role/rounds.ts';

/**
 * The condition is checked this often. The interval is short because clients' requests are held during most of these
 * waits.
 */
const LOOK_MS = 5;

/** Returns true as soon as `isMet` does, and false after `limitMs` or when the broker stops. */
export async function reached(
  { peerClock, role }: Pick<BrokerContext, 'peerClock' | 'role'>,
  limitMs: number,
  isMet: () => boolean | Promise<boolean>,
): Promise<boolean> {
  const endMs = peerClock.monotonic() + limitMs;
  while (!(await isMet())) {
    if (role.isStopped || peerClock.monotonic() >= endMs) return false;
    await pause(peerClock, LOOK_MS);
  }
  return true;
}
