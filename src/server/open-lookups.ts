// Ends the process although the look-up of a host name is still under way. Such a look-up can't be cancelled, and
// takes 10 s or more if the DNS server is silent. It keeps the event loop alive, and even process.exit waits for its
// thread, so Docker would kill a server that has already stopped.

import { attempt, loadKoffi } from '../common/index.ts';

/** In this time the command sets its exit code and prints its last line. */
const LAST_WORK_MS = 100;

function isLookingUp(): boolean {
  return process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap');
}

/**
 * Makes process.exit leave open look-ups behind. Exit listeners that are added later do not run in that case. Without
 * the optional package koffi, the process still waits for the look-ups that have begun.
 */
export function abandonLookupsAtExit(): void {
  process.on('exit', (code) => {
    if (!isLookingUp()) return;
    attempt(() => (loadKoffi().load(null).func('void _exit(int status)') as (status: number) => void)(code));
  });
}

/** Call this when all servers are closed. */
export function exitDespiteLookups(): void {
  setInterval(() => isLookingUp() && process.exit(), LAST_WORK_MS).unref();
}
