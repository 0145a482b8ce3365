// Reads and edits Java's .properties files (java.util.Properties#load), such as broker.conf and namesrv.conf.
//
//   # or ! first on a line        a comment
//   key=value, key: value, key value
//   \ before the end of a line    continues on the next line, whose leading blanks are ignored
//   \t \n \r \f \uXXXX \X         escapes; any other \X is X itself
//
// Blanks around a key are ignored; blanks after a value are kept. If a key is repeated, the last one wins. Unlike
// RocketMQ, which reads only ISO-8859-1, we also read UTF-8 and UTF-16, and accept Unicode blanks.

import { isUtf8 } from 'node:buffer';
import { decodeText, GantryError } from '../index.ts';

/** One key with its value, unescaped. */
export interface PropertyEntry {
  readonly key: string;
  readonly value: string;
  /** The line on which the entry begins, counted from 1. */
  readonly line: number;
  /** The entry is `text.slice(start, end)`, without the last line break. */
  readonly start: number;
  readonly end: number;
}

/** Decodes a properties file, and names the encoding in which to write it back. UTF-16 is written back as UTF-8. */
export function decodeProperties(bytes: Uint8Array): { text: string; encoding: 'utf8' | 'latin1' } {
  const text = decodeText(bytes);
  const isLatin1 = text.includes('\ufffd') && !isUtf8(bytes);
  return isLatin1 ? { text: Buffer.from(bytes).toString('latin1'), encoding: 'latin1' } : { text, encoding: 'utf8' };
}

/**
 * Returns all entries in the order of the file, repeated keys included. `name` stands for the file in errors.
 * @throws GantryError CONFIG_FILE with the line of a malformed \uXXXX escape.
 */
export function parseProperties(text: string, name: string): PropertyEntry[] {
  // Every setting would have another name, and the file would seem to set nothing.
  if (text.slice(0, 2).includes('\0')) {
    throw new GantryError(
      'CONFIG_FILE',
      `${name} begins with zeros, as UTF-16 without a byte order mark does; save it as UTF-8`,
    );
  }
  const entries: PropertyEntry[] = [];
  let at = 0;
  let line = 1;
  while (at < text.length) {
    const logical = readLogicalLine(text, at);
    if (logical.content !== undefined) {
      entries.push({ ...split(logical.content, name, line), line, start: at, end: logical.end });
    }
    at = logical.next;
    line += logical.lines;
  }
  return entries;
}

interface LogicalLine {
  /** The text of the joined lines, still escaped. It is undefined for a blank line or a comment. */
  content: string | undefined;
  /** `end` is the position of the line break, `next` the position after it, and `lines` the number of joined lines. */
  end: number;
  next: number;
  lines: number;
}

function readLogicalLine(text: string, start: number): LogicalLine {
  let content = '';
  let at = start;
  let lines = 0;
  for (;;) {
    let end = at;
    while (end < text.length && text[end] !== '\n' && text[end] !== '\r') end++;
    const next = end + (text.startsWith('\r\n', end) ? 2 : end < text.length ? 1 : 0);
    lines++;
    let first = at;
    while (first < end && isBlank(text[first]!)) first++;
    const comment = content === '' && (text[first] === '#' || text[first] === '!') && first < end;
    if (comment) return { content: undefined, end, next, lines };
    const continued = endsInOddBackslashes(text, first, end);
    content += text.slice(first, continued ? end - 1 : end);
    if (!continued) return { content: content === '' ? undefined : content, end, next, lines };
    // As in Java, a backslash at the end of the file is dropped. Even a line with only that backslash creates an entry.
    if (next === text.length) return { content, end, next, lines };
    at = next;
  }
}

function endsInOddBackslashes(text: string, start: number, end: number): boolean {
  let count = 0;
  while (end - 1 - count >= start && text[end - 1 - count] === '\\') count++;
  return count % 2 === 1;
}

/** Web pages and input methods put these no-break, zero-width and ideographic spaces between words. */
const PASTED_BLANKS = '\u00a0\u200b\ufeff\u3000';

function isBlank(c: string): boolean {
  return c === ' ' || c === '\t' || c === '\f' || PASTED_BLANKS.includes(c);
}

function split(content: string, name: string, line: number): { key: string; value: string } {
  let at = 0;
  while (at < content.length && content[at] !== '=' && content[at] !== ':' && !isBlank(content[at]!)) {
    at += content[at] === '\\' ? 2 : 1;
  }
  const keyEnd = Math.min(at, content.length);
  at = keyEnd;
  while (at < content.length && isBlank(content[at]!)) at++;
  if (content[at] === '=' || content[at] === ':') {
    at++;
    while (at < content.length && isBlank(content[at]!)) at++;
  }
  return {
    key: resolveEscapes(content.slice(0, keyEnd), name, line),
    value: resolveEscapes(content.slice(at), name, line),
  };
}

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

function resolveEscapes(text: string, name: string, line: number): string {
  if (!text.includes('\\')) return text;
  let result = '';
  for (let i = 0; i < text.length; i++) {
    const c = text[i]!;
    if (c !== '\\') {
      result += c;
      continue;
    }
    const escaped = text[++i];
    if (escaped === undefined) break;
    if (escaped !== 'u') {
      result += ESCAPES[escaped] ?? escaped;
      continue;
    }
    const digits = text.slice(i + 1, i + 5);
    if (!/^[0-9a-fA-F]{4}$/.test(digits)) {
      throw new GantryError('CONFIG_FILE', `${name} line ${line}: \\u must be followed by four hexadecimal digits`);
    }
    result += String.fromCharCode(Number.parseInt(digits, 16));
    i += 4;
  }
  return result;
}

/** Escapes a value for the file. Characters beyond ASCII become \uXXXX, which both encodings and Java can read. */
export function escapeValue(value: string): string {
  let result = '';
  for (let i = 0; i < value.length; i++) {
    const c = value[i]!;
    const code = value.charCodeAt(i);
    if (c === '\\') result += '\\\\';
    else if (c === '\t') result += '\\t';
    else if (c === '\n') result += '\\n';
    else if (c === '\r') result += '\\r';
    else if (c === '\f') result += '\\f';
    else if (c === ' ' && i === 0) result += '\\ ';
    else if (code < 0x20 || code > 0x7e) result += `\\u${code.toString(16).toUpperCase().padStart(4, '0')}`;
    else result += c;
  }
  return result;
}

/**
 * Returns the text with one setting changed. Only the value in the key's last entry is replaced, since that one takes
 * effect. A missing key is appended.
 */
export function editProperties(text: string, key: string, value: string): string {
  const last = lastEntry(text, key);
  const plain = `${escapeKey(key)}=${escapeValue(value)}`;
  if (last === undefined) {
    const lineBreak = text.includes('\r\n') ? '\r\n' : '\n';
    const apart = text === '' || text.endsWith('\n') || text.endsWith('\r') ? '' : lineBreak;
    const added = `${text}${apart}${plain}${lineBreak}`;
    // If the file ends in a backslash, its last entry would swallow the new line, so an empty line is put between them.
    // If the file ends in a lone CR, it first needs an LF to complete that line break.
    const gap = text.endsWith('\r') ? `\n${lineBreak}` : `${apart}${lineBreak}`;
    return lastEntry(added, key) === undefined ? `${text}${gap}${plain}${lineBreak}` : added;
  }
  const before = text.slice(0, last.start);
  const after = text.slice(last.end);
  const head = /^[ \t\f]*(?:[^=: \t\f\\\r\n]|\\[^\r\n])*[ \t\f]*[=:]?[ \t\f]*/.exec(
    text.slice(last.start, last.end),
  )![0];
  const edited = before + head + escapeValue(value) + after;
  // If the key has no separator after it, or is split over two lines, the whole entry is rewritten.
  return lastEntry(edited, key)?.value === value ? edited : before + plain + after;
}

/** Returns the text without the key's entries. All of them go, because an earlier one would otherwise take effect. */
export function removeProperty(text: string, key: string): string {
  return parseProperties(text, 'the file')
    .filter((entry) => entry.key === key)
    .reduceRight((rest, { start, end }) => rest.slice(0, start) + rest.slice(end).replace(/^(\r\n?|\n)/, ''), text);
}

function lastEntry(text: string, key: string): PropertyEntry | undefined {
  return parseProperties(text, 'the file').findLast((entry) => entry.key === key);
}

function escapeKey(key: string): string {
  return escapeValue(key).replace(/[=: #!]/g, '\\$&');
}
