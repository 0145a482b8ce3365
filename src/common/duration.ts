import parse from 'parse-duration';

/** The library skips what it does not know, so that "1h3x" would be an hour, and "1,5h" fifteen. */
const DURATION = /^(\d{1,9}(\.\d{1,9})? ?(ms|s|min|m|h|d) ?){1,5}$/;

/** Returns the milliseconds of a text such as 500ms, 1.5h or 1h30m, or undefined if it is no such text. */
export function parseDuration(text: string): number | undefined {
  return DURATION.test(text) ? parse(text)! : undefined;
}
