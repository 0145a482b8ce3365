// Takes the keys and errors of a topic's messages out of a group's snapshot, for a user who may not read the topic. All
// counts stay, because alerts rely on them. Findings must be derived from the result, since their texts quote keys.

import type { GroupSnapshot, QueueLag, TopicLag } from './types.ts';

/** Stands where a key is required. */
const HIDDEN_KEY = '(hidden)';

type Pseudonym = (key: string) => string | undefined;

/**
 * `mayRead` gets the topic to which the messages were sent. `doctor` compares the sampled keys of all brokers, so these
 * are replaced by their pseudonyms, if they have any.
 */
export function withoutHiddenContents(
  group: GroupSnapshot,
  mayRead: (topic: string) => boolean,
  pseudonymOf?: Pseudonym,
): GroupSnapshot {
  const topics = group.topics.map((part) =>
    mayRead(part.retryOf ?? part.topic) ? part : withoutContents(part, pseudonymOf),
  );
  return { ...group, topics };
}

function withoutContents({ limit, sampledKeys, ...part }: TopicLag, pseudonymOf: Pseudonym | undefined): TopicLag {
  const renamed = sampledKeys?.flatMap((sampled) => {
    const pseudonym = pseudonymOf?.(sampled.key);
    return pseudonym === undefined ? [] : [{ ...sampled, key: `${HIDDEN_KEY} ${pseudonym}` }];
  });
  return {
    ...part,
    hasHiddenContents: true,
    ...(renamed && { sampledKeys: renamed }),
    queues: part.queues.map(queueWithoutContents),
    ...(limit && { limit: limit.by === 'key' ? { ...limit, key: HIDDEN_KEY } : limit }),
  };
}

function queueWithoutContents({ jobs, keys, ...queue }: QueueLag): QueueLag {
  const named = keys?.named.map((blocked) => ({ ...blocked, key: HIDDEN_KEY, lastError: undefined })) ?? [];
  return {
    ...queue,
    ...(keys && { keys: { ...keys, named } }),
    ...(jobs && { jobs: jobs.map((job) => ({ ...job, key: undefined, lastError: undefined })) }),
  };
}
