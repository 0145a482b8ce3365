// Detects the encoding of user-supplied text. Windows editors and shells write UTF-16, or UTF-8 with a byte order mark.

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** `textEncoding` looks at this many bytes. */
export const ENCODING_BYTES = 4;

/** Detects the encoding from the first bytes. A `TextDecoder` for the result strips a byte order mark. */
export function textEncoding(start: Uint8Array): TextEncoding {
  const [first, second] = start;
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  // UTF-16 without a mark has a zero byte beside each ASCII character. Two such characters are required, since a single
  // zero byte may be binary data.
  if (isAsciiPair(start, 0, 1)) return 'utf-16le';
  if (isAsciiPair(start, 1, 0)) return 'utf-16be';
  return 'utf-8';
}

/** Returns whether each of the first two 16-bit units has a character at byte `low` and zero at byte `high`. */
function isAsciiPair(start: Uint8Array, low: number, high: number): boolean {
  if (start.length < ENCODING_BYTES) return false;
  return start[low] !== 0 && start[high] === 0 && start[2 + low] !== 0 && start[2 + high] === 0;
}
