// Chooses events by time, topic, group and kind.

import { isLoss, type RecordedEvent } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';

export interface EventQuery {
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly topic?: string | undefined;
  readonly group?: string | undefined;
  readonly kinds?: readonly string[] | undefined;
  readonly ids?: readonly string[] | undefined;
  /** Chooses only the losses that nobody has acknowledged. */
  readonly isOpen?: boolean | undefined;
}

/** The oldest comes first. An event of a pop's retry topic belongs to the topic that the group reads, too. */
export function chooseEvents(events: readonly RecordedEvent[], query: EventQuery): RecordedEvent[] {
  const { sinceMs = 0, untilMs = Number.POSITIVE_INFINITY, topic, group, kinds, ids, isOpen } = query;
  const isOfTopic = (event: RecordedEvent): boolean =>
    topic === undefined || event.topic === topic || normalTopicOf(event.topic ?? '', event.group ?? '') === topic;
  return events
    .filter((event) => (event.lastMs ?? event.atMs) >= sinceMs && event.atMs <= untilMs)
    .filter((event) => isOfTopic(event) && (group === undefined || event.group === group))
    .filter((event) => (kinds?.includes(event.kind) ?? true) && (ids?.includes(event.id) ?? true))
    .filter((event) => !isOpen || (isLoss(event) && event.closed === undefined))
    .sort((a, b) => a.atMs - b.atMs);
}
