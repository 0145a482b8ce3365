// Compares the queues in files with those in RocksDB, to find out which of these two backends is complete. That is
// needed after a Java broker has run, because it does not update queue-sides.json.

import { type ConsumeQueue, highestEnd, isLightQueue, type QueueStore } from '../../derived/consume-queue/index.ts';
import { type DeletedTopics, type QueueBounds, raiseBound } from '../../state-files/index.ts';
import { readUnit } from '../truncation/index.ts';
import { belongsToDeletedTopic, recoverQueueStart } from './recover-queues.ts';
import { differ } from './recover-secondary.ts';

export class SurveyedBackend {
  readonly #store: QueueStore;
  readonly #logMinimum: number;
  readonly #highest: number;
  /** Recovery would dispatch the records from here on to this backend anyway. */
  readonly #durableEnd: number;

  /** The ends of the queues must be known. `position` is the backend's checkpoint. */
  constructor(store: QueueStore, logMinimum: number, position: number) {
    this.#store = store;
    this.#logMinimum = logMinimum;
    this.#highest = highestEnd(store);
    this.#durableEnd = Math.max(logMinimum, Math.min(position, this.#highest));
    for (const queue of store.all()) recoverQueueStart(store, queue, logMinimum, false);
  }

  /**
   * Whether this backend lacks units that the other one has. `light` chooses between the light queues and all other
   * queues.
   */
  lacks(other: SurveyedBackend, light: boolean): boolean {
    return other.#queues(light).some((queue) => this.#highest === 0 || this.#lacksUnitsOf(other, queue));
  }

  #lacksUnitsOf(other: SurveyedBackend, theirs: ConsumeQueue): boolean {
    const ours = this.#store.find(theirs.topic, theirs.queueId);
    if (theirs.minOffset < Math.min(theirs.maxOffset, ours?.minOffset ?? 0)) return true;
    // An older backend may have topics that were deleted since. Light queues may never have gone to both backends.
    if (other.#highest < this.#highest && !isLightQueue(theirs.topic)) return false;
    if (ours !== undefined && differ(this.#store, ours, other.#store, theirs, this.#logMinimum)) return true;
    const end = ours?.maxOffset ?? 0;
    return end < theirs.maxOffset && (readUnit(other.#store, theirs, end)?.start ?? 0) < this.#durableEnd;
  }

  /**
   * Adds the ends of the queues to `ends`, as the newer backend has them. Queues that are built again must go on from
   * there.
   */
  addEnds(other: SurveyedBackend, light: boolean, ends: QueueBounds['queues'], deleted: DeletedTopics): void {
    const newest = Math.max(this.#highest, other.#highest);
    const backends = [this, other].filter(
      (backend) => light || backend.#highest === newest || newest <= this.#logMinimum,
    );
    // A crash may have undone the removal of a deleted topic's queues.
    const present = (backend: SurveyedBackend): ConsumeQueue[] =>
      backend
        .#queues(light)
        .filter(
          (queue) => !belongsToDeletedTopic(backend.#store, queue, deleted.endOf(queue.topic), backend.#logMinimum),
        );
    for (const queue of backends.flatMap(present)) {
      const { topic, queueId, maxOffset: bound, maxPhysicalEnd, minOffset, minPhysicalOffset } = queue;
      const physicalEnd = Math.max(0, maxPhysicalEnd);
      raiseBound(ends, topic, queueId, { bound, physicalEnd, minOffset, minPhysicalOffset });
    }
  }

  #queues(light: boolean): ConsumeQueue[] {
    return [...this.#store.all()].filter((queue) => queue.maxOffset > 0 && isLightQueue(queue.topic) === light);
  }
}
