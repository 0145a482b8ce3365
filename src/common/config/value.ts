// Parses text into a value of the setting's type.

import type { Setting, SettingValue } from './setting.ts';

const INT_MAX = 2_147_483_647;

/** Describes a setting's allowed values: "a whole number from 1 to 65535". */
export function allowedValues(setting: Setting): string {
  const { type, min, max, unit } = setting;
  if (type === 'bool') return 'true or false';
  if (type === 'text') return 'any text';
  if (typeof type !== 'string') return oneOf(type);
  const kind = type === 'double' ? 'a number' : 'a whole number';
  const high = max ?? (type === 'int' ? INT_MAX : type === 'long' ? Number.MAX_SAFE_INTEGER : undefined);
  const below = high === undefined ? '' : ` up to ${high}`;
  const range = min === undefined ? below : high === undefined ? ` of at least ${min}` : ` from ${min} to ${high}`;
  return `${kind}${range}${unit === undefined ? '' : ` (${unit})`}`;
}

function oneOf(names: readonly string[]): string {
  return `${names.slice(0, -1).join(', ')} or ${names[names.length - 1]}`;
}

/**
 * Parses a value, and returns undefined if it is invalid. It ignores surrounding blanks, Unicode ones too, and a %
 * after a percentage. RocketMQ silently drops an invalid value, while the callers of this function refuse it.
 */
export function parseValue(setting: Setting, text: string): SettingValue | undefined {
  const { type, unit } = setting;
  const bare = text.replace(/^[\s\u200b]+|[\s\u200b]+$/g, '');
  const trimmed = unit === '%' ? bare.replace(/\s*%$/, '') : bare;
  if (type === 'text') return trimmed;
  if (type === 'bool') {
    const lower = trimmed.toLowerCase();
    return lower === 'true' ? true : lower === 'false' ? false : undefined;
  }
  if (typeof type !== 'string') return type.includes(trimmed) ? trimmed : undefined;
  const pattern = type === 'double' ? /^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$/ : /^[+-]?\d+$/;
  if (!pattern.test(trimmed)) return undefined;
  const value = Number(trimmed);
  const limit = type === 'int' ? INT_MAX : type === 'long' ? Number.MAX_SAFE_INTEGER : Number.MAX_VALUE;
  const least = type === 'int' ? -INT_MAX - 1 : -limit;
  if (value > Math.min(limit, setting.max ?? limit) || value < Math.max(least, setting.min ?? least)) return undefined;
  return value;
}

/** Says what a value counts as, if that is another value. */
export function clampWarning({ clamped, key }: Setting, value: SettingValue): string | undefined {
  if (clamped === undefined || typeof value !== 'number') return undefined;
  const used = Math.max(clamped[0] ?? -Infinity, Math.min(value, clamped[1] ?? Infinity));
  if (used === value) return undefined;
  const hint = key === 'diskSpaceWarningLevelRatio' && used < value ? ' (gantryDiskFullRatio allows more)' : '';
  return `${key}=${value} counts as ${used}, which is its ${used < value ? 'upper' : 'lower'} limit${hint}`;
}
