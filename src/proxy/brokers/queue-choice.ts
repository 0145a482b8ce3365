// Chooses which queue a message goes to, and which broker is asked for messages. RocketMQ calls this
// MessageQueueSelector.
//
// The proxy spreads messages over the writable queues of all masters. A message group gets the same queue through every
// proxy. Consumers are registered at every broker of their topics, so `gantry lag`, `gantry groups show`, `gantry
// doctor` and the dashboard show them. A broker in another process lists them with the proxy's address.

import { javaStringHash, type Random } from '../../common/index.ts';
import { consistentHash, Perm } from '../../protocol/index.ts';
import type { Brokers, Presence, Queue, TopicQueues } from './brokers.ts';

export function readable({ perm }: TopicQueues): boolean {
  return (perm & Perm.READ) !== 0;
}

export function writable({ perm }: TopicQueues): boolean {
  return (perm & Perm.WRITE) !== 0;
}

/**
 * Returns a queue to send to, or undefined if none can be written. A key always gets the same queue as long as the
 * queues are the same. The key keeps its queue during an election, because its next message would otherwise overtake
 * those that wait in that queue.
 */
export function queueToWrite(
  { brokers, random }: { brokers: Pick<Brokers, 'keptQueues' | 'presenceOf'>; random: Random },
  topic: string,
  queues: readonly TopicQueues[],
  key: string,
): Queue | undefined {
  const kept = key === '' ? undefined : brokers.keptQueues(topic);
  if (kept !== undefined) return kept[consistentHash(javaStringHash(key), kept.length)];
  const open = queues.length === 1 ? queues : preferred(brokers, queues, key !== '');
  let count = 0;
  for (const data of open) if (writable(data)) count += data.writeQueueNums;
  if (count === 0) return undefined;
  let index = key === '' ? random.int(count) : consistentHash(javaStringHash(key), count);
  for (const data of open) {
    if (!writable(data)) continue;
    const { brokerName, writeQueueNums } = data;
    if (index < writeQueueNums) return { brokerName, queueId: index };
    index -= writeQueueNums;
  }
  return undefined;
}

/**
 * Leaves out the brokers that have no master, have just failed or are slow, unless there are no better ones. For a
 * message with a key, only those without a master are left out, so that the key keeps its queue.
 */
function preferred(
  brokers: Pick<Brokers, 'presenceOf'>,
  queues: readonly TopicQueues[],
  hasKey: boolean,
): readonly TopicQueues[] {
  const where = (accepts: (presence: Presence) => boolean): TopicQueues[] =>
    queues.filter((data) => writable(data) && data.writeQueueNums > 0 && accepts(brokers.presenceOf(data.brokerName)));
  const good = where((presence) => (hasKey ? presence !== 'masterless' : presence === 'here'));
  if (good.length > 0) return good;
  const slow = where((presence) => presence === 'slow');
  return slow.length > 0 ? slow : queues;
}

/** Returns the brokers that a topic can be received from. */
export function brokersToRead(queues: readonly TopicQueues[]): string[] {
  return queues.filter((data) => readable(data) && data.readQueueNums > 0).map(({ brokerName }) => brokerName);
}
