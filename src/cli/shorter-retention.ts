// Says what a shorter retention takes away, when a command has shortened it.

import { graceText } from '../client/index.ts';
import { HOUR_MS, timeText } from '../common/index.ts';
import { CommandFailure, isConfirmed } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';

type Settings = ReadonlyMap<string, string>;

/**
 * Call this before a setting of brokers is changed. With `asks`, a change that deletes messages without a grace period
 * needs a yes on the terminal.
 * @throws CommandFailure without that yes
 */
export async function warnOfShorterSetting(
  cluster: Cluster,
  addresses: readonly string[],
  { key, value, asks }: { key: string; value: string; asks: boolean },
): Promise<void> {
  if (!['fileReservedTime', 'gantryBucketReservedHours', 'gantryLocalReservedBytes'].includes(key)) return;
  let isFinal = false;
  for (const address of addresses) {
    // The change itself reports a broker that fails.
    const settings = await cluster.settings(address).catch(() => undefined);
    const what = settings && lossBy(settings, key, Number(value));
    if (settings === undefined || what === undefined) continue;
    const isAtOnce = key === 'fileReservedTime';
    isFinal ||= isAtOnce;
    const when = isAtOnce ? await expiryText(cluster, address, settings) : graceText(settings);
    warn(`${address}: this takes away ${what}. ${when}`);
  }
  if (isFinal && asks && !(await isConfirmed(`Set ${key} to ${value}?`))) {
    throw new CommandFailure('nothing is changed');
  }
}

/** Returns what a new value takes away, or undefined if that is nothing. */
function lossBy(settings: Settings, key: string, wanted: number): string | undefined {
  const old = Number(settings.get(key));
  const isBytes = key === 'gantryLocalReservedBytes';
  if (isBytes ? !(wanted > 0 && wanted < (old || Infinity)) : !(wanted >= 0 && wanted < old)) return undefined;
  // With a bucket, the settings of the disk only move messages there. Without one, the bucket's setting does nothing.
  if (Boolean(settings.get('gantryBucket')) !== (key === 'gantryBucketReservedHours')) return undefined;
  return isBytes
    ? `all but the newest ${wanted} bytes of the log`
    : `the messages from before ${timeText(Date.now() - wanted * HOUR_MS)}`;
}

async function expiryText(cluster: Cluster, address: string, settings: Settings): Promise<string> {
  const statistics = await cluster.admin.brokerRuntimeInfo(address).catch(() => undefined);
  const oldestMs = Number(statistics?.['earliestMessageTimeStamp']);
  const oldest = oldestMs > 0 ? `Its oldest message is from ${timeText(oldestMs)}. ` : '';
  return `${oldest}They go whether consumed or not, and for good: at deleteWhen (${settings.get('deleteWhen')}), or at once if the disk is filling up.`;
}
