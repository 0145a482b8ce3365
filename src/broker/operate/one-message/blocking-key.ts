// Finds and ends the message that blocks a key. Unlike a reset of the queue, that repeats no other key's messages.

import { TimeSlice } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';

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
      const keys = pop.keysOf({ group, topic, queueId })?.keys;
      if (keys === undefined) return [];
      return [...keys.all()]
        .filter((key) => keys.popTime[key]! > 0)
        .sort((a, b) => keys.offset[a]! - keys.offset[b]!)
        .map((key, rank) => ({ name: keys.names.textOf(key), offset: keys.offset[key]!, queueId, rank, topic }));
    }),
  );
  const slice = new TimeSlice(peerClock);
  for (const { name, offset, queueId, topic } of heads.sort((a, b) => a.rank - b.rank)) {
    if (slice.step()) await slice.next();
    const [message] = await messagesOf(store, await selectLater(store, topic, queueId, offset, 1, 1));
    if (message?.queueOffset !== offset) continue;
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
  return new Promise((resolve) => {
    pop.queues.whenFree(topic, group, queueId, () => {
      const keys = pop.keysOf({ group, topic, queueId });
      const key = keys?.deliveredAt(queueOffset);
      if (keys === undefined || key === undefined) return resolve(false);
      keys.finish(key);
      pop.keysChanged(keys);
      resolve(true);
    });
  });
}
