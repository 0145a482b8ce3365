// Reads the Markdown files of the repository, for the tests of the manual.

import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';

const FENCED = /^ *```(\w*)\n([\s\S]*?)^ *```/gm;

export const read = (path: string): string => readFileSync(path, 'utf8');

/** Returns the first group of each match. */
export const matches = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), (match) => match[1]!);

/** Returns paths with slashes on every system, as links have them. */
export function filesBelow(folder: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.map((name) => `${folder}/${name.replaceAll('\\', '/')}`);
}

export const pagesBelow = (folder: string): string[] => filesBelow(folder).filter((name) => name.endsWith('.md'));

/** Returns a page without its blocks of code. */
export const proseOf = (page: string): string => read(page).replace(FENCED, '');

/** Returns the texts in backquotes. */
export const spansOf = (page: string): string[] => matches(proseOf(page), /`([^`]+)`/g);

/** Returns the lines of all blocks of code, or of those in one language. */
export function codeLinesOf(page: string, language?: string): string[] {
  return Array.from(read(page).matchAll(FENCED))
    .filter((block) => language === undefined || block[1] === language)
    .flatMap((block) => block[2]!.trimEnd().split('\n'))
    .map((line) => line.trim());
}

/** Returns the anchors of a page's headings, as GitHub makes them. */
export function anchorsOf(page: string): string[] {
  return matches(proseOf(page), /^#+ (.*)/gm).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
}

/** Returns the links that stay inside the repository. */
export const linksOf = (page: string): string[] =>
  matches(proseOf(page), /\]\(([^)\s]+)\)/g).filter((link) => !/^https?:/.test(link));

/** Returns the file that a link of a page leads to. */
export function targetOf(link: string, page: string): string {
  const path = link.split('#')[0]!;
  return path === '' ? page : posix.join(posix.dirname(page), path);
}
