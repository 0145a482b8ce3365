// Reads the rules that the generated pages add to what the code says. They are written by hand, in ./notes and
// beside the commands.

import { splitNotes } from '../../src/cli/commands/notes.ts';
import { read } from './markdown.ts';

/** Returns the Markdown for the page of that name. Its links are relative to docs/reference. */
export function notesOf(page: 'findings' | 'metrics'): string {
  return read(`scripts/reference/notes/${page}.md`).trim();
}

/** Returns the parts of the notes on commands, by the heading of the section that each part is appended to. */
export function commandNotes(): Map<string, string> {
  return splitNotes(read('src/cli/commands/notes.md'));
}
