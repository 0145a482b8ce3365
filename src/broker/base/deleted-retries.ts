import { isRetryTopic } from '../../protocol/index.ts';
import type { MessageStore } from '../../store/index.ts';

/**
 * Returns whether a delayed message for `topic` is a retry whose retry topic was deleted after the message was stored at
 * `physicalOffset`. Such a retry is dropped when it falls due. Other delayed messages outlast the deletion of their topic.
 */
export function isDeletedRetry(store: MessageStore, topic: string, physicalOffset: number): boolean {
  return isRetryTopic(topic) && physicalOffset < store.deletedBelow(topic);
}
