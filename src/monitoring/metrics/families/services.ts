// Builds RocketMQ's metrics of the broker, its store, timer, transactions and pops.

import { TimeSlice } from '../../../common/index.ts';
import { isLightQueue } from '../../../protocol/index.ts';
import { type PutMessageStatus, putStatusName } from '../../../store/index.ts';
import { type Buckets, counter, type Family, gauge, histogram, type Labels, type Point } from '../family.ts';
import { MS, type Reading } from './reading.ts';

const LOCAL = { storage_type: 'local', storage_medium: 'disk' };
const TIMER_BOUNDS_S = [5, 60, 300, 900, 3600, 14_400, 28_800, 86_400];

const local = (value: number | undefined): Point[] => [[LOCAL, value]];

/**
 * RocketMQ's rocketmq_processor_watermark is left out: it measures the queues of thread pools, which Gantry's handlers
 * don't use.
 */
export async function stateMetrics({ broker, context }: Reading): Promise<Family[]> {
  const slice = new TimeSlice(context.clock);
  let lightQueues = 0;
  for (const { topic } of context.store.queues()) {
    if (isLightQueue(topic)) lightQueues++;
    if (slice.step()) await slice.next();
  }
  const { deduplicationReachMs, putDuplicates } = context.stats;
  const reachMs = deduplicationReachMs?.();
  return [
    counter('gantry_send_duplicates_total', 'Repeated sends that were not stored again', [[{}, putDuplicates]]),
    gauge('gantry_send_deduplication_reach_seconds', 'How far back repeated sends are recognised', [
      [{}, (reachMs ?? 0) / 1000],
    ]),
    gauge('rocketmq_broker_permission', 'Permission bits: 4 read, 2 write', [[{}, broker.permission]]),
    gauge('rocketmq_topic_number', 'Topics', [[{}, broker.topicCount]]),
    gauge('rocketmq_consumer_group_number', 'Consumer groups', [[{}, broker.groupCount]]),
    gauge('rocketmq_lmq_number', 'Light queues', [[{}, lightQueues]]),
  ];
}

export function storeMetrics({ broker: { atMs, disk, log } }: Reading): Family[] {
  const used = disk?.totalBytes === undefined ? undefined : Math.round(disk.totalBytes * disk.used);
  const unflushed = Math.max(0, log.watermarks.wrote - log.watermarks.flushed);
  const ageMs = log.firstMs === undefined ? undefined : Math.max(0, atMs - log.firstMs);
  return [
    gauge('rocketmq_storage_size', 'Used bytes of the partition', local(used), 'bytes'),
    gauge('rocketmq_storage_flush_behind_bytes', 'Bytes not synced yet', local(unflushed), 'bytes'),
    gauge('rocketmq_storage_dispatch_behind_bytes', 'Bytes not dispatched', local(log.dispatchBehind.bytes), 'bytes'),
    gauge('rocketmq_storage_message_reserve_time', 'Age of the oldest message', local(ageMs), MS),
  ];
}

export function timerMetrics({ broker, context: { timer }, events }: Reading): Family[] {
  if (broker.timer === undefined) return [];
  const { behindMs, unread, unreadMs } = broker.timer;
  const [due, ...later] = timer.dueBefore([0, ...TIMER_BOUNDS_S].map((seconds) => broker.atMs + 1000 * seconds));
  const coming = later.map((count, i): Point => [{ ...LOCAL, timer_bound_s: String(TIMER_BOUNDS_S[i]) }, count]);
  const waiting = [...timer.metrics.topics].map(
    (topic): Point => [{ ...LOCAL, topic }, Math.max(0, timer.metrics.count(topic))],
  );
  const delays = events.timers.map((counts, topic): Point<Buckets> => [{ ...LOCAL, topic }, counts.delays]);
  const enqueued = delays.map(([labels, buckets]): Point => [labels, buckets?.count]);
  const delivered = events.timers.map((counts, topic): Point => [{ ...LOCAL, topic }, counts.delivered]);
  return [
    gauge('rocketmq_timer_enqueue_lag', 'Timer messages not in the wheel yet', local(unread)),
    gauge('rocketmq_timer_enqueue_latency', 'Age of the first of them', local(unreadMs), MS),
    gauge('rocketmq_timer_dequeue_lag', 'Timer messages that are due', local(due)),
    gauge('rocketmq_timer_dequeue_latency', 'How far the wheel is behind the clock', local(behindMs), MS),
    gauge('rocketmq_timing_messages', 'Messages in the wheel', waiting),
    gauge('rocketmq_timer_message_snapshot', 'Messages due between the previous bound and this one', coming),
    counter('rocketmq_timer_enqueue_total', 'Messages put into the wheel', enqueued),
    counter('rocketmq_timer_dequeue_total', 'Timer messages delivered, or dropped with a finished pop', delivered),
    histogram('rocketmq_delay_message_latency', 'Delay that producers asked for', delays, 'seconds'),
  ];
}

export function transactionMetrics({ context, events }: Reading): Family[] {
  const { metrics } = context.transactions;
  const open = [...metrics.topics()].map((topic): Point => [{ topic }, Math.max(0, metrics.count(topic))]);
  const times = events.transactions.map(({ commits }, topic): Point<Buckets> => [{ topic }, commits]);
  const commits = times.map(([labels, buckets]): Point => [labels, buckets?.count]);
  const rollbacks = events.transactions.map((counts, topic): Point => [{ topic }, counts.rollbacks]);
  return [
    gauge('rocketmq_half_messages', 'Open transactions', open),
    counter('rocketmq_commit_messages_total', 'Transactions committed', commits),
    counter('rocketmq_rollback_messages_total', 'Transactions rolled back', rollbacks),
    histogram('rocketmq_finish_message_latency', 'Seconds from birth to commit, despite the unit', times, 'ms'),
  ];
}

export function popMetrics({ broker, context, events }: Reading): Family[] {
  const pops = events.pops.map((counts, topic, group) => ({ ...counts, labels: { topic, consumer_group: group } }));
  const records = (which: 'written' | 'read', label: (key: number) => Labels): Point[] =>
    pops.flatMap((pop) =>
      (['CK', 'ACK'] as const).flatMap((type) =>
        [...pop[which][type]].map(
          ([key, count]): Point => [{ ...pop.labels, revive_message_type: type, ...label(key) }, count],
        ),
      ),
    );
  const written = records('written', (status) => ({ put_status: putStatusName(status as PutMessageStatus) }));
  const read = records('read', (id) => ({ queue_id: id }));
  const revived = pops.map((pop): Point => [{ ...pop.labels, put_status: 'PUT_OK' }, pop.revived]);
  const queues = (statistic: 'behind' | 'behindMs'): Point[] =>
    Array.from({ length: context.config.reviveQueueNum }, (_, id) => [
      { queue_id: id },
      broker.revive.find(({ queueId }) => queueId === id)?.[statistic] ?? 0,
    ]);
  return [
    counter('rocketmq_pop_revive_in_message_total', 'Revive records written', written),
    counter('rocketmq_pop_revive_out_message_total', 'Revive records read', read),
    counter('rocketmq_pop_revive_retry_messages_total', 'Popped messages put into a retry topic', revived),
    gauge('rocketmq_pop_revive_lag', 'Number of revive records to do, despite the unit', queues('behind'), MS),
    gauge('rocketmq_pop_revive_latency', 'How late the next revive record is', queues('behindMs'), MS),
    gauge('rocketmq_pop_checkpoint_buffer_size', 'Check points in the merge buffer', [
      [{}, context.pop.sizes.buffered],
    ]),
    gauge('rocketmq_pop_offset_buffer_size', 'Pops not committed yet', [[{}, context.pop.sizes.uncommitted]]),
    histogram('rocketmq_pop_buffer_scan_time_consume', 'Time to scan the merge buffer', [[{}, events.popScans]], MS),
  ];
}
