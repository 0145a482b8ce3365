// Builds the metrics of the separate rocketmq-exporter, for dashboards that were made for it. The metrics that
// rocketmq-exporter fetches from clients (rocketmq_client_*) are left out.

import { runtimeTable, type TopicSnapshot, topicNames, topicSnapshots } from '../../../broker/index.ts';
import { isSlaveRole, newList } from '../../../common/index.ts';
import { type Family, gauge, type Labels, type Point } from '../family.ts';
import type { Reading } from './reading.ts';

type Add = (name: string, labels: Labels, value: number | undefined) => void;

/** Maps the end of a metric's name to its key in the runtime information. */
const RUNTIME = {
  msg_put_total_today_now: 'msgPutTotalTodayNow',
  msg_gettotal_today_now: 'msgGetTotalTodayNow',
  msg_puttotal_todaymorning: 'msgPutTotalTodayMorning',
  msg_gettotal_todaymorning: 'msgGetTotalTodayMorning',
  msg_puttotal_yesterdaymorning: 'msgPutTotalYesterdayMorning',
  msg_gettotal_yesterdaymorning: 'msgGetTotalYesterdayMorning',
  dispatch_behind_bytes: 'dispatchBehindBytes',
  put_message_size_total: 'putMessageSizeTotal',
  put_message_average_size: 'putMessageAverageSize',
  putmessage_entire_time_max: 'putMessageEntireTimeMax',
  putmessage_times_total: 'putMessageTimesTotal',
  put_latency_99: 'putLatency99',
  put_latency_999: 'putLatency999',
  commitlog_disk_ratio: 'commitLogDiskRatio',
  consumequeue_disk_ratio: 'consumeQueueDiskRatio',
  commitlog_maxoffset: 'commitLogMaxOffset',
  commitlog_minoffset: 'commitLogMinOffset',
  remain_transientstore_buffer_numbs: 'remainTransientStoreBufferNumbs',
  start_accept_sendrequest_time: 'startAcceptSendRequestTimeStamp',
};
const RATES = {
  put: 'putTps',
  getfound: 'getFoundTps',
  gettotal: 'getTotalTps',
  gettransfered: 'getTransferredTps',
  getmiss: 'getMissTps',
};
const PUT_TIMES =
  '0ms 0to10ms 10to50ms 50to100ms 100to200ms 200to500ms 500to1s 1to2s 2to3s 3to4s 4to5s 5to10s 10stomore'.split(' ');

export async function exporterMetrics(reading: Reading): Promise<Family[]> {
  const families = new Map<string, Point[]>();
  const add: Add = (name, labels, value) => {
    families.getOrInsertComputed(name, newList).push([labels, value]);
  };
  addRuntime(reading, add);
  if (!isSlaveRole(reading.broker.replication.role)) {
    addBroker(reading, add);
    addTopics(reading, await topicSnapshots(reading.context), add);
    addGroups(reading, add);
  }
  return [...families].map(([name, points]) => gauge(`rocketmq_${name}`, 'As in rocketmq-exporter', points));
}

function rateOf({ context }: Reading, statistic: string, key: string): number | undefined {
  return context.traffic.view(statistic, key)?.statsMinute.tps;
}

function addBroker(reading: Reading, add: Add): void {
  const { address, cluster, name: broker, replication } = reading.broker;
  const labels = { broker, brokerIP: address };
  add('broker_tps', labels, rateOf(reading, 'BROKER_PUT_NUMS', cluster) ?? 0);
  add('broker_qps', labels, rateOf(reading, 'BROKER_GET_NUMS', cluster) ?? 0);
  for (const slave of replication.replicas) {
    add('broker_commitlog_diff', { broker, brokerIP: slave.address }, slave.behindBytes);
  }
  for (const [group, clients] of reading.context.producers.groups()) {
    add('producer_count', { broker, group }, clients.size);
  }
}

function addTopics(reading: Reading, topics: readonly TopicSnapshot[], add: Add): void {
  const broker = reading.broker.name;
  for (const { topic, kind, queues } of topics) {
    const end = queues.reduce((sum, queue) => sum + queue.maxOffset, 0);
    if (kind === 'deadLetter') {
      add('topic_dlq_offset', { broker, group: topic.slice(topicNames.DLQ_GROUP_TOPIC_PREFIX.length) }, end);
    } else {
      add(kind === 'retry' ? 'topic_retry_offset' : 'producer_offset', { broker, topic }, end);
    }
    add('producer_tps', { broker, topic }, rateOf(reading, 'TOPIC_PUT_NUMS', topic));
    add('producer_message_size', { broker, topic }, rateOf(reading, 'TOPIC_PUT_SIZE', topic));
  }
}

function addGroups(reading: Reading, add: Add): void {
  for (const { clients, group, topics } of reading.groups.filter(({ isSystem }) => !isSystem)) {
    const caddr = clients.map(({ address }) => address).join();
    add('group_count', { group, caddr, localaddr: clients.map(({ clientId }) => clientId).join() }, clients.length);
    for (const { topic, isRetry, lag, lagMs, queues, rateOut } of topics) {
      const labels = { broker: reading.broker.name, topic, group };
      const offset = queues.reduce((sum, queue) => sum + (queue.consumerOffset ?? 0), 0);
      for (const name of ['consumer_offset', 'group_consume_total_offset']) add(name, labels, offset);
      for (const name of ['consumer_tps', 'group_consume_tps']) add(name, labels, rateOut);
      add('consumer_message_size', labels, rateOf(reading, 'GROUP_GET_SIZE', `${topic}@${group}`));
      add(
        'send_back_nums',
        labels,
        reading.context.traffic.view('SNDBCK_PUT_NUMS', `${topic}@${group}`)?.statsMinute.sum,
      );
      add('group_get_latency_by_storetime', labels, lagMs);
      const diff = topic.startsWith(topicNames.DLQ_GROUP_TOPIC_PREFIX) ? 'group_dlqdiff' : 'group_diff';
      // 1 is CLUSTERING. Broadcasting groups have no offsets here.
      add(
        isRetry ? 'group_retrydiff' : diff,
        { topic, group, countOfOnlineConsumers: clients.length, msgModel: 1 },
        lag,
      );
    }
  }
}

function addRuntime({ broker, context }: Reading, add: Add): void {
  const { address, bootMs, disk, log } = broker;
  const table = runtimeTable(context, broker);
  const labels = {
    brokerIP: address,
    brokerHost: '',
    des: table['brokerVersionDesc']!,
    boottime: bootMs,
    broker_version: table['brokerVersion']!,
  };
  const set = (name: string, value: string | number | undefined): void =>
    add(`brokeruntime_${name}`, labels, value === undefined ? undefined : Number(value));
  for (const [name, key] of Object.entries(RUNTIME)) set(name, table[key]);
  for (const [name, key] of Object.entries(RATES)) {
    for (const [i, seconds] of [10, 60, 600].entries()) set(`${name}_tps${seconds}`, table[key]?.split(' ')[i]);
  }
  const counts = table['putMessageDistributeTime']?.match(/(?<=:)\d+/g);
  for (const [i, name] of PUT_TIMES.entries()) set(`pmdt_${name}`, counts?.[i]);
  set('earliest_message_timestamp', log.firstMs);
  set('remain_howmanydata_toflush', Math.max(0, log.watermarks.wrote - log.watermarks.flushed));
  set('commitlogdir_capacity_total', disk?.totalBytes);
  set('commitlogdir_capacity_free', disk?.totalBytes && disk.totalBytes * (1 - disk.used));
}
