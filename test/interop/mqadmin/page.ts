// Writes docs/mqadmin.md from the list of sub-commands. Run it after a change of the list: node dist/test/interop/mqadmin/page.js

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../toolchain.ts';
import { ALL_COMMANDS, type Command, type State } from './commands.ts';

/** Where it lies. */
export const PAGE: string = join(ROOT, 'docs/mqadmin.md');

const HEAD = `# mqadmin

RocketMQ's \`mqadmin\` 5.5.0 works with Gantry as it is: point \`-n\` at Gantry's name server, or \`-b\` at a broker.

\`\`\`
sh bin/mqadmin clusterList -n 127.0.0.1:9876
\`\`\`

`;

const MEANINGS: Record<State, string> = {
  works: 'it prints what it prints with a Java cluster',
  "can't apply": 'it is about something that Gantry does not have',
};

/** The page as it should be. */
export function renderPage(): string {
  const all = [...ALL_COMMANDS].sort((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1));
  const count = (state: State): number => all.filter((command) => command.state === state).length;
  const states = (Object.keys(MEANINGS) as State[]).map(
    (state) => `| ${state} | ${count(state)} | ${MEANINGS[state]} |`,
  );
  const rows = all.map(({ name, state, note }: Command) => `| \`${name}\` | ${state} | ${note} |`);
  return `${HEAD}| State | Sub-commands | What it means |
|---|---|---|
${states.join('\n')}

\`npm run test:interop -- mqadmin\` runs all of them against a Java cluster and against Gantry, and compares what they print.

## Sub-commands

| Sub-command | State | What to know |
|---|---|---|
${rows.join('\n')}
`;
}

if (import.meta.filename === process.argv[1]) writeFileSync(PAGE, renderPage());
