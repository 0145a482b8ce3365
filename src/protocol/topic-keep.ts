// Reads the two attributes with which a topic can set how long its messages are kept.

import { HOUR_MS, parseDuration } from '../common/index.ts';

/** This attribute is Gantry's own. It applies to the disk and the bucket alike. */
export const KEEP_ATTRIBUTE = 'gantry.keep';
/**
 * This is RocketMQ's attribute, in hours. As in RocketMQ, it applies only to messages that have left the local log, and
 * only a value above 0 takes effect.
 */
export const RESERVE_TIME_ATTRIBUTE = 'reserve.time';

/** A member of the previous release reads only this form. */
export const KEEP_FORMS = 'a whole number from 1 to 999999 with s, m, h or d, as in 30d';

/** Returns the milliseconds of a value of `gantry.keep`, or undefined if the text is not a valid value. */
export function parseKeep(text: string | undefined): number | undefined {
  return text !== undefined && /^[1-9]\d{0,5}[smhd]$/.test(text) ? parseDuration(text) : undefined;
}

/** Returns undefined for a topic that follows the broker's settings. If it has both attributes, `gantry.keep` wins. */
export function keepOf(attributes: ReadonlyMap<string, string>): { ms: number; appliesToLog: boolean } | undefined {
  const ms = parseKeep(attributes.get(KEEP_ATTRIBUTE));
  if (ms !== undefined) return { ms, appliesToLog: true };
  const hours = Number(attributes.get(RESERVE_TIME_ATTRIBUTE));
  return hours > 0 ? { ms: hours * HOUR_MS, appliesToLog: false } : undefined;
}
