// Recognises a misspelt setting that must not be ignored, because its owner would believe in a protection that is off.

import { editDistance, nearestName } from '../index.ts';
import { concernOf } from './concern.ts';
import { OUTDATED } from './file-notes.ts';
import type { Setting, SettingTable } from './setting.ts';
import { ALL_TABLES } from './tables.ts';
import { parseValue } from './value.ts';

/** A name that is further away than this counts as a near miss only if its value also suits the setting. */
const SLIP_DISTANCE = 2;

/** Returns the setting of `tables` that an unknown key most likely meant. */
export function meantSetting(key: string, tables: readonly SettingTable[]): Setting | undefined {
  const settings = tables.flatMap((table) => table.settings);
  const names = settings.map((setting) => setting.key);
  // RocketMQ names some switches enableThing, and others thingEnable.
  const name = nearestName(key, names) ?? nearestName(key.replace(/^enable(.+)/i, '$1Enable'), names);
  return settings.find((setting) => setting.key === name);
}

/** Says why an unknown key refuses the start. Returns undefined if a warning is enough. `place` names its source. */
export function nearMiss(
  { key, value }: { readonly key: string; readonly value: string },
  place: string,
  tables: readonly SettingTable[],
): string | undefined {
  const isReal = OUTDATED.has(key) || ALL_TABLES.some(({ settings }) => settings.some((one) => one.key === key));
  const meant = isReal ? undefined : meantSetting(key, tables);
  const concern = meant?.state === 'honoured' ? concernOf(meant, tables) : undefined;
  if (meant === undefined || concern === undefined) return undefined;
  if (editDistance(key, meant.key) > SLIP_DISTANCE && parseValue(meant, value) === undefined) return undefined;
  return (
    `${key} (${place}) is not a setting, but ${meant.key} is, and that decides ${concern}: ` +
    `write ${meant.key}, or remove what is misspelt to go on without it, as RocketMQ does`
  );
}
