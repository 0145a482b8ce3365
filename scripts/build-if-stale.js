// Every script in package.json begins here, so that none runs a build that is older than its sources. It is JavaScript
// because it has to run before anything is built. An installed package has no sources, and is left as it is.

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The last file that a build writes. */
const BUILT_LAST = 'dist/lib/testing.d.ts';
const SOURCES = ['src', 'test', 'bench', 'scripts', 'examples'];

function changedSince(folder, time) {
  if (!existsSync(folder)) return false;
  const sources = readdirSync(folder, { recursive: true }).filter((name) => /\.(tsx?|css|html)$/.test(name));
  return sources.some((name) => statSync(join(folder, name)).mtimeMs > time);
}

const builtAt = statSync(BUILT_LAST, { throwIfNoEntry: false })?.mtimeMs ?? 0;
if (SOURCES.some((folder) => changedSince(folder, builtAt))) {
  // The build writes to standard error, which keeps the `--json` output of the script after it clean.
  process.exit(spawnSync('npm run --silent build', { shell: true, stdio: ['ignore', 2, 2] }).status ?? 1);
}
