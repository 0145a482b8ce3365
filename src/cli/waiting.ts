// `cluster drain` and `topics move` both wait until a broker has nothing left to deliver, apart from ignored rows.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Remainder } from '../broker/index.ts';
import { countText, durationText, GantryError, listText, systemClock } from '../common/index.ts';
import { CommandFailure, failureLine, print, StatusLines, safeText, table } from '../server/terminal/index.ts';
import { figure } from './commands/cluster-command.ts';

export interface WaitOptions {
  timeout?: number;
  ignore?: readonly string[];
}

const LOOK_MS = 500;
const MAX_NAMED = 10;

/** Returns the monotonic time at which `--timeout` has passed. */
export function deadlineOf({ timeout = Number.POSITIVE_INFINITY }: WaitOptions): number {
  return systemClock.monotonic() + timeout;
}

/**
 * Polls until `waitsFor` returns undefined or the deadline has passed, and returns the last state. A failed request does
 * not end the wait, because a broker may be in a restart or a failover.
 */
export async function poll<State>(
  first: State,
  look: () => Promise<State>,
  waitsFor: (state: State) => string | undefined,
  deadlineMs: number,
): Promise<State> {
  const status = new StatusLines();
  let state = first;
  while (waitsFor(state) !== undefined && systemClock.monotonic() < deadlineMs) {
    await sleep(LOOK_MS);
    try {
      state = await look();
    } catch (error) {
      if (!(error instanceof GantryError || error instanceof CommandFailure)) throw error;
      status.show('away', `waiting for the broker: ${failureLine(error)}`);
      continue;
    }
    const text = waitsFor(state);
    if (text !== undefined) status.show('left', `waiting for: ${text}`);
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

export function printRemains(remains: readonly Remainder[], options: WaitOptions): void {
  const waitsFor = awaited(remains, options);
  const rows = table(remains, [
    { title: 'KIND', text: (row) => row.kind },
    { title: 'NAME', text: (row) => row.name },
    figure('COUNT', (row) => row.count),
    { title: 'WHAT', text: (row) => `${row.text}${waitsFor.includes(row) ? '' : ' (ignored)'}` },
  ]);
  print(`\n${rows}\n`);
  const stuck = waitsFor.filter(({ isStuck }) => isStuck).map(({ name }) => name);
  if (stuck.length > 0) print(safeText(`Waiting will not end ${named(stuck)}. --ignore NAME gives a row up.`));
}

export function named(names: readonly string[]): string {
  return listText(names, MAX_NAMED);
}
