// Escapes, colours, measures and prints text for terminals.

import { styleText } from 'node:util';

export type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green' | 'cyan';

/** Matches characters that move the cursor, start an escape sequence, or change the direction of writing. */
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;
const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };
const WIDE = /[\p{sc=Han}\p{sc=Hangul}\p{Emoji_Presentation}\u3000-\u30ff\uff01-\uff60]/u;
const INVISIBLE = /[\p{Mn}\p{Cf}]/u;

/** Turns text from a user, a file or a peer into one line that cannot control the terminal. It uses JSON's escapes. */
export function safeText(text: string): string {
  return text.replace(UNSAFE, (c) => SHORT_ESCAPES[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Colours text if stdout is a terminal with colours. NO_COLOR turns them off. */
export function paint(style: Style | undefined, text: string): string {
  return style !== undefined && process.stdout.isTTY && process.stdout.hasColors() ? styleText(style, text) : text;
}

/** Returns the number of columns that a terminal needs for safe text. */
export function textWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const c of text) if (!INVISIBLE.test(c)) width += WIDE.test(c) ? 2 : 1;
  return width;
}

/** Cuts safe text to `width` columns, and marks the cut. */
export function cutText(text: string, width: number): string {
  let kept = '';
  let used = 0;
  for (const c of text) {
    used += textWidth(c);
    if (used > width) return `${kept}…`;
    if (used < width) kept += c;
  }
  return text;
}

/** Writes a line to stdout. */
export function print(text = ''): void {
  process.stdout.write(`${text}\n`);
}

/** Writes a value as one line of JSON. */
export function printJson(value: unknown): void {
  print(safeText(JSON.stringify(value)));
}
