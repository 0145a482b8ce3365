// Says what has become of a message in a group that pops in order, whose offset alone can't tell.

import type { StoredMessage } from '../../../message/index.ts';
import type { GroupFinding } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';

type Verdict = Partial<GroupFinding> & Pick<GroupFinding, 'state'>;

/** Returns undefined for a message that the group's offset has passed, or that nothing but the backlog holds up. */
export function orderedVerdict(
  { clock, offsets, pop }: Pick<BrokerContext, 'clock' | 'offsets' | 'pop'>,
  group: string,
  message: StoredMessage,
  clientAt: (address: string | undefined) => string | undefined,
): Verdict | undefined {
  const { queueId, queueOffset, topic } = message;
  const verdictOf = (own: Unfinished): Verdict => {
    const { attempts, dueMs: atMs, holder, lastError } = own;
    const error = lastError !== undefined && { lastError };
    if (own.isHeld(clock.now())) {
      return { state: 'in-flight', atMs, client: clientAt(holder?.remoteAddress), retry: attempts - 1, ...error };
    }
    return attempts === 0 ? { state: 'waiting', ahead: 0 } : { state: 'retrying', atMs, retry: attempts, ...error };
  };
  const inQueue = pop.pending.queries.of({ group, queueId, topic });
  if (inQueue?.order === 'queue') {
    if (queueOffset < offsets.query(group, topic, queueId) || queueOffset >= inQueue.readTo) return undefined;
    const own = inQueue.unfinished.find(({ offset }) => offset === queueOffset);
    return own === undefined ? { state: 'passed' } : verdictOf(own);
  }
  const found = pop.pending.queries.keyHeadOf(group, message);
  if (typeof found !== 'object') return found && { state: 'passed' };
  const { ahead, head } = found;
  if (ahead === 0) return verdictOf(head);
  const other =
    head.queue.topic !== topic ? head.queue.topic : head.queue.queueId !== queueId && `queue ${head.queue.queueId}`;
  const place = other ? `${head.offset} of ${other}` : head.offset;
  return {
    state: 'waiting',
    ahead,
    reason: `It waits for the message at offset ${place}, which has the same key ${JSON.stringify(head.name)}.`,
  };
}
