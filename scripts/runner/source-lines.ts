// Rewrites the places in stack traces from the compiled files to their sources.
//
// Node's --enable-source-maps does not cover the modules that loader.ts loads, and would parse the map of every module
// in each process. This reads a map only when a text names its file.

import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, relative, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = resolve(import.meta.dirname, '../../..');
/** A URL has no spaces, but a folder's name may have parentheses. */
const PLACE = /(file:\/\/\S+?\.js):(\d+):(\d+)/g;

/** Returns the text with places such as `src/common/wait.ts:12:5`. A place without a source map stays as it is. */
export function withSourceLines(text: string): string {
  const maps = new Map<string, SourceMap | undefined>();
  return text.replaceAll(PLACE, (place, url: string, line: string, column: string) => {
    const entry = maps.getOrInsertComputed(url, mapOf)?.findEntry(Number(line) - 1, Number(column) - 1);
    if (entry === undefined || !('originalSource' in entry)) return place;
    const source = relative(ROOT, resolve(dirname(fileURLToPath(url)), entry.originalSource));
    return `${source.replaceAll(sep, '/')}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

function mapOf(url: string): SourceMap | undefined {
  try {
    return new SourceMap(JSON.parse(readFileSync(`${fileURLToPath(url)}.map`, 'utf8')));
  } catch {
    return undefined;
  }
}
