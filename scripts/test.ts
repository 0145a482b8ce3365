// Runs the built tests: `npm test`, or `npm test -- store` for the files whose path holds a word. (Node 20 takes no patterns.)

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const dist = dirname(dirname(fileURLToPath(import.meta.url)));
const words = process.argv.slice(2);

const files = readdirSync(dist, { recursive: true, encoding: 'utf8' })
  .map((file) => join(dist, file))
  .filter((file) => file.endsWith('.test.js') && !file.includes(join('test', 'interop')))
  // What was built from a file that has since been moved stays in dist.
  .filter((file) => existsSync(join(dirname(dist), relative(dist, file).replace(/\.js$/, '.ts'))))
  .filter((file) => words.length === 0 || words.some((word) => relative(dist, file).includes(word)))
  .sort();
if (files.length === 0) {
  console.error(`no test file matches ${words.join(' ')}`);
  process.exit(2);
}
const reporter = process.stdout.isTTY ? 'spec' : 'tap';
// Node's default leaves one core idle, which doubles the time on two.
const options = [
  '--test-timeout=600000',
  `--test-concurrency=${availableParallelism()}`,
  `--test-reporter=${reporter}`,
];
const run = spawnSync(process.execPath, ['--test', ...options, ...files], { stdio: 'inherit' });
process.exit(run.status ?? 1);
