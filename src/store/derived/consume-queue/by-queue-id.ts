// The queues of a topic are kept in an array whose index is the queue id. No CRC covers the queue id of a record, so
// one damaged bit can make that array billions of places long. It takes little memory even then, but a loop over all
// its places would block the event loop for minutes.

/** A topic can be configured with at most this many queues. */
const MAX_QUEUES = 65_536;

/** Returns whether a topic can be configured to have a queue with this id. */
export function isPossibleQueueId(queueId: number): boolean {
  return queueId >= 0 && queueId < MAX_QUEUES;
}

/** Returns the entries of such an array in a form that is cheap to loop over. It may still have holes. */
export function walkable<T extends { readonly queueId: number }>(byQueueId: readonly T[]): readonly (T | undefined)[] {
  if (byQueueId.length <= MAX_QUEUES) return byQueueId;
  // A negative id is a property and not an index. It is left out, as it is by a loop over a short array.
  return Object.values(byQueueId).filter(({ queueId }) => queueId >= 0);
}

/** Returns the entries of such an array as a new array without holes. */
export function existing<T extends { readonly queueId: number }>(byQueueId: readonly T[] = []): T[] {
  return walkable(byQueueId).filter((entry) => entry !== undefined);
}
