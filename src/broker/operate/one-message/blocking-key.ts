// Finds the message that blocks a key. Unlike a reset of the queue, ending it repeats no other key's messages.

import { TimeSlice } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageInQueue } from '../../consume/popped/message-in-queue.ts';

type Context = Pick<BrokerContext, 'offsets' | 'peerClock' | 'pop' | 'store'>;

export interface BlockingMessage {
  readonly key: string;
  readonly message: StoredMessage;
}

/** The oldest keys come first, since those are the ones that `doctor` names. */
export async function findBlocking(context: Context, group: string, id: string): Promise<BlockingMessage | undefined> {
  const { offsets, peerClock, pop, store } = context;
  const heads = offsets.topicsOf(group).flatMap((topic) =>
    [...offsets.find(group, topic)!.committed.keys()].flatMap((queueId) => {
      const inQueue = pop.pending.queries.of({ group, topic, queueId });
      return (inQueue?.order === 'key' ? inQueue.unfinished : [])
        .filter(({ popTime }) => popTime > 0)
        .sort((a, b) => a.offset - b.offset)
        .map(({ name, offset }, rank) => ({ name: name!, offset, queueId, rank, topic }));
    }),
  );
  const slice = new TimeSlice(peerClock);
  for (const { name, offset, queueId, topic } of heads.sort((a, b) => a.rank - b.rank)) {
    if (slice.step()) await slice.next();
    const message = await messageInQueue(store, { topic, queueId }, offset);
    if (message === undefined) continue;
    if (message.messageId === id || message.offsetMessageId === id.toUpperCase()) return { key: name, message };
  }
  return undefined;
}

/** Resolves to false if the message no longer blocks its key. */
export function unblock(
  { pop }: Context,
  group: string,
  { queueId, queueOffset, topic }: StoredMessage,
): Promise<boolean> {
  return pop.pending.interventions.finish({ group, queueId, topic }, queueOffset);
}
