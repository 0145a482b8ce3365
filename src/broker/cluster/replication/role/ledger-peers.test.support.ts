// The members of a DLedger group must know each other's ports before they start, so they can't listen on port 0.

import type { TestContext } from 'node:test';
import { Ports } from '../../../../common/free-ports.test.support.ts';
import { systemNetwork } from '../../../../remoting/index.ts';
import { hostOf } from './host.test.support.ts';

const ports = new Ports('28000-28999');
/** A simulated network belongs to one test, and its run must not depend on the ports of the machine. */
const FIRST_SIMULATED_PORT = 28_000;

/** Returns a value of `dLegerPeers` for the members n0, n1 and so on. No other test gets their ports until `t` ends. */
export async function ledgerPeers(t: TestContext, members = 3): Promise<string> {
  const isSimulated = hostOf(t).deps.network !== systemNetwork;
  const lease = ports.lease();
  t.after(() => lease.release());
  const peers: string[] = [];
  for (let i = 0; i < members; i++) {
    const port = isSimulated ? FIRST_SIMULATED_PORT + i : await lease.take();
    peers.push(`n${i}-127.0.0.1:${port}`);
  }
  return peers.join(';');
}
