import { PropertyName, type StoredMessage } from '../../message/index.ts';

/** Notes in the properties of a dead letter from which queue of its topic it has come. A retry does not know that. */
export function noteFirstQueue(properties: Map<string, string>, { queueId, topic }: StoredMessage): void {
  if (properties.get(PropertyName.RETRY_TOPIC) === topic) properties.set(PropertyName.FIRST_QUEUE_ID, `${queueId}`);
}
