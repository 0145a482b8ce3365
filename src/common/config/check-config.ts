// Checks the settings that a program passes as an object, against the same rows as those of a file.

import { GantryError, nearestName, shown, type Warn } from '../index.ts';
import type { Setting, SettingTable, SettingValue } from './setting.ts';
import { allowedValues, clampWarning, parseValue } from './value.ts';

/**
 * Returns a copy without the fields that are not set. A slip whose meaning is clear, such as 'sync_flush' or '4096', is
 * corrected with a warning. An unknown key causes a warning too.
 * @throws GantryError CONFIG_VALUE
 */
export function checkConfig<T extends object>(given: T, tables: readonly SettingTable[], warn: Warn): T {
  const rows = tables.flatMap(({ settings }) => settings);
  const checked: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(given)) {
    if (value === undefined || value === null) continue;
    const named = rows.filter((row) => row.key === key);
    const setting = named.find(({ state }) => state === 'honoured');
    checked[key] = setting === undefined ? value : checkValue(setting, value, warn);
    if (named.length === 0) {
      const nearest = nearestName(
        key,
        rows.map((row) => row.key),
      );
      warn(`the unknown setting ${key} is ignored${nearest === undefined ? '' : `; did you mean ${nearest}?`}`);
    } else if (setting === undefined && value !== named[0]!.default) warn(`the setting ${key} has no effect in Gantry`);
  }
  return checked as T;
}

function checkValue(setting: Setting, given: unknown, warn: Warn): SettingValue {
  const complaint = `${setting.key} is ${shown(given)}; it must be ${allowedValues(setting)}`;
  const value = meaningOf(setting, given);
  if (value === undefined) throw new GantryError('CONFIG_VALUE', complaint);
  if (value !== given) warn(`${complaint}, and is taken as ${shown(value)}`);
  // Programs may go beyond the range that a file allows, as tests do with tiny files.
  if (typeof value === 'number' && value > (setting.max ?? Infinity)) warn(complaint);
  const clamping = clampWarning(setting, value);
  if (clamping !== undefined) warn(clamping);
  return value;
}

function meaningOf(setting: Setting, given: unknown): SettingValue | undefined {
  const { fixed, min = -Infinity, type } = setting;
  if (typeof given === 'object' || typeof given === 'function') return undefined;
  const text = String(given);
  if (type === 'text') return text;
  if (typeof type !== 'string') {
    return type.includes(text) ? text : type.find((name) => name.toLowerCase() === text.trim().toLowerCase());
  }
  if (typeof given !== 'number') return parseValue(setting, text);
  if (type === 'bool') return [false, true][given];
  return given >= Math.min(min, fixed ? 1 : 0) ? given : undefined;
}
