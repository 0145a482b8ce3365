// Finds out whether a connection has closed because the peer's process has ended. A firewall, a proxy or the peer itself
// may close it too, so the peer's port is asked.

import { type Clock, pause } from '../common/index.ts';
import type { RemotingClient } from './remoting-client.ts';

/** A server that shuts down may close its port a little after its connections. */
const AGAIN_MS = 200;

/**
 * Resolves with true once nothing serves `address`, or with false once `isWanted` no longer holds, as when the peer has
 * reconnected. It never rejects.
 */
export async function confirmExit(
  client: RemotingClient,
  clock: Clock,
  address: string,
  isWanted: () => boolean,
): Promise<boolean> {
  while (isWanted() && !client.isClosed) {
    if (await client.isAbsent(address)) return isWanted();
    await pause(clock, AGAIN_MS);
  }
  return false;
}
