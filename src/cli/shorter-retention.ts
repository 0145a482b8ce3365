// Says what a change of a setting takes away: by a shorter retention, or by a limit that no longer spares unread messages.

import type { BrokerSnapshot } from '../broker/index.ts';
import { graceText } from '../client/index.ts';
import { EXPIRY_SETTINGS, parseValue, STORE_SETTINGS } from '../common/config/index.ts';
import { countOf, HOUR_MS, listText, timeText } from '../common/index.ts';
import { promptReport } from '../monitoring/survey/index.ts';
import { CommandFailure, isConfirmed } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';

type Settings = ReadonlyMap<string, string>;

const FORCED = 'cleanFileForciblyEnable';
const LIMITS = [...EXPIRY_SETTINGS, 'gantryLocalReservedBytes', FORCED];
const MAX_NAMED = 5;

/**
 * Call this before a setting of brokers is changed, or unset if there is no `value`. With `asks`, a change that deletes
 * messages without a grace period needs a yes on the terminal.
 * @throws CommandFailure without that yes
 */
export async function warnOfShorterSetting(
  cluster: Cluster,
  addresses: readonly string[],
  { key, value, asks }: { key: string; value: string | undefined; asks: boolean },
): Promise<void> {
  const setting = STORE_SETTINGS.settings.find((row) => row.key === key && LIMITS.includes(key));
  const wanted = setting && (value === undefined ? setting.default : parseValue(setting, value));
  // The change itself reports a value that is not allowed, and a broker that fails.
  if (wanted === undefined) return;
  let isFinal = false;
  for (const address of addresses) {
    const found = await cluster.brokerSettings(address).catch(() => undefined);
    if (found === undefined) continue;
    const { values: settings, written } = found;
    const what = key === FORCED ? undefined : lossBy(settings, key, Number(wanted), value === undefined);
    if (what !== undefined) {
      const isAtOnce = key === 'fileReservedTime';
      isFinal ||= isAtOnce;
      const when = isAtOnce ? await expiryText(cluster, address, settings, value === undefined) : graceText(settings);
      warn(`${address}: this takes away ${what}. ${when}`);
    }
    // A broker that does not say what is written has never spared unread messages.
    if (value === undefined || written === undefined) continue;
    const endsSparing =
      key === FORCED
        ? wanted === true && !(written.has(key) && settings.get(key) === 'true')
        : key === expirySetting(settings) && !written.has(key);
    const unread = endsSparing ? await unreadText(cluster, address, settings, key, Number(wanted)) : undefined;
    if (unread === undefined) continue;
    isFinal = true;
    warn(`${address}: ${unread}`);
  }
  if (isFinal && asks && !(await isConfirmed(value === undefined ? `Unset ${key}?` : `Set ${key} to ${value}?`))) {
    throw new CommandFailure('nothing is changed');
  }
}

/** With a bucket, the settings of the disk only move messages there. Without one, the bucket's setting does nothing. */
function expirySetting(settings: Settings): string {
  return settings.get('gantryBucket') ? 'gantryBucketReservedHours' : 'fileReservedTime';
}

/** Names the unread messages that the broker holds only because `key` is not written. It is undefined if there are none. */
async function unreadText(
  cluster: Cluster,
  address: string,
  settings: Settings,
  key: string,
  hours: number,
): Promise<string | undefined> {
  const rule = `once written, ${key} also deletes unread messages ${key === FORCED ? 'while the disk is short' : `after ${hours} h`}`;
  const broker = (await promptReport(cluster, address).catch(() => undefined))?.report?.broker;
  if (broker === undefined) return `${rule}. Whether the broker holds any is unknown.`;
  const holders = (broker.retention.holders ?? []).filter(({ kind, sinceMs }) =>
    key === FORCED
      ? deletesByForce(broker, settings)
      : kind !== 'timers' && kind !== 'transactions' && sinceMs < broker.atMs - hours * HOUR_MS,
  );
  if (holders.length === 0) return undefined;
  const names = holders.map(
    ({ count, group, topic }) => `${countOf(count, 'message')} of ${topic}${group ? ` (group ${group})` : ''}`,
  );
  return `${rule}. This takes away, for good, some or all of ${listText(names, MAX_NAMED)}.`;
}

function deletesByForce({ bucket, disk }: BrokerSnapshot, settings: Settings): boolean {
  if (disk === undefined || bucket?.behindBytes === 0) return false;
  // While the setting is false, the snapshot has no limit.
  return disk.used > (disk.forcedAt ?? Number(settings.get('diskSpaceCleanForciblyRatio')) / 100);
}

/** Returns what a new value takes away, or undefined if that is nothing. */
function lossBy(settings: Settings, key: string, wanted: number, sparesUnread: boolean): string | undefined {
  const old = Number(settings.get(key));
  const isBytes = key === 'gantryLocalReservedBytes';
  if (isBytes ? !(wanted > 0 && wanted < (old || Infinity)) : !(wanted >= 0 && wanted < old)) return undefined;
  if ((isBytes ? 'fileReservedTime' : key) !== expirySetting(settings)) return undefined;
  return isBytes
    ? `all but the newest ${wanted} bytes of the log`
    : `the ${sparesUnread ? 'consumed ' : ''}messages from before ${timeText(Date.now() - wanted * HOUR_MS)}`;
}

async function expiryText(
  cluster: Cluster,
  address: string,
  settings: Settings,
  sparesUnread: boolean,
): Promise<string> {
  const statistics = await cluster.admin.brokerRuntimeInfo(address).catch(() => undefined);
  const oldestMs = Number(statistics?.['earliestMessageTimeStamp']);
  const oldest = oldestMs > 0 ? `Its oldest message is from ${timeText(oldestMs)}. ` : '';
  return `${oldest}They go ${sparesUnread ? '' : 'whether consumed or not, and '}for good: at deleteWhen (${settings.get('deleteWhen')}), or at once if the disk is filling up.`;
}
