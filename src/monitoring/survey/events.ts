// Joins the histories of several brokers, for `gantry events` and the dashboard.

import type { RecordedEvent } from '../../common/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';

export interface History {
  /** The oldest comes first. */
  readonly events: readonly RecordedEvent[];
  /** Events before this time may have been dropped. It is 0 if none were. */
  readonly completeSinceMs: number;
}

/** The members of a broker group have the same events, of which the newest version is taken. */
export function joinHistories(histories: ReadonlyArray<Partial<History>>): History {
  const byId = new Map<string, RecordedEvent>();
  for (const event of histories.flatMap(({ events = [] }) => events)) {
    if (event.version > (byId.get(event.id)?.version ?? 0)) byId.set(event.id, event);
  }
  return {
    events: [...byId.values()].sort((a, b) => a.atMs - b.atMs),
    completeSinceMs: Math.max(0, ...histories.map(({ completeSinceMs = 0 }) => completeSinceMs)),
  };
}

/** Sends a request that answers with events to each broker. One that fails does not hide the others. */
export async function gatherEvents(
  addresses: readonly string[],
  request: (address: string) => Promise<RemotingResponse>,
): Promise<History & { failures: Array<{ address: string; error: unknown }> }> {
  const failures: Array<{ address: string; error: unknown }> = [];
  const ask = async (address: string): Promise<Partial<History>> => {
    try {
      return JSON.parse(Buffer.from((await request(address)).body).toString());
    } catch (error) {
      failures.push({ address, error });
      return {};
    }
  };
  return { ...joinHistories(await Promise.all(addresses.map(ask))), failures };
}
