// Lists every metric. Name, kind, unit and description are read from the call that makes it. Its labels only show while
// it has values, so they are listed here, and a test checks that no metric is missing.

import { codeList, page, plain, read, sources, table } from './markdown.ts';
import { notesOf } from './notes.ts';

const OF_GROUP = 'consumer_group topic is_system';
const OF_DISK = 'storage_type storage_medium';

/** The first pattern that matches the name of a metric gives its labels. */
export const LABELS: ReadonlyArray<[RegExp, string]> = [
  [/^rocketmq_((messages|throughput)_in_total|message_size)$/, 'topic message_type is_system'],
  [/^rocketmq_((messages|throughput)_out_total|consumer_(lag|inflight|ready|queueing)_\w+)$/, `${OF_GROUP} is_retry`],
  [/^rocketmq_send_to_dlq_messages_total$/, OF_GROUP],
  [/^rocketmq_producer_connections$/, 'language version protocol_type'],
  [/^rocketmq_consumer_connections$/, 'consumer_group consume_mode is_system language version protocol_type'],
  [/^rocketmq_(broker_permission|(topic|consumer_group|lmq)_number|proxy_up|pop_\w*buffer\w+)$/, ''],
  [/^rocketmq_(storage_\w+|timer_(en|de)queue_(lag|latency_\w+))$/, OF_DISK],
  [/^rocketmq_(timing_messages|timer_(en|de)queue_total|delay_message_latency_seconds)$/, `${OF_DISK} topic`],
  [/^rocketmq_timer_message_snapshot$/, `${OF_DISK} timer_bound_s`],
  [/^rocketmq_(half|commit|rollback|finish)_message/, 'topic'],
  [/^rocketmq_pop_revive_in_message_total$/, 'topic consumer_group revive_message_type put_status'],
  [/^rocketmq_pop_revive_out_message_total$/, 'topic consumer_group revive_message_type queue_id'],
  [/^rocketmq_pop_revive_retry_messages_total$/, 'topic consumer_group put_status'],
  [/^rocketmq_pop_revive_(lag|latency)_/, 'queue_id'],
  [/^rocketmq_rpc_latency_/, 'protocol_type request_code is_long_polling result response_code'],
  [/^rocketmq_topic_create_/, 'is_system invocation_status'],
  [/^rocketmq_consumer_group_create_/, 'invocation_status'],
  [/^gantry_findings$/, 'id severity'],
  [/^gantry_(lost_messages_total|unacknowledged_losses)$/, 'kind'],
  [/^gantry_send_/, ''],
  [/^gantry_build_info$/, 'version commit store_format'],
  [/^gantry_certificate_/, 'file'],
  [/^gantry_watermark_/, 'watermark'],
  [/^gantry_refused_sends_total$/, 'cause'],
  [/^gantry_log_folder_/, 'folder'],
  [/^gantry_delay_level_/, 'level'],
  [/^gantry_quota_/, 'resource action'],
  [/^gantry_metrics_left_out$/, 'metric'],
  [/^gantry_log_held_bytes$/, 'kind topic consumer_group'],
  [/^gantry_disk_full_in_/, ''],
  [/^gantry_dead_letters$/, 'consumer_group'],
  [/^gantry_(mended_total|damaged_places)$/, 'part'],
  [/^gantry_replica_behind_bytes$/, 'replica'],
  [/^gantry_bucket_state$/, 'state'],
  [/^gantry_bucket_requests_total$/, 'operation'],
  [/^gantry_member_/, 'member'],
  [/^gantry_(bucket_\w+|syncs_total|sync_seconds_total|cold_read_bytes_total|disk_used_ratio|check\w+)$/, ''],
  [/^nodejs_gc_duration_seconds$/, 'kind'],
  [/^(process_\w+|nodejs_(heap|external|eventloop)_\w+)$/, ''],
  [/^(role|dledger_disk_usage_bytes)$/, ''],
  [/^active_broker_num$/, 'cluster broker_set'],
  [/^election_total$/, 'cluster broker_set election_result'],
  [/^request_total$/, 'request_type request_handle_status'],
  [/^request_latency_/, 'request_type'],
  [/^dledger_op_total$/, 'dledger_operation dLedger_operation_status'],
  [/^dledger_op_latency_/, 'dledger_operation'],
];

const UNITS: Readonly<Record<string, string>> = { MS: 'milliseconds', ms: 'milliseconds', US: 'microseconds' };

/** A metric is in the first section whose pattern matches its name. */
const SECTIONS: ReadonlyArray<[title: string, names: RegExp, text: string]> = [
  [
    "RocketMQ's metrics",
    /^rocketmq_/,
    'Names, labels, units and buckets are those of RocketMQ 5.5.0, and `rocketmq_lmq_number` is that of 5.5.1. Each series of a broker also has the labels `cluster`, `node_type` and `node_id`. `gantryExporterMetricsEnable=true` adds the names of the separate rocketmq-exporter, such as `rocketmq_group_diff`, but not the metrics that the exporter fetches from clients (`rocketmq_client_*`).',
  ],
  [
    "Gantry's metrics",
    /^gantry_/,
    'The metrics of the bucket exist only with `gantryBucket`. The metrics of folders exist only if the log is in several folders, and the metrics of members only if one command runs several brokers. The label `part` is `log`, `queues` or `index`. `gantry_findings` counts only what a broker finds in itself, and not what `gantry doctor` finds by comparing servers. For an alert on it, select `severity!="note"`.',
  ],
  ['Metrics of the process', /^(process|nodejs)_/, ''],
  ['Metrics of a controller', /^/, 'Each series also has the labels `address`, `group` and `peer_id`.'],
];

export interface Metric {
  /** The name on the page for Prometheus, which ends in the unit. */
  readonly name: string;
  readonly kind: string;
  readonly help: string;
}

export function metrics(): Metric[] {
  const call = /\b(gauge|counter|histogram)\(\s*'(\w+)',\s*(['"])(.*?)\3,/g;
  return sources()
    .map(read)
    .flatMap((text) =>
      Array.from(text.matchAll(call), ({ 0: head, 1: kind, 2: name, 4: help, index }) => {
        const [, given = ''] = /,\s*'?(MS|US|(?<=')\w+)'?,?\s*$/.exec(restOfCall(text, index + head.length)) ?? [];
        const unit = UNITS[given] ?? given;
        return { name: name!.endsWith(unit) ? name! : `${name}_${unit}`, kind: kind!, help: help! };
      }),
    );
}

function restOfCall(text: string, from: number): string {
  let end = from;
  for (let depth = 1; depth > 0; end++) depth += Number(text[end] === '(') - Number(text[end] === ')');
  return text.slice(from, end - 1);
}

export function metricsPage(): string {
  const all = metrics();
  const sections = SECTIONS.flatMap((section) => {
    const rows = all
      .filter(({ name }) => SECTIONS.find(([, names]) => names.test(name)) === section)
      .map(({ name, kind, help }) => [
        `\`${name}\``,
        kind,
        codeList(LABELS.find(([names]) => names.test(name))?.[1] ?? ''),
        plain(help),
      ]);
    return [`## ${section[0]}`, section[2], table(['metric', 'type', 'labels', 'meaning'], rows)];
  });
  return page(
    'Metrics',
    'These are the names of the metrics as Prometheus scrapes them. [Monitoring](../operate/monitoring.md) says how to turn metrics on. A value that is unknown is absent, never 0 or negative.',
    ...sections,
    notesOf('metrics'),
  );
}
