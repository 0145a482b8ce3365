// Reads the two attributes with which a topic can set how long its messages are kept.

/** This attribute is Gantry's own. It applies to the disk and the bucket alike. */
export const KEEP_ATTRIBUTE = 'gantry.keep';
/**
 * This is RocketMQ's attribute, in hours. As in RocketMQ, it applies only to messages that have left the local log, and
 * only a value above 0 takes effect.
 */
export const RESERVE_TIME_ATTRIBUTE = 'reserve.time';

const HOUR_MS = 3_600_000;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: HOUR_MS, d: 24 * HOUR_MS };

export const KEEP_FORMS = 'a whole number from 1 to 999999 with s, m, h or d, as in 30d';

/** Returns the milliseconds of a value of `gantry.keep`, or undefined if the text is not a valid value. */
export function parseKeep(text: string | undefined): number | undefined {
  const [, count, unit] = /^([1-9]\d{0,5})([smhd])$/.exec(text ?? '') ?? [];
  return unit === undefined ? undefined : Number(count) * UNIT_MS[unit]!;
}

/** Returns undefined for a topic that follows the broker's settings. If it has both attributes, `gantry.keep` wins. */
export function keepOf(attributes: ReadonlyMap<string, string>): { ms: number; appliesToLog: boolean } | undefined {
  const ms = parseKeep(attributes.get(KEEP_ATTRIBUTE));
  if (ms !== undefined) return { ms, appliesToLog: true };
  const hours = Number(attributes.get(RESERVE_TIME_ATTRIBUTE));
  return hours > 0 ? { ms: hours * HOUR_MS, appliesToLog: false } : undefined;
}
