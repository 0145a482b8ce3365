// Finds static topics with a queue that has moved. Resets and lag work on physical queues, and such a logic queue
// consists of several of them.

import type { AdminRequests } from './admin-requests.ts';

type Part = { bname: string; gen: number; queueId: number };
type Mapping = { bname: string; hostedQueues?: object };
type Answer = { topicQueueMappingDetailMap?: Record<string, Mapping>; mappingDetail?: Mapping };

/** Maps each topic with a move to or from this broker to the ids of its physical queues there that still take sends. */
export async function movedTopics(
  requests: AdminRequests,
  address: string,
  only?: string,
): Promise<Map<string, number[]>> {
  const answer =
    only === undefined
      ? await requests.json<Answer>(address, 'GET_ALL_TOPIC_CONFIG', { lo: true, gantryOnlyStatic: true })
      : await requests.topicConfig<Answer>(address, only);
  const all = answer?.mappingDetail ? { [only!]: answer.mappingDetail } : answer?.topicQueueMappingDetailMap;
  const moved = new Map<string, number[]>();
  for (const [topic, { bname, hostedQueues = {} }] of Object.entries(all ?? {})) {
    const lists: Part[][] = hostedQueues instanceof Map ? [...hostedQueues.values()] : Object.values(hostedQueues);
    const newest = lists.flatMap((parts) => parts.slice(-1));
    const open = newest.filter((part) => part.bname === bname).map(({ queueId }) => queueId);
    if (newest.some(({ gen }) => gen > 0)) moved.set(topic, open);
  }
  return moved;
}
