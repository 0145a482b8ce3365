// Reads the runbooks from their page.

import { matches, read } from '../manual/pages.test.support.ts';

/** The text of each runbook, by its title. */
export const SECTIONS: ReadonlyMap<string, string> = new Map(
  read('docs/operate/runbooks.md')
    .split(/^## /m)
    .slice(1)
    .map((section) => [section.slice(0, section.indexOf('\n')), section]),
);

/** Returns the commands that a runbook prints, in its sentences and in its blocks of code. */
export function commandsOf(title: string): string[] {
  const commands = matches(SECTIONS.get(title) ?? '', /(?:`|^ *)(gantry [^`#\n]+)/gm).map((line) => line.trim());
  // "`gantry store` commands" names a family.
  return commands.filter((command) => command !== 'gantry store');
}
