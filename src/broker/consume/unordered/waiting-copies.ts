// The failed messages whose copies wait in the timer or in a delay level, on their way to a retry topic of pops
// (retries/kept-jobs.ts). A copy leaves this table when the progress of its service has passed it.

import { getOrCreate, innerMap, removeInner } from '../../../common/index.ts';
import { normalTopicOf, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ScheduleMessageService } from '../../produce/schedule/schedule-message-service.ts';
import type { TimerMessageService } from '../../produce/timer/timer-message-service.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { WaitingCopy } from '../account/sources.ts';
import { shardingKeyOf } from '../by-key/key-queue.ts';
import { keyName } from '../by-key/open-key.ts';
import { MAX_ACCOUNTED } from './job-table.ts';

interface Dependencies {
  readonly schedule: ScheduleMessageService;
  readonly store: MessageStore;
  readonly timer: TimerMessageService;
}

type CopyRecord = Pick<
  StoredMessage,
  'bornTimestamp' | 'properties' | 'queueId' | 'queueOffset' | 'reconsumeTimes' | 'storeTimestamp' | 'topic'
>;

interface Copies {
  readonly byId: Map<string, WaitingCopy>;
  /** After this many more, the delivered ones are dropped even if nobody has asked for a list. */
  untilPruning: number;
}

const MIN_PRUNING_STEP = 1024;

export class WaitingCopies {
  readonly #deps: Dependencies;
  /** By retry topic, and then by `queueKey`. */
  readonly #topics = new Map<string, Map<string, Copies>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.store.watchLog({ topicDeleted: (topic) => void this.#topics.delete(topic) });
  }

  /** Takes a record of the timer or of a delay level, and ignores it unless it is such a copy. Returns false without room. */
  add(record: CopyRecord): boolean {
    const { bornTimestamp: bornMs, properties, queueOffset, reconsumeTimes: failures } = record;
    const topic = properties.get(PropertyName.REAL_TOPIC) ?? '';
    const group = properties.get(PropertyName.ORIGIN_GROUP);
    if (group === undefined || normalTopicOf(topic, group) === topic) return true;
    const queue = { group, topic, queueId: Number(properties.get(PropertyName.REAL_QID)) };
    const copies = getOrCreate(innerMap(this.#topics, topic), queueKey(queue), noCopies);
    if (--copies.untilPruning <= 0) this.#prune(copies);
    const level = record.topic === TIMER_TOPIC ? 0 : record.queueId + 1;
    const dueMs =
      level === 0
        ? Number(properties.get(PropertyName.TIMER_DELIVER_MS) ?? properties.get(PropertyName.TIMER_OUT_MS))
        : record.storeTimestamp + this.#deps.schedule.delayOf(level);
    const msgId = properties.get(PropertyName.UNIQ_KEY);
    // The timer stores a message again for each round, so there its place does not identify it.
    const id = level === 0 && msgId ? `${msgId} ${bornMs} ${dueMs}` : `${level} ${queueOffset}`;
    if (copies.byId.size >= MAX_ACCOUNTED) return copies.byId.has(id);
    const lastError = properties.get(PropertyName.LAST_ERROR);
    copies.byId.set(id, { msgId, key: shownKeyOf(properties), failures, lastError, bornMs, dueMs, level, queueOffset });
    return true;
  }

  /** Lists the copies that will go to a queue of a retry topic. */
  list(queue: GroupQueue): WaitingCopy[] {
    const copies = this.#topics.get(queue.topic)?.get(queueKey(queue));
    if (copies === undefined) return [];
    this.#prune(copies);
    if (copies.byId.size === 0) removeInner(this.#topics, queue.topic, queueKey(queue));
    return [...copies.byId.values()];
  }

  clear(): void {
    this.#topics.clear();
  }

  #prune(copies: Copies): void {
    const { schedule, timer } = this.#deps;
    const { queueOffset: readTo = 0, readMs = 0 } = timer.position ?? {};
    for (const [id, { dueMs, level, queueOffset }] of copies.byId) {
      const isDelivered =
        level > 0 ? queueOffset < schedule.nextOffset(level) : queueOffset < readTo && dueMs <= readMs;
      if (isDelivered) copies.byId.delete(id);
    }
    copies.untilPruning = Math.max(MIN_PRUNING_STEP, copies.byId.size);
  }
}

function noCopies(): Copies {
  return { byId: new Map(), untilPruning: MIN_PRUNING_STEP };
}

/** Two groups can share a retry topic. */
function queueKey({ group, queueId }: GroupQueue): string {
  return `${queueId} ${group}`;
}

/** Returns the key by which an operator knows a job: its sharding key, or else its keys. */
export function shownKeyOf(properties: ReadonlyMap<string, string>): string | undefined {
  return shardingKeyOf(properties) || keyName(properties.get(PropertyName.KEYS) ?? '') || undefined;
}
