// Formats numbers as people read them. An unknown value is a dash.

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
const UNKNOWN = '-';

/** Formats 1536 as "1.5 KiB". */
export function bytesText(bytes: number | undefined): string {
  if (bytes === undefined) return UNKNOWN;
  if (bytes < 1024) return `${Math.round(bytes)} B`;
  const step = Math.min(6, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1024 ** step).toFixed(1)} ${'KMGTPE'[step - 1]}iB`;
}

/** Formats 1234567 as "1,234,567". */
export function countText(count: number | undefined): string {
  return count === undefined ? UNKNOWN : String(Math.round(count)).replace(/\B(?=(\d{3})+$)/g, ',');
}

/** Returns a text such as "1 file" or "2 files". */
export function countOf(count: number, noun: string): string {
  return `${countText(count)} ${noun}${count === 1 ? '' : 's'}`;
}

/** Returns a text such as "0.4/s" or "1,200/s". */
export function rateText(perSecond: number | undefined): string {
  if (perSecond === undefined) return UNKNOWN;
  return `${perSecond > 0 && perSecond < 10 ? perSecond.toFixed(1) : countText(perSecond)}/s`;
}

/** Formats 0.853 as "85%". */
export function percentText(fraction: number | undefined): string {
  return fraction === undefined ? UNKNOWN : `${Math.round(fraction * 100)}%`;
}

/** Returns a text such as "0.25 ms", "1.5 s", "3 min 20 s" or "2 d 4 h". */
export function durationText(ms: number | undefined): string {
  if (ms === undefined) return UNKNOWN;
  if (ms < 1000) return `${Number(ms.toFixed(ms < 10 ? 2 : 0))} ms`;
  if (ms < 60_000) return `${Number((ms / 1000).toFixed(1))} s`;
  if (ms < 3_600_000) return twoUnits(ms / 1000, 60, 'min', 's');
  return ms < 86_400_000 ? twoUnits(ms / 60_000, 60, 'h', 'min') : twoUnits(ms / 3_600_000, 24, 'd', 'h');
}

function twoUnits(amount: number, step: number, large: string, small: string): string {
  const rest = Math.floor(amount % step);
  return `${countText(Math.floor(amount / step))} ${large}${rest === 0 ? '' : ` ${rest} ${small}`}`;
}

/** Formats a time in UTC, such as "2026-01-31T08:15:00.250Z". A number that is not a valid time is printed as it is. */
export function timeText(ms: number | undefined): string {
  if (ms === undefined) return UNKNOWN;
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? String(ms) : date.toISOString();
}

const MAX_NAMED = 10;

/** Joins names for a message. Beyond `maxNamed`, they are only counted. */
export function listText(names: Iterable<string>, maxNamed: number = MAX_NAMED): string {
  const all = [...names];
  return all.slice(0, maxNamed).join(', ') + (all.length > maxNamed ? ` and ${all.length - maxNamed} more` : '');
}
