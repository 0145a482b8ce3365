// The code of docs/develop/client.md, or of another page of its form, as one program.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const BROKER = `import { startBroker } from 'gantry/testing';
await using broker = await startBroker();
process.env['NAMESRV_ADDR'] = broker.namesrvAddress;
`;

/** The program in TypeScript, with a broker of its own, and what the page says that it prints. */
export function clientPage(root: string, name = 'client'): { program: string; printed: string } {
  const page = readFileSync(join(root, `docs/develop/${name}.md`), 'utf8');
  const [first, ...others] = Array.from(page.matchAll(/```ts\n([\s\S]*?)```/g), ([, code]) => code);
  // The first example has the imports and the producer. Each of the others is a block, which closes its own clients.
  const program = `${BROKER}${first}${others.map((code) => `{\n${code}}\n`).join('')}`;
  return { program, printed: Array.from(program.matchAll(/\/\/ → (.*\n)/g), ([, line]) => line).join('') };
}
