// Prometheus computes a rate from two samples of a series, so a counter that first appears with the value N hides those
// N events. Counters of a topic or group therefore begin at 0 as soon as that topic or group exists.

import { type BrokerContext, type GroupSnapshot, topicNames } from '../../broker/index.ts';
import { TimeSlice } from '../../common/index.ts';
import { topicTypeOf } from '../../message/index.ts';
import type { EventCounts } from './event-counts.ts';

/** Returns the topics that the users' groups read, without retry topics. */
export function* subscriptions(
  groups: readonly GroupSnapshot[],
): Generator<{ group: string; topic: string; isPop: boolean }> {
  for (const { group, isSystem, mode, topics } of groups) {
    for (const { isRetry, topic } of isSystem ? [] : topics) {
      if (!isRetry) yield { group, topic, isPop: mode === 'pop' };
    }
  }
}

/** Makes the missing counters, and drops those of deleted groups. A topic gets the counters for the message type that it declares. */
export async function startCounters(
  events: EventCounts,
  { clock, groups: table, topics }: BrokerContext,
  groups: readonly GroupSnapshot[],
): Promise<void> {
  const slice = new TimeSlice(clock);
  // The notes of a group's pops are still read after its deletion, so its counters can't be dropped only at that time.
  for (const tally of [events.pops, events.deadLetters]) {
    for (const [, topic, group] of tally.entries()) {
      if (slice.step()) await slice.next();
      if (!table.has(group)) tally.forgetPair(topic, group);
    }
  }
  for (const { topicName, attributes } of topics.all()) {
    if (slice.step()) await slice.next();
    if (topicName.startsWith('%') || topics.systemTopics.isSystem(topicName)) continue;
    const type = topicTypeOf(attributes);
    if (type === 'TRANSACTION') {
      // As in RocketMQ, messages that wait are counted for the system topic in which they wait.
      events.sends.of(topicNames.TRANS_HALF_TOPIC, 'normal');
      events.transactions.of(topicName);
    } else if (type === 'DELAY') {
      events.sends.of(topicNames.TIMER_TOPIC, 'normal');
      events.timers.of(topicName);
    } else events.sends.of(topicName, type === 'FIFO' ? 'fifo' : 'normal');
  }
  for (const { group, isPop, topic } of subscriptions(groups)) {
    if (slice.step()) await slice.next();
    events.deadLetters.of(topic, group);
    if (isPop) events.pops.of(topic, group);
  }
}
