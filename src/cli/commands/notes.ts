// Reads notes.md, which has the rules and limits of commands that are too long for `--help`.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, posix } from 'node:path';

/** The place in the package to which the build copies notes.md. */
export const BUILT_NOTES = 'dist/lib/command-notes.md';

/** Returns the parts of the notes by their headings, such as `gantry topics purge`. */
export function splitNotes(notes: string): Map<string, string> {
  const parts = notes.split(/^# /m).slice(1);
  return new Map(
    parts.map((part) => {
      const endOfHeading = part.indexOf('\n');
      return [part.slice(0, endOfHeading), part.slice(endOfHeading).trim()];
    }),
  );
}

/** Returns the notes on the command with these names, after those on its parent. Links become paths in the package. */
export function notesOn(names: readonly string[]): string[] {
  const root = dirname(createRequire(import.meta.url).resolve('gantry/package.json'));
  const parts = splitNotes(readFileSync(join(root, BUILT_NOTES), 'utf8'));
  const pathOf = (link: string): string => posix.join('docs/reference', link.replace(/^#/, 'commands.md#'));
  return names
    .flatMap((_, at) => parts.get(['gantry', ...names.slice(0, at + 1)].join(' ')) ?? [])
    .map((part) => part.replace(/\[([^\]]+)\]\(([^)]+)\)/g, (_, text, link) => `${text} (${pathOf(link)})`));
}
