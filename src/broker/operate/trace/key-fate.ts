// Says what has become of a message in a group that is ordered by key, whose offset alone can't tell.

import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import type { GroupFinding } from '../../../protocol/index.ts';
import type { KeyQueue } from '../../consume/pop/keys/key-queue.ts';
import { KeyState, keyName } from '../../consume/pop/keys/open-key.ts';

/** Returns undefined for a message that the group's offset has passed, or that nothing but the backlog holds up. */
export function keyVerdict(
  keys: KeyQueue,
  { properties, queueOffset }: StoredMessage,
  nowMs: number,
  clientAt: (address: string | undefined) => string | undefined,
): (Partial<GroupFinding> & Pick<GroupFinding, 'state'>) | undefined {
  if (queueOffset < keys.lowest) return undefined;
  const table = keys.keys;
  const key = table.names.find(keyName(properties.get(PropertyName.SHARDING_KEY)));
  if (key === undefined || queueOffset < table.offset[key]!)
    return queueOffset < keys.scanned ? { state: 'passed' } : undefined;
  const [attempts, atMs, offset] = [table.attempts[key]!, table.dueMs[key]!, table.offset[key]!];
  const [consumer, lastError, name] = [table.consumers.of(key), table.lastError.get(key), table.names.textOf(key)];
  if (table.state[key] === KeyState.SEARCHING) return undefined;
  if (queueOffset > offset) {
    const reason = `It waits for the message at offset ${offset}, which has the same key ${JSON.stringify(name)}.`;
    // Beyond the cached offsets, this is a lower bound.
    const ahead = 1 + (table.later.get(key)?.filter((later) => later < queueOffset).length ?? 0);
    return { state: 'waiting', ahead, reason };
  }
  const error = lastError === undefined ? undefined : { lastError };
  if (table.isOut(key) && atMs > nowMs)
    return { state: 'in-flight', atMs, client: clientAt(consumer?.remoteAddress), retry: attempts - 1, ...error };
  return attempts === 0 ? { state: 'waiting', ahead: 0 } : { state: 'retrying', atMs, retry: attempts, ...error };
}
