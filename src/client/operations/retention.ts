// Says what a topic's own retention time takes away.

import { countOf, durationText, HOUR_MS, timeText } from '../../common/index.ts';
import { consumedHoursIn, KEEP_ATTRIBUTE, keepOf, parseKeep } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { attributesOf } from './stored.ts';
import type { TopicChange } from './topic.ts';

type Settings = ReadonlyMap<string, string>;

export async function keepRisks(requests: AdminRequests, change: TopicChange, nowMs: number): Promise<string[]> {
  const { attributes, before, topic } = change;
  const keep = attributes.find((one) => one.startsWith(KEEP_ATTRIBUTE, 1));
  if (keep === undefined) return [];
  const ms = parseKeep(keep.split('=')[1]);
  const old = before && keepOf(attributesOf(before));
  const isNewLimit = ms !== undefined && !(old?.appliesToLog && old.ms === ms);
  return [
    ...(isNewLimit ? [`Messages of ${topic} expire after ${durationText(ms)}, also if they are unread.`] : []),
    ...(before === undefined ? [] : await shorterRisks(requests, change, ms, nowMs)),
  ];
}

/** Without `ms`, the topic gets the broker's time again. */
async function shorterRisks(
  requests: AdminRequests,
  { address, before, topic }: TopicChange,
  ms: number | undefined,
  nowMs: number,
): Promise<string[]> {
  // A user may be allowed to change the topic, but not to read the broker's settings.
  const found = await requests.brokerSettings(address).catch(() => undefined);
  if (found === undefined) {
    return [`${address}: whether the new retention of ${topic} takes messages away is unknown`];
  }
  const { values: settings, written } = found;
  const hasBucket = Boolean(settings.get('gantryBucket'));
  const bucketHours = hasBucket ? Number(settings.get('gantryBucketReservedHours')) : 0;
  const defaultMs = HOUR_MS * Math.max(consumedHoursIn(settings, written), bucketHours);
  const old = keepOf(attributesOf(before!));
  const oldMs = old !== undefined && (hasBucket || old.appliesToLog) ? old.ms : defaultMs;
  const newMs = ms ?? defaultMs;
  if (!(newMs < oldMs)) return [];
  const timestamp = nowMs - newMs;
  let count = 0;
  for (const { queueId, minOffset } of await requests.queuesAt(address, topic)) {
    const { ext } = await requests.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', { topic, queueId, timestamp });
    count += Math.max(0, Number(ext['offset']) - minOffset);
  }
  const change = `${topic} is kept for ${durationText(newMs)} instead of ${durationText(oldMs)}`;
  const messages = `${ms === undefined ? 'up to ' : ''}${countOf(count, 'message')} from before ${timeText(timestamp)}`;
  const skipped = ms === undefined ? '' : ' Groups skip them within ten seconds.';
  const onDisk =
    oldMs > defaultMs
      ? `Those older than ${durationText(defaultMs)} go for good when the broker next deletes files.`
      : 'A longer time shows them again, until their files expire, but a group that has gone on needs a reset.';
  const undo = hasBucket && oldMs > defaultMs ? graceText(settings) : onDisk;
  return [`${address}: ${change}, which takes away ${messages}.${skipped} ${undo}`];
}

export function graceText(settings: Settings): string {
  const hours = Number(settings.get('gantryRetentionGraceHours') ?? 0);
  if (hours === 0) return 'There is no grace period in which to undo that.';
  return `To undo that, set the old value again within ${hours} h${settings.get('gantryBucket') ? '' : ', and before the disk fills up'}.`;
}
