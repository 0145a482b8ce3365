// Says what a shorter retention of a topic takes away.

import { countOf, durationText, HOUR_MS, timeText } from '../../common/index.ts';
import { KEEP_ATTRIBUTE, keepOf, parseKeep } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { attributesOf } from './stored.ts';
import type { TopicChange } from './topic.ts';

type Settings = ReadonlyMap<string, string>;

export async function keepRisks(
  requests: AdminRequests,
  { address, attributes, before, topic }: TopicChange,
  nowMs: number,
): Promise<string[]> {
  const keep = attributes.find((one) => one.startsWith(KEEP_ATTRIBUTE, 1));
  if (keep === undefined || before === undefined) return [];
  // A user may be allowed to change the topic, but not to read the broker's settings.
  const settings = await requests.settings(address).catch(() => undefined);
  if (settings === undefined) {
    return [`${address}: whether the new retention of ${topic} takes messages away is unknown`];
  }
  const defaultMs = HOUR_MS * Math.max(...hoursIn(settings));
  const oldMs = keepOf(attributesOf(before))?.ms ?? defaultMs;
  const newMs = parseKeep(keep.split('=')[1]) ?? defaultMs;
  if (!(newMs < oldMs)) return [];
  const timestamp = nowMs - newMs;
  let count = 0;
  for (const { queueId, minOffset } of await requests.queuesAt(address, topic)) {
    const { ext } = await requests.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', { topic, queueId, timestamp });
    count += Math.max(0, Number(ext['offset']) - minOffset);
  }
  const undo = oldMs > defaultMs ? graceText(settings) : 'A longer time shows them again, until their files expire.';
  const change = `${topic} is kept for ${durationText(newMs)} instead of ${durationText(oldMs)}`;
  return [
    `${address}: ${change}, which takes away ${countOf(count, 'message')} from before ${timeText(timestamp)}. Groups skip them from now on. ${undo}`,
  ];
}

function hoursIn(settings: Settings): number[] {
  return ['fileReservedTime', ...(settings.get('gantryBucket') ? ['gantryBucketReservedHours'] : [])].map((key) =>
    Number(settings.get(key)),
  );
}

export function graceText(settings: Settings): string {
  const hours = Number(settings.get('gantryRetentionGraceHours') ?? 0);
  if (hours === 0) return 'There is no grace period in which to undo that.';
  return `To undo that, set the old value again within ${hours} h${settings.get('gantryBucket') ? '' : ', and before the disk fills up'}.`;
}
