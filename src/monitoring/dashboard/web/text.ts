// Writes words, numbers and times in the user's language. The English text is the key of the Chinese one.

import { CHINESE } from './chinese.ts';
import { saved } from './saved.ts';

export type Phrase = keyof typeof CHINESE;

export const isChinese = (): boolean => (saved('language') || navigator.language).startsWith('zh');

/** Translates a phrase and fills in {0}, {1} and so on. */
export function t(phrase: Phrase, ...values: Array<string | number>): string {
  return (isChinese() ? CHINESE[phrase] : phrase).replace(/\{(\d)\}/g, (_, i) => String(values[i]));
}

/** Translates a text of the server if it is a known one. */
export const fromServer = (text: string): string => (Object.hasOwn(CHINESE, text) ? t(text as Phrase) : text);

const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

export function count(value: number | undefined): string {
  if (value === undefined) return '–';
  return value < 10 && !Number.isInteger(value) ? value.toFixed(1) : WHOLE.format(value);
}

export const short = (value: number): string => SHORT.format(value);

export function bytes(value: number): string {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${count(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

export function duration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 120) return t('{0} s', seconds);
  if (seconds < 7200) return t('{0} min', Math.round(seconds / 60));
  if (seconds < 172_800) return t('{0} h', Math.round(seconds / 3600));
  return t('{0} days', Math.round(seconds / 86_400));
}

/** Formats a local time with its zone, as 2025-01-31 23:59:59 +08:00. Commands accept that form. */
export function dateTime(ms: number | undefined): string {
  const east = -new Date(ms ?? Number.NaN).getTimezoneOffset();
  if (Number.isNaN(east)) return '–';
  return `${localTime(ms)} ${east < 0 ? '-' : '+'}${new Date(Math.abs(east) * 60_000).toISOString().slice(11, 16)}`;
}

/** The label of a field for a local time, which names the browser's zone. */
export function timeLabel(): string {
  return `${t('Time')} (${Intl.DateTimeFormat().resolvedOptions().timeZone})`;
}

/** Formats a local time as 2025-01-31 23:59:59, for fields and the axes of plots. */
export function localTime(ms: number | undefined): string {
  const time = new Date(ms ?? Number.NaN);
  const local = new Date(time.getTime() - time.getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? '–' : local.toISOString().slice(0, 19).replace('T', ' ');
}

/** Shows control characters, and characters that change the direction of text, as escape sequences. */
export function visible(text: string): string {
  return text.replace(/(?![\n\t]|\r\n)[\p{Cc}\p{Bidi_Control}]/gu, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });
}

/** Indents JSON without reading its numbers, so that 64-bit ids keep their digits. Other text stays as it is. */
export function indented(text: string): string {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, 20))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') {
      depth++;
      return token + line();
    }
    if (token === '}' || token === ']') {
      depth--;
      return line() + token;
    }
    if (token === ',') return token + line();
    return token === ':' ? ': ' : token.trim();
  });
}
