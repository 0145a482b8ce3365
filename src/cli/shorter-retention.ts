// Says what a change of a setting takes away: by a shorter retention, or by a limit that no longer spares unread messages.

import type { BrokerSnapshot } from '../broker/index.ts';
import { graceText } from '../client/index.ts';
import { EXPIRY_SETTINGS, parseValue, STORE_SETTINGS } from '../common/config/index.ts';
import { countOf, HOUR_MS, listText, timeText } from '../common/index.ts';
import { promptReport } from '../monitoring/survey/index.ts';
import { CONSUMED_SETTING, consumedHoursIn } from '../protocol/index.ts';
import { CommandFailure, isConfirmed } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';

type Settings = ReadonlyMap<string, string>;
/** The names of the settings that the user has written. They are undefined if the broker does not say. */
type Written = ReadonlySet<string> | undefined;

interface SettingChange {
  readonly key: string;
  /** Without a value, the setting is unset. */
  readonly value: string | undefined;
  /** Whether a terminal can be asked, and whether the user has agreed beforehand. */
  readonly asks: boolean;
  readonly yes: boolean;
}

const FORCED = 'cleanFileForciblyEnable';
const DISK_TIMES = ['fileReservedTime', CONSUMED_SETTING];
const LIMITS = [...EXPIRY_SETTINGS, CONSUMED_SETTING, 'gantryLocalReservedBytes', FORCED];
const MAX_NAMED = 5;

/**
 * Call this before a setting of brokers is changed. With `asks`, a change that deletes messages without a grace period
 * needs a yes on the terminal. The first fileReservedTime needs a yes in any case.
 * @throws CommandFailure without that yes
 */
export async function warnOfShorterSetting(
  cluster: Cluster,
  addresses: readonly string[],
  { key, value, asks, yes }: SettingChange,
): Promise<void> {
  const setting = STORE_SETTINGS.settings.find((row) => row.key === key && LIMITS.includes(key));
  const wanted = setting && (value === undefined ? setting.default : parseValue(setting, value));
  // The change itself reports a value that is not allowed, and a broker that fails.
  if (wanted === undefined) return;
  let isFinal = false;
  let needsYes = false;
  for (const address of addresses) {
    const found = await cluster.brokerSettings(address).catch(() => undefined);
    if (found === undefined) continue;
    const { values: settings, written } = found;
    if (DISK_TIMES.includes(key)) {
      const loss = lossOnDisk(settings, written, key, value === undefined ? undefined : Number(wanted));
      isFinal ||= loss !== undefined;
      if (loss) warn(`${address}: this takes away ${loss.what}. ${await expiryText(cluster, address, settings, loss)}`);
    } else if (key !== FORCED) {
      const what = lossBy(settings, key, Number(wanted), value === undefined);
      if (what !== undefined) warn(`${address}: this takes away ${what}. ${graceText(settings)}`);
    }
    // A broker that does not say what is written has never spared unread messages.
    if (value === undefined || written === undefined) continue;
    const endsSparing =
      key === FORCED
        ? wanted === true && !(written.has(key) && settings.get(key) === 'true')
        : key === expirySetting(settings) && !written.has(key);
    if (!endsSparing) continue;
    const held = await heldText(cluster, address, settings, key, Number(wanted));
    if (held === undefined && key === FORCED) continue;
    isFinal ||= held !== undefined;
    needsYes ||= key === 'fileReservedTime';
    const when = key === FORCED ? 'while the disk is short' : `after ${wanted} h`;
    warn(`${address}: once written, ${key} also deletes unread messages ${when}.${held ? ` ${held}` : ''}`);
  }
  if (isFinal && value === undefined && key === 'fileReservedTime')
    warn(`To keep them, set ${CONSUMED_SETTING} first.`);
  if (needsYes) warn(`To change only how long consumed messages stay, set ${CONSUMED_SETTING} instead.`);
  if (needsYes && !(asks || yes))
    throw new CommandFailure('nothing is changed; to let unread messages expire, add --yes');
  const question = value === undefined ? `Unset ${key}?` : `Set ${key} to ${value}?`;
  if ((isFinal || needsYes) && asks && !(await isConfirmed(question))) throw new CommandFailure('nothing is changed');
}

/**
 * Call this after gantryKeepConsumedHours is set. It is saved in any case, so that no consumed message expires
 * between this command and the one that unsets fileReservedTime.
 * @throws CommandFailure if a written fileReservedTime deletes messages sooner
 */
export async function expectConsumedHours(
  cluster: Cluster,
  addresses: readonly string[],
  hours: number,
): Promise<void> {
  for (const address of addresses) {
    const found = await cluster.brokerSettings(address).catch(() => undefined);
    const inForce = found === undefined ? hours : consumedHoursIn(found.values, found.written);
    if (inForce >= hours) continue;
    throw new CommandFailure(
      `${CONSUMED_SETTING} is saved, but on ${address} fileReservedTime still deletes messages after ${inForce} h; ` +
        'run "gantry config unset fileReservedTime"',
    );
  }
}

/** Returns what a change of one of the disk's times takes away, or undefined if that is nothing. */
function lossOnDisk(
  settings: Settings,
  written: Written,
  key: string,
  hours: number | undefined,
): { what: string; sparesUnread: boolean } | undefined {
  if (settings.get('gantryBucket') || !settings.has(key)) return undefined;
  const initial = STORE_SETTINGS.settings.find((row) => row.key === key)!.default;
  const writtenThen = new Set(written ?? ['fileReservedTime']);
  if (hours === undefined) writtenThen.delete(key);
  else writtenThen.add(key);
  const keptThen = consumedHoursIn(new Map(settings).set(key, String(hours ?? initial)), writtenThen);
  const isLimit = key === 'fileReservedTime' && hours !== undefined;
  if (isLimit && hours < Number(settings.get(key))) return { what: olderThan(hours, false), sparesUnread: false };
  if (!(keptThen < consumedHoursIn(settings, written))) return undefined;
  return { what: olderThan(keptThen, !isLimit), sparesUnread: !isLimit };
}

function olderThan(hours: number, sparesUnread: boolean): string {
  return `the ${sparesUnread ? 'consumed ' : ''}messages from before ${timeText(Date.now() - hours * HOUR_MS)}`;
}

/** With a bucket, the settings of the disk only move messages there. Without one, the bucket's setting does nothing. */
function expirySetting(settings: Settings): string {
  return settings.get('gantryBucket') ? 'gantryBucketReservedHours' : 'fileReservedTime';
}

/** Names the unread messages that the broker holds only because `key` is not written. It is undefined if there are none. */
async function heldText(
  cluster: Cluster,
  address: string,
  settings: Settings,
  key: string,
  hours: number,
): Promise<string | undefined> {
  const broker = (await promptReport(cluster, address).catch(() => undefined))?.report?.broker;
  if (broker === undefined) return 'Whether the broker holds any is unknown.';
  const holders = (broker.retention.holders ?? []).filter(({ kind, sinceMs }) =>
    key === FORCED
      ? deletesByForce(broker, settings)
      : kind !== 'timers' && kind !== 'transactions' && sinceMs < broker.atMs - hours * HOUR_MS,
  );
  if (holders.length === 0) return undefined;
  const names = holders.map(
    ({ count, group, topic }) => `${countOf(count, 'message')} of ${topic}${group ? ` (group ${group})` : ''}`,
  );
  return `This takes away, for good, some or all of ${listText(names, MAX_NAMED)}.`;
}

function deletesByForce({ bucket, disk }: BrokerSnapshot, settings: Settings): boolean {
  if (disk === undefined || bucket?.behindBytes === 0) return false;
  // While the setting is false, the snapshot has no limit.
  return disk.used > (disk.forcedAt ?? Number(settings.get('diskSpaceCleanForciblyRatio')) / 100);
}

/** Returns what a new limit of the log's size, or of the bucket's time, takes away, or undefined if that is nothing. */
function lossBy(settings: Settings, key: string, wanted: number, sparesUnread: boolean): string | undefined {
  const old = Number(settings.get(key));
  const isBytes = key === 'gantryLocalReservedBytes';
  if (isBytes ? !(wanted > 0 && wanted < (old || Infinity)) : !(wanted >= 0 && wanted < old)) return undefined;
  if ((isBytes ? 'fileReservedTime' : key) !== expirySetting(settings)) return undefined;
  return isBytes ? `all but the newest ${wanted} bytes of the log` : olderThan(wanted, sparesUnread);
}

async function expiryText(
  cluster: Cluster,
  address: string,
  settings: Settings,
  { sparesUnread }: { sparesUnread: boolean },
): Promise<string> {
  const statistics = await cluster.admin.brokerRuntimeInfo(address).catch(() => undefined);
  const oldestMs = Number(statistics?.['earliestMessageTimeStamp']);
  const oldest = oldestMs > 0 ? `Its oldest message is from ${timeText(oldestMs)}. ` : '';
  return `${oldest}They go ${sparesUnread ? '' : 'whether consumed or not, and '}for good: at deleteWhen (${settings.get('deleteWhen')}), or at once if the disk is filling up.`;
}
