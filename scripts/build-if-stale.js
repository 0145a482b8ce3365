// Every script in package.json begins here, so that none runs a build that is older than its sources. It is JavaScript
// because it has to run before anything is built. An installed package has no sources, and is left as it is.
//
// With --no-bundle it only compiles, which is all that most tests need. It then deletes a bundle that is out of date,
// so that nothing can run the old code unnoticed.

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The last file that a whole build writes. */
const BUNDLED = 'dist/lib/testing.d.ts';
/** This script writes the file after the compiler has succeeded. The compiler also writes its own files if it fails. */
const COMPILED = 'dist/compiled';
const BUNDLED_FOLDERS = ['src', 'scripts'];
const SOURCE_FOLDERS = [...BUNDLED_FOLDERS, 'test', 'bench', 'examples'];

const timeOf = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

function sourcesIn(folder) {
  if (!existsSync(folder)) return [];
  const names = readdirSync(folder, { recursive: true }).filter((name) =>
    /\.(tsx?|css|html)$|commands.notes\.md$/.test(name),
  );
  const isBundled = (name) => BUNDLED_FOLDERS.includes(folder) && !name.includes('.test.');
  return names.map((name) => ({ changedAt: timeOf(join(folder, name)), isBundled: isBundled(name) }));
}

function run(script) {
  // The build writes to standard error, which keeps the `--json` output of the script after it clean.
  const { status } = spawnSync(`npm run --silent ${script}`, { shell: true, stdio: ['ignore', 2, 2] });
  if (status !== 0) process.exit(status ?? 1);
}

const sources = SOURCE_FOLDERS.flatMap(sourcesIn);
const bundledAt = timeOf(BUNDLED);
const compiledAt = Math.max(bundledAt, timeOf(COMPILED));
const isBundleStale = sources.some(({ changedAt, isBundled }) => isBundled && changedAt > bundledAt);

if (sources.some(({ changedAt }) => changedAt > compiledAt)) {
  run('build:compile');
  writeFileSync(COMPILED, '');
}
if (isBundleStale) {
  if (process.argv.includes('--no-bundle')) rmSync('dist/lib', { recursive: true, force: true });
  else run('build:bundle');
}
