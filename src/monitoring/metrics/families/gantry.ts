// Builds the metrics that RocketMQ does not have.

import { diagnoseInTurns } from '../../../broker/index.ts';
import { isSlaveRole, LOSS_KINDS } from '../../../common/index.ts';
import { counter, type Family, gauge, type Point, summed } from '../family.ts';
import { bucketMetrics } from './bucket.ts';
import { MS, type Reading } from './reading.ts';

export async function gantryMetrics({ broker, context, groups }: Reading): Promise<Family[]> {
  const { delayLevels, disk, log, replication, totals } = broker;
  const { repair } = context.store.statistics;
  const refusals = { ...Object.fromEntries(context.store.refusalCounters), waitedTooLong: context.stats.putTooLate };
  const by = (label: string, values: Readonly<Record<string, number>>): Point[] =>
    Object.entries(values).map(([name, value]) => [{ [label]: name }, value]);
  const levels = (statistic: 'waiting' | 'overdueMs'): Point[] =>
    delayLevels.map((state) => [{ level: state.level }, state[statistic]]);
  const diagnosis = await diagnoseInTurns(context.clock, broker, groups);
  const findings = summed(diagnosis.map(({ id, severity }) => [{ id, severity }, 1]));
  // Each kind is there from the start, so that a rule sees its first increase. Only a master reports open losses.
  const losses = (statistic: 'openEvents' | 'total'): Point[] =>
    LOSS_KINDS.map((kind) => {
      const isReported = statistic === 'total' || !isSlaveRole(replication.role);
      return [{ kind }, (isReported && broker.losses.find((one) => one.kind === kind)?.[statistic]) || 0];
    });
  const replicas = replication.replicas.map(({ address, behindBytes }): Point => [{ replica: address }, behindBytes]);
  const folders = (key: 'used' | 'totalBytes' | 'files'): Point[] =>
    (log.folders ?? []).map((one) => [{ folder: one.path }, one[key]]);
  const quotas = (key: 'delayed' | 'refused' | 'isLimited'): Point[] =>
    (broker.quotas ?? []).map((use) => [{ resource: use.resource, action: use.action }, Number(use[key])]);
  const { fullInMs, holders = [] } = broker.retention;
  const held = holders.map(({ bytes, group, kind, topic }): Point => [{ kind, topic, consumer_group: group }, bytes]);
  const dead = groups
    .filter(({ deadLetters }) => deadLetters > 0)
    .map(({ group, deadLettersWaiting }): Point => [{ consumer_group: group }, deadLettersWaiting]);
  return [
    gauge('gantry_findings', 'What gantry doctor reports', findings),
    counter('gantry_lost_messages_total', 'Messages that expired unread, or were lost otherwise', losses('total')),
    gauge('gantry_unacknowledged_losses', 'Events of loss that nobody has acknowledged', losses('openEvents')),
    gauge('gantry_watermark', 'Positions in the CommitLog', by('watermark', log.watermarks), 'bytes'),
    gauge('gantry_watermark_wait', 'For how long a watermark has been behind', by('watermark', log.waitMs), MS),
    counter('gantry_refused_sends_total', 'Sends that were refused or not confirmed', by('cause', refusals)),
    gauge('gantry_quota_limited', 'Whether a quota has held requests back in the last 15 s', quotas('isLimited')),
    counter('gantry_quota_delayed_total', 'Requests that had to wait because of a quota', quotas('delayed')),
    counter('gantry_quota_refused_total', 'Requests that were refused because of a quota', quotas('refused')),
    counter('gantry_syncs_total', 'Syncs of the CommitLog', [[{}, totals.syncs]]),
    counter('gantry_sync_seconds_total', 'Time that syncs took', [[{}, totals.syncMs / 1000]]),
    counter('gantry_cold_read_bytes_total', 'Delivered bytes too old for the page cache', [[{}, totals.coldBytes]]),
    gauge('gantry_disk_used_ratio', 'Used fraction of the partition', [[{}, disk?.used]]),
    gauge('gantry_log_held', 'Log that cannot be deleted because messages wait in it', held, 'bytes'),
    gauge('gantry_disk_full_in', 'When the disk will be full if the held log stays', [[{}, fullInMs]], MS),
    gauge('gantry_log_folder_used_ratio', 'Used fraction of the partition of a folder of the log', folders('used')),
    gauge(
      'gantry_log_folder_partition',
      'Size of the partition of a folder of the log',
      folders('totalBytes'),
      'bytes',
    ),
    gauge('gantry_log_folder_files', 'Files in a folder of the log', folders('files')),
    gauge('gantry_delay_level_messages', 'Messages that wait in a delay level', levels('waiting')),
    gauge('gantry_delay_level_overdue', 'How late a delay level is', levels('overdueMs'), MS),
    gauge('gantry_dead_letters', 'Dead letters in the store that were not replayed', dead),
    counter('gantry_mended_total', 'Corrupt places that were repaired', by('part', repair?.repaired ?? {})),
    gauge('gantry_damaged_places', 'Corrupt places that could not be repaired', by('part', repair?.unrepaired ?? {})),
    counter('gantry_checked_bytes_total', 'Bytes of the log that were checked', [[{}, repair?.checkedBytes]]),
    counter('gantry_check_passes_total', 'Background scrubs of the whole log', [[{}, repair?.passes]]),
    gauge('gantry_replica_behind', 'Bytes that a slave lacks', replicas, 'bytes'),
    ...bucketMetrics(broker.bucket),
  ];
}
