// Builds parts of a page for a Java broker, which doesn't know the dashboard's own request. RocketMQ's
// requests are enough for the queues of one topic and for its messages. Messages are read the way mqadmin reads them,
// and no group's offset moves.

import type { AdminRequests, QueueRange } from '../../../client/index.ts';
import { askForTrace, newestWithKey } from '../../../client/index.ts';
import { isDeadLetterTopic, isRetryTopic, TOOLS_GROUP } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { type Input, Refusal } from './input.ts';
import { body, message } from './message-detail.ts';
import { search } from './message-search.ts';
import { isNamed, type MessageSource } from './message-source.ts';
import type { Part, PartName } from './parts.ts';
import { foundIn } from './records.ts';
import type { User } from './user.ts';

export interface JavaBroker {
  /** These requests are signed with the user's key. */
  readonly requests: AdminRequests;
  readonly name: string;
  readonly address: string;
  /** The addresses of all brokers of its group, any of which an offset id may name. */
  readonly copies: readonly string[];
}

/** Returns undefined for a part that such a broker can't give. @throws Refusal, GantryError */
export async function javaPart(broker: JavaBroker, part: PartName, input: Input, user: User): Promise<unknown> {
  const call = { input, user, messageSource: messageSourceAt(broker) };
  if (part === 'message') return message(call);
  if (part === 'trace') {
    const found = await askForTrace(broker, input.required('key'), input.required('topic'));
    for (const one of found.messages) one.groups = one.groups.filter(({ group }) => user.sees('Group', group));
    return found;
  }
  if (part === 'body') return body(call);
  if (part === 'messages') return (input.text('topic') ?? input.text('id')) === undefined ? undefined : search(call);
  return part === 'topic' ? topic(broker, input.required('name'), user) : undefined;
}

async function topic({ address, requests }: JavaBroker, name: string, user: User): Promise<Part<'topic'>> {
  user.requireVisible('Topic', name);
  const queues = await requests.queuesAt(address, name);
  if (queues.length === 0) throw new Refusal(404, 'There is no such topic.');
  const config = await requests.topicConfig<{ attributes?: Record<string, string> }>(address, name);
  const rows = queues.map(({ queueId: queue, minOffset: min, maxOffset: max, lastMs: lastAt }) => ({
    queue,
    min,
    max,
    lastAt,
  }));
  const messages = rows.reduce((sum, { min, max }) => sum + max - min, 0);
  const type = config?.attributes?.['message.type'] ?? 'NORMAL';
  const system = isRetryTopic(name) || isDeadLetterTopic(name);
  // The rate can be 0 here, because the topic's page works it out from the end offsets of the queues.
  return { rows, topic: { name, system, type, queues: rows.length, messages, rate: 0 } };
}

/** Returns a `MessageSource` for one request of the page. It asks only once for the queues of a topic. */
function messageSourceAt({ address, copies, requests }: JavaBroker): MessageSource {
  const ranges = new Map<string, Promise<QueueRange[]>>();
  const queuesOf = (topic: string): Promise<QueueRange[]> =>
    ranges.getOrInsertComputed(topic, () => requests.queuesAt(address, topic));
  return {
    async endsOf(topic) {
      const queues = await queuesOf(topic);
      return queues.length === 0 ? undefined : queues.map(({ maxOffset }) => maxOffset);
    },
    async readFrom({ topic, queue: queueId, offset }) {
      // Stay within the queue's range, because a Java broker logs a pull outside it as a consumer's error.
      const range = (await queuesOf(topic))[queueId];
      const queueOffset = Math.max(offset, range?.minOffset ?? 0);
      if (range === undefined || queueOffset >= range.maxOffset) return undefined;
      const fields = { consumerGroup: TOOLS_GROUP, topic, queueId, queueOffset, maxMsgNums: 1 };
      const { records, next } = await requests.pull(address, fields);
      return foundIn(records, queueOffset, next);
    },
    async offsetAt(topic, queueId, timestamp) {
      const { ext } = await requests.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', { topic, queueId, timestamp });
      return Number(ext['offset']);
    },
    async indexed(topic, by, key, maxNum) {
      const { isCut, messages } = await newestWithKey(requests, address, { topic, key, isId: by === 'id', maxNum });
      return { messages: messages.filter((one) => isNamed(one, by, key)), isCut };
    },
    async recordAt({ address: named, offset }) {
      if (!copies.includes(named)) return undefined;
      const answer = await requests.ask(
        address,
        'VIEW_MESSAGE_BY_ID',
        { offset },
        { allowed: [ResponseCode.SYSTEM_ERROR] },
      );
      return answer.code === ResponseCode.SUCCESS ? answer.body : undefined;
    },
  };
}
