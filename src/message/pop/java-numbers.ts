// Reads numbers as Java's Long#valueOf and Integer#parseInt do.

const DIGITS = /^[+-]?\d{1,30}$/;

/** Returns the value of a long that JavaScript holds exactly, or undefined for any other text. */
export function safeLong(text: string): number | undefined {
  // Plain digits are the usual case, and `Number` is slow for long ones.
  let value = text === '' || text.length > 15 ? -1 : 0;
  for (let i = 0; i < text.length && value >= 0; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    value = digit >= 0 && digit <= 9 ? value * 10 + digit : -1;
  }
  if (value >= 0) return value;
  return DIGITS.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined;
}

export function isSafeLong(text: string): boolean {
  return safeLong(text) !== undefined;
}

export function isJavaInt(text: string): boolean {
  const value = safeLong(text);
  return value !== undefined && (value | 0) === value;
}

/** Reads a whole number of a JSON text. A missing one is `fallback`, and anything else is undefined. */
export function wholeNumber(value: unknown, fallback: number): number | undefined {
  if (value === undefined || value === null) return fallback;
  if (typeof value === 'string' && isSafeLong(value)) return Number(value);
  return Number.isSafeInteger(value) ? (value as number) : undefined;
}

/** Reads a list of whole numbers. A missing one is empty, and anything else is undefined. */
export function wholeNumbers(value: unknown): number[] | undefined {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) return undefined;
  return value.every((item) => Number.isSafeInteger(item)) ? (value as number[]) : undefined;
}
