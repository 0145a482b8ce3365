// Reads the rules that the generated pages add to what the code says. They are written by hand, in ./notes.

import { read } from './markdown.ts';

/** Returns the Markdown for the page of that name. Its links are relative to docs/reference. */
export function notesOf(page: 'commands' | 'findings' | 'metrics'): string {
  return read(`scripts/reference/notes/${page}.md`).trim();
}

/** Returns the parts of the notes on commands, by the heading of the section that each part is appended to. */
export function commandNotes(): Map<string, string> {
  const parts = notesOf('commands').split(/^# /m).slice(1);
  return new Map(
    parts.map((part) => {
      const endOfHeading = part.indexOf('\n');
      return [part.slice(0, endOfHeading), part.slice(endOfHeading).trim()];
    }),
  );
}
