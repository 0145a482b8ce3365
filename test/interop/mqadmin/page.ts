// Writes docs/reference/mqadmin.md from the list of sub-commands. Run it after a change of the list: node
// dist/test/interop/mqadmin/page.js

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../toolchain.ts';
import { ALL_COMMANDS } from './commands.ts';

/** Where it lies. */
export const PAGE: string = join(ROOT, 'docs/reference/mqadmin.md');

const HEAD = `# mqadmin

RocketMQ's \`mqadmin\` 5.5.0 works with Gantry as it is: point \`-n\` at Gantry's name server, or \`-b\` at a broker.

\`\`\`
sh bin/mqadmin clusterList -n 127.0.0.1:9876
\`\`\`

`;

/** The page as it should be. */
export function renderPage(): string {
  const all = [...ALL_COMMANDS].sort((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1));
  const rows = all.filter(({ note }) => note !== '').map(({ name, note }) => `| \`${name}\` | ${note} |`);
  const plain = all.filter(({ note }) => note === '').map(({ name }) => `\`${name}\``);
  return `${HEAD}All ${all.length} sub-commands work. \`npm run test:interop -- mqadmin\` runs them against a Java cluster and against Gantry, and compares what they print. The two for containers are run against Gantry alone, by \`npm run test:interop -- --long container\`.

Gantry's stand-in for RocketMQ's image has no Java, and [a smaller \`mqadmin\` of its own](rocketmq-image.md#mqadmin).

## Sub-commands

| Sub-command | What to know |
|---|---|
${rows.join('\n')}

These work as with RocketMQ: ${plain.join(', ')}.
`;
}

if (import.meta.filename === process.argv[1]) writeFileSync(PAGE, renderPage());
