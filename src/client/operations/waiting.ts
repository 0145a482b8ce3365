// A drain and a move both wait until a broker has nothing left to deliver, apart from ignored rows.

import { type Clock, countText, durationText, GantryError, listText, pause } from '../../common/index.ts';
import type { Remainder } from '../../protocol/index.ts';
import type { ClusterAccess } from './cluster-access.ts';

export interface WaitOptions {
  timeout?: number;
  ignore?: readonly string[];
}

const POLL_INTERVAL_MS = 500;
const MAX_NAMED = 10;

/** Returns the monotonic time at which `--timeout` has passed. */
export function deadlineOf(clock: Clock, { timeout = Number.POSITIVE_INFINITY }: WaitOptions): number {
  return clock.monotonic() + timeout;
}

/**
 * Polls until `waitsFor` returns undefined or the deadline has passed, and returns the last state. A failed request does
 * not end the wait, because a broker may be in a restart or a failover.
 */
export async function poll<State>(
  cluster: ClusterAccess,
  first: State,
  check: () => Promise<State>,
  waitsFor: (state: State) => string | undefined,
  deadlineMs: number,
): Promise<State> {
  let state = first;
  while (waitsFor(state) !== undefined && cluster.clock.monotonic() < deadlineMs) {
    await pause(cluster.clock, POLL_INTERVAL_MS);
    try {
      state = await check();
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      cluster.showWait('away', `waiting for the broker: ${error.message}`);
      continue;
    }
    const text = waitsFor(state);
    if (text !== undefined) cluster.showWait('left', `waiting for: ${text}`);
  }
  return state;
}

export function awaited(remains: readonly Remainder[], { ignore = [] }: WaitOptions): Remainder[] {
  return remains.filter(({ name }) => !ignore.includes(name));
}

/** Returns undefined if there is nothing to wait for. */
export function remainsText(remains: readonly Remainder[], routesMs: number, options: WaitOptions): string | undefined {
  const parts = awaited(remains, options).map(({ count, name, text }) => `${name} (${countText(count)} ${text})`);
  if (routesMs > 0) parts.unshift(`the routes of clients (${durationText(routesMs)})`);
  return parts.length > 0 ? named(parts) : undefined;
}

export function named(names: readonly string[]): string {
  return listText(names, MAX_NAMED);
}
