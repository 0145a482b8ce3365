import type { MessageStore } from '../../store/index.ts';

/**
 * Returns whether `topic` was deleted after a message that waits for it was stored at `physicalOffset`. Such a message is
 * dropped instead of being delivered. It must not be stored again either, since the copy would lie after the deletion.
 */
export function isOfDeletedTopic(store: MessageStore, topic: string, physicalOffset: number): boolean {
  return physicalOffset < store.deletedBelow(topic);
}
