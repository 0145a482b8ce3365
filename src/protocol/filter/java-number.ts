// Parses and formats numbers exactly as Java does. SQL92 filters need that to compare a property with a number.

/** The value of a Java int, long or double. Only a long beyond 2^53 is a bigint. */
export type JavaLong = number | bigint;

const INT_MAX = 2_147_483_647;
const LONG_MAX = 2n ** 63n - 1n;
/** A number holds this many digits exactly. */
const EXACT_DIGITS = 15;

/** Parses an optional sign and 1 to 15 ASCII digits. Returns NaN for anything else. */
export function plainInteger(bytes: Uint8Array, start: number, end: number): number {
  const first = bytes[start]!;
  let at = first === 0x2d || first === 0x2b ? start + 1 : start;
  if (at >= end || end - at > EXACT_DIGITS) return Number.NaN;
  let value = 0;
  for (; at < end; at++) {
    const digit = bytes[at]! - 0x30;
    if (digit < 0 || digit > 9) return Number.NaN;
    value = value * 10 + digit;
  }
  // The result is never -0, since an int has none.
  return first === 0x2d ? 0 - value : value;
}

/** Whether a whole number is an int. */
export function isInt(value: number): boolean {
  return value >= -INT_MAX - 1 && value <= INT_MAX;
}

/** Parses as Java's Long.valueOf does, and returns undefined where that throws. */
export function javaLong(text: string): JavaLong | undefined {
  const digits = /^[+-]?\p{Nd}+$/u.test(text) ? asciiDigits(text) : undefined;
  if (digits === undefined) return undefined;
  const value = BigInt(digits);
  if (value > LONG_MAX || value < -LONG_MAX - 1n) return undefined;
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** Parses as Java's Integer.valueOf does, and returns undefined where that throws. */
export function javaInt(text: string): number | undefined {
  const value = javaLong(text);
  return typeof value === 'number' && isInt(value) ? value : undefined;
}

/** Java accepts the decimal digits of any script, as long as they are in Unicode's Basic Multilingual Plane. */
function asciiDigits(text: string): string | undefined {
  let digits = '';
  for (const char of text) {
    if (char === '-' || char === '+') digits += char;
    else if (char.length > 1) return undefined;
    else digits += digitOf(char.charCodeAt(0));
  }
  return digits;
}

/** Each script's digits are ten consecutive code points, starting with zero. */
function digitOf(code: number): number {
  if (code < 0x80) return code - 0x30;
  let before = 0;
  while (/\p{Nd}/u.test(String.fromCharCode(code - before - 1))) before++;
  return before % 10;
}

// Each digit can match only one part. An ambiguous pattern would take quadratic time on long invalid input.
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?[fFdD]?$/;
const HEX = /^([+-]?)0[xX](?:([0-9a-fA-F]+)\.?|([0-9a-fA-F]*)\.([0-9a-fA-F]+))[pP]([+-]?\d+)[fFdD]?$/;

/** Parses as Java's Double.valueOf does, and returns undefined where that throws. */
export function javaDouble(text: string): number | undefined {
  // Java trims control characters and spaces, but no other white space.
  let start = 0;
  let end = text.length;
  while (start < end && text.charCodeAt(start) <= 0x20) start++;
  while (end > start && text.charCodeAt(end - 1) <= 0x20) end--;
  const trimmed = text.slice(start, end);
  if (DECIMAL.test(trimmed)) return Number(trimmed.replace(/[fFdD]$/, ''));
  const named = /^([+-]?)(NaN|Infinity)$/.exec(trimmed);
  if (named !== null) return named[2] === 'NaN' ? Number.NaN : named[1] === '-' ? -Infinity : Infinity;
  const hex = HEX.exec(trimmed);
  if (hex === null) return undefined;
  const fraction = hex[4] ?? '';
  const mantissa = BigInt(`0x${hex[2] ?? hex[3]}${fraction}`);
  const value = scaled(mantissa, Number(hex[5]) - 4 * fraction.length);
  return hex[1] === '-' ? -value : value;
}

/** Returns mantissa × 2^exponent, rounded once to the nearest double, with ties going to the even one. */
function scaled(mantissa: bigint, exponent: number): number {
  if (mantissa === 0n) return 0;
  const bits = mantissa.toString(2).length;
  const top = bits + exponent;
  if (top > 1024) return Infinity;
  if (top < -1074) return 0;
  // This many low bits of the mantissa don't fit into a double of this size, and are rounded off.
  const drop = Math.max(bits - 53, -1074 - exponent);
  if (drop <= 0) return Number(mantissa) * 2 ** Math.max(exponent, -1000) * 2 ** Math.min(0, exponent + 1000);
  const shift = BigInt(drop);
  let kept = mantissa >> shift;
  const rest = mantissa - (kept << shift);
  const half = 1n << (shift - 1n);
  if (rest > half || (rest === half && (kept & 1n) === 1n)) kept++;
  const rise = exponent + drop;
  return Number(kept) * 2 ** Math.max(rise, -1000) * 2 ** Math.min(0, rise + 1000);
}

/** Compares as Java's Double.compareTo does: -0.0 is below 0.0, and NaN is above all and equal to itself. */
export function compareDoubles(a: number, b: number): number {
  if (a < b) return -1;
  if (a > b) return 1;
  if (Object.is(a, b)) return 0;
  if (Number.isNaN(a)) return 1;
  if (Number.isNaN(b)) return -1;
  return Object.is(a, -0) ? -1 : 1;
}

/** Formats as Java's Double.toString does. */
export function javaDoubleText(value: number): string {
  if (!Number.isFinite(value)) return String(value);
  const size = Math.abs(value);
  if (size === 0) return Object.is(value, -0) ? '-0.0' : '0.0';
  if (size >= 1e-3 && size < 1e7) {
    const text = String(value);
    return text.includes('.') ? text : `${text}.0`;
  }
  const [mantissa, exponent] = value.toExponential().split('e') as [string, string];
  return `${mantissa.includes('.') ? mantissa : `${mantissa}.0`}E${exponent.replace('+', '')}`;
}
