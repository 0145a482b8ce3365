// Writes the list of mqadmin's sub-commands in docs/reference/compatibility.md. Run it after a change of the list: node
// dist/test/interop/mqadmin/page.js

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../toolchain.ts';
import { ALL_COMMANDS } from './commands.ts';

/** Where it lies. */
export const PAGE: string = join(ROOT, 'docs/reference/compatibility.md');

const GENERATED = /(?<=mqadmin\/page\.ts writes from here\. -->\n).*(?=<!-- It writes the sub-commands up to here)/s;

/** The page as it should be. */
export function renderPage(): string {
  const page = readFileSync(PAGE, 'utf8');
  if (!GENERATED.test(page)) throw new Error(`${PAGE} lacks the markers for the list of sub-commands`);
  return page.replace(GENERATED, renderList);
}

function renderList(): string {
  const all = [...ALL_COMMANDS].sort((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1));
  const rows = all.filter(({ note }) => note !== '').map(({ name, note }) => `| \`${name}\` | ${note} |`);
  const plain = all.filter(({ note }) => note === '').map(({ name }) => `\`${name}\``);
  return `
All ${all.length} sub-commands work. \`npm run test:interop -- mqadmin\` runs them against a Java cluster and against Gantry, and compares what they print. The two sub-commands for containers are run against Gantry alone, by \`npm run test:interop -- --long container\`.

Gantry's replacement for RocketMQ's image has no Java, and has [a smaller \`mqadmin\` of its own](#the-images-mqadmin).

| Sub-command | What to know |
|---|---|
${rows.join('\n')}

These work as with RocketMQ: ${plain.join(', ')}.

`;
}

if (import.meta.filename === process.argv[1]) writeFileSync(PAGE, renderPage());
