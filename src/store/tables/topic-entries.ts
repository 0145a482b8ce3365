// Enters queues into the table of topics, for those who write a store without a broker.

import { isJsonObject, type JsonObject } from '../../common/index.ts';

export interface ListedQueue {
  readonly topic: string;
  readonly queueId: number;
  readonly isBatch?: boolean;
}

/** Returns the entries of a file's table, leaving out any that is not an object. */
export function entriesOf(json: JsonObject | undefined, name: string): Map<string, JsonObject> {
  const table = json?.[name];
  const entries = isJsonObject(table) ? Object.entries(table) : [];
  return new Map(entries.filter((entry): entry is [string, JsonObject] => isJsonObject(entry[1])));
}

/** Returns the topics of `topics.json`, with all these queues. `models` has settings for topics that are new. */
export function topicEntries(
  json: JsonObject | undefined,
  queues: Iterable<ListedQueue>,
  models?: ReadonlyMap<string, JsonObject>,
): Map<string, JsonObject> {
  const table = entriesOf(json, 'topicConfigTable');
  for (const { topic, queueId, isBatch } of queues) {
    const plain = {
      attributes: {},
      order: false,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicName: topic,
      topicSysFlag: 0,
    };
    const entry: JsonObject = { ...(table.get(topic) ?? models?.get(topic) ?? plain) };
    if (queueId >= Number(entry['readQueueNums'] ?? 0)) entry['readQueueNums'] = entry['writeQueueNums'] = queueId + 1;
    if (isBatch) entry['attributes'] = { ...(entry['attributes'] as JsonObject), 'queue.type': 'BatchCQ' };
    table.set(topic, entry);
  }
  return table;
}
