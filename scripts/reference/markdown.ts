// The helpers that all pages of the reference share.

import { readdirSync, readFileSync } from 'node:fs';
import { sep } from 'node:path';

export const ROOT: string = import.meta.dirname.replace(
  /[\\/](dist|\.build[\\/][^\\/]+)[\\/]scripts[\\/]reference$/,
  '',
);

export function read(path: string): string {
  return readFileSync(`${ROOT}/${path}`, 'utf8').replaceAll('\r\n', '\n');
}

/** Returns the paths of the product's sources, without its tests. */
export function sources(): string[] {
  return readdirSync(`${ROOT}/src`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.includes('.test.'))
    .map((name) => `src/${name.replaceAll(sep, '/')}`)
    .sort();
}

export function page(title: string, ...blocks: string[]): string {
  const notice = '<!-- `npm run conf` generates this page with scripts/reference. Do not edit it. -->';
  return `${[`# ${title}`, notice, ...blocks.filter((block) => block !== '')].join('\n\n')}\n`;
}

/** Returns nothing if there are no rows. */
export function table(titles: readonly string[], rows: ReadonlyArray<readonly string[]>): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return rows.length === 0 ? '' : [line(titles), `|${'---|'.repeat(titles.length)}`, ...rows.map(line)].join('\n');
}

/** Sets each of the words as code. */
export function codeList(words: string): string {
  return (words.match(/\S+/g) ?? []).map((word) => `\`${word}\``).join(', ');
}

/** Makes one line of Markdown that shows a plain text as it is. What stands in backquotes stays code. */
export function plain(text: string): string {
  const escaped = (part: string): string =>
    part
      .replace(/[*~\\[]/g, '\\$&')
      .replaceAll('<', '&lt;')
      .replaceAll('{{', '{&#123;');
  return text
    .replace(/\s*\n\s*/g, ' ')
    .replace(/`[^`]*`|[^`]+/g, (part) => (part.startsWith('`') ? part : escaped(part)));
}
