// Builds RocketMQ's metrics of producers and consumers.

import { type Lag, topicNames } from '../../../broker/index.ts';
import { isSlaveRole, TimeSlice } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { type Buckets, counter, type Family, gauge, histogram, type Labels, type Point, Sums } from '../family.ts';
import { subscriptions } from '../start-counters.ts';
import { MS, type Reading } from './reading.ts';

const RETRY_OR_DEAD = /^%(RETRY|DLQ)%/;
const NOTHING = { messages: 0, bytes: 0 };
const TYPE_BY_TOPIC = new Map([
  [topicNames.TRANS_HALF_TOPIC, 'transaction'],
  [topicNames.ROCKSDB_TRANS_HALF_TOPIC, 'transaction'],
  [topicNames.SCHEDULE_TOPIC, 'delay'],
  [topicNames.TIMER_TOPIC, 'delay'],
]);
/** From 4.0.0-SNAPSHOT to 5.9.9, each version of RocketMQ has two numbers: its snapshot and its release. */
const FIRST_VERSION = 212;
const LAST_VERSION = 611;

function groupLabels({ context }: Reading, group: string, topic: string): Labels {
  return {
    consumer_group: group,
    topic,
    is_system: context.topics.systemTopics.isSystem(topic) || topicNames.isSystemGroup(group),
  };
}

interface Traffic {
  readonly labels: Labels;
  readonly counts: { messages: number; bytes: number };
}

function retryLabels(reading: Reading, group: string, topic: string, is_retry: boolean): Labels {
  // This is several times faster than a spread.
  return Object.assign(groupLabels(reading, group, topic), { is_retry });
}

export async function trafficMetrics(reading: Reading): Promise<Family[]> {
  const { context, events } = reading;
  const slice = new TimeSlice(context.clock);
  const ins = new Map<string, Traffic>();
  const outs = new Map<string, Traffic>();
  const add = (sums: Map<string, Traffic>, labels: Labels, { messages, bytes }: Traffic['counts']): void => {
    const { counts } = sums.getOrInsertComputed(Object.values(labels).join('\n'), () => ({
      labels,
      counts: { ...NOTHING },
    }));
    counts.messages += messages;
    counts.bytes += bytes;
  };
  const sizes: Array<Point<Buckets>> = [];
  for (const [counts, topic, type] of events.sends.entries()) {
    if (slice.step()) await slice.next();
    if (RETRY_OR_DEAD.test(topic)) continue;
    const message_type = TYPE_BY_TOPIC.get(topic) ?? type;
    const labels = { topic, message_type, is_system: context.topics.systemTopics.isSystem(topic) };
    add(ins, labels, counts);
    sizes.push([labels, counts.sizes]);
  }
  for (const [key, counts] of context.traffic.gets.entries()) {
    if (slice.step()) await slice.next();
    const [stored = '', group = ''] = key.split('@');
    const topic = normalTopicOf(stored, group);
    if (!RETRY_OR_DEAD.test(topic)) add(outs, retryLabels(reading, group, topic, topic !== stored), counts);
  }
  for (const { group, topic } of subscriptions(reading.groups)) {
    if (slice.step()) await slice.next();
    add(outs, retryLabels(reading, group, topic, false), NOTHING);
  }
  const totals = (sums: Map<string, Traffic>, of: 'messages' | 'bytes'): Point[] =>
    Array.from(sums.values(), ({ labels, counts }) => [labels, counts[of]]);
  return [
    counter('rocketmq_messages_in_total', 'Messages stored', totals(ins, 'messages')),
    counter('rocketmq_throughput_in_total', 'Bytes stored', totals(ins, 'bytes')),
    histogram('rocketmq_message_size', 'Bytes of a stored message', sizes),
    counter('rocketmq_messages_out_total', 'Messages delivered', totals(outs, 'messages')),
    counter('rocketmq_throughput_out_total', 'Bytes delivered', totals(outs, 'bytes')),
  ];
}

export async function connectionMetrics({ context, groups }: Reading): Promise<Family[]> {
  const slice = new TimeSlice(context.clock);
  const producers = new Sums();
  const consumers = new Sums();
  for (const [, clients] of context.producers.groups()) {
    for (const client of clients.values()) {
      producers.add(clientLabels(client), 1);
      if (slice.step()) await slice.next();
    }
  }
  for (const { clients, group, mode = 'pull' } of groups) {
    for (const client of clients) {
      const labels = { consumer_group: group, consume_mode: mode, is_system: topicNames.isSystemGroup(group) };
      consumers.add(Object.assign(labels, clientLabels(client)), 1);
      if (slice.step()) await slice.next();
    }
  }
  return [
    gauge('rocketmq_producer_connections', 'Connected producers', producers.points),
    gauge('rocketmq_consumer_connections', 'Connected consumers', consumers.points),
  ];
}

function clientLabels({ language, version }: { language: string; version: number }): Labels {
  return { language: language.toLowerCase(), version: versionName(version), protocol_type: 'remoting' };
}

function versionName(version: number): string {
  if (version < FIRST_VERSION) return String(version);
  if (version > LAST_VERSION) return 'higher_version';
  const digits = String(400 + ((version - FIRST_VERSION) >> 1));
  return `v${[...digits].join('_')}${version % 2 === 0 ? '_snapshot' : ''}`;
}

export async function lagMetrics(reading: Reading): Promise<Family[]> {
  const rows = await lagRows(reading);
  const of = (statistic: Exclude<keyof Lag, 'isEstimate'>): Point[] =>
    rows.map(([labels, lag]) => [labels, lag[statistic]]);
  const dead = reading.events.deadLetters.map(
    ({ count }, topic, group): Point => [groupLabels(reading, group, topic), count],
  );
  return [
    gauge('rocketmq_consumer_lag_messages', 'Messages that a group has not finished', of('lag')),
    gauge('rocketmq_consumer_lag_latency', 'Age of the oldest of them', of('lagMs'), MS),
    gauge('rocketmq_consumer_inflight_messages', 'Messages delivered and not finished', of('inFlight')),
    gauge('rocketmq_consumer_ready_messages', 'Messages not delivered yet', of('ready')),
    gauge('rocketmq_consumer_queueing_latency', 'Age of the oldest ready message', of('readyMs'), MS),
    counter('rocketmq_send_to_dlq_messages_total', 'Messages sent to the dead-letter queue', dead),
  ];
}

async function lagRows(reading: Reading): Promise<Array<[Labels, Partial<Lag>]>> {
  const { broker, config, context, groups } = reading;
  // A slave has its master's node_id, so a sum over both would count the lag twice.
  if (isSlaveRole(broker.replication.role)) return [];
  const rows: Array<[Labels, Partial<Lag>]> = [];
  const slice = new TimeSlice(context.clock);
  for (const { group, hasUncountedJobs, topics } of groups.filter(({ isSystem }) => !isSystem)) {
    for (const lag of topics) {
      if (slice.step()) await slice.next();
      // A retry topic is labelled with its original topic. If the original has retry topics in both naming versions,
      // the second is labelled with its own name, so that the two series differ.
      const isFirstRetry = lag.retryOf !== undefined && topics.find(({ retryOf }) => retryOf === lag.retryOf) === lag;
      const labels = retryLabels(reading, group, isFirstRetry ? lag.retryOf : lag.topic, lag.isRetry);
      const isLite = lag.queues.length === 0;
      if (!isLite) rows.push([labels, hasUncountedJobs ? { ready: lag.ready, readyMs: lag.readyMs } : lag]);
      if (isLite && config.liteLagCountMetricsEnable) rows.push([labels, { lag: lag.lag, ready: lag.ready }]);
      if (isLite && config.liteLagLatencyMetricsEnable) rows.push([labels, { lagMs: lag.lagMs }]);
    }
  }
  return rows;
}
