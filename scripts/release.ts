// Makes a release: `npm run release -- VERSION`. The default is the version in package.json.
//
// The release is built in a temporary worktree, from the lock file, because the bundles contain libraries. This
// repository gets the commit, the tag and the tarball only after the installed tarball has delivered a message, and
// .ci/release has passed. Nothing is pushed or published.
//
// The script refuses a tree with changes and a changelog that is not ready. In the worktree it sets the version
// (package, lock file, `src/common/version.ts`, chart, changelog), runs `npm ci` and the linter, packs, installs the
// tarball in an empty project, sends a message, and runs `.ci/release`, which needs Linux.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { BUILD } from '../src/common/index.ts';
import { RELEASES } from '../test/promises/releases.ts';
import { releasedChangelog, VERSION_PLACES, wordChanges } from './release-files.ts';

const MESSAGE_LIMIT_MS = 120_000;
const root = process.cwd();
/** What npm tells this script about the repository must not reach the npm that works in another folder. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_|^GANTRY_COMMIT$/.test(name)));

function output(cwd: string, command: string, words: string[], timeout?: number): string {
  return execFileSync(command, words, { cwd, env, timeout, encoding: 'utf8', stdio: ['ignore', 'pipe', 2] }).trim();
}

const git = (cwd: string, ...words: string[]): string => output(cwd, 'git', words);

function npm(cwd: string, ...words: string[]): void {
  console.log(`== npm ${words.join(' ')}`);
  execFileSync(process.execPath, [process.env['npm_execpath']!, ...words], { cwd, env, stdio: ['ignore', 1, 2] });
}

/** Returns the texts of the manual's pages and the root's pages at a commit, by their paths. */
function pagesAt(commit: string): Map<string, string> {
  const files = git(root, 'ls-tree', '-r', '--name-only', commit, 'docs').split('\n');
  const rootFiles = git(root, 'ls-tree', '--name-only', commit).split('\n');
  const pages = [...rootFiles, ...files].filter((file) => file.endsWith('.md'));
  return new Map(pages.map((page) => [page, git(root, 'show', `${commit}:${page}`)]));
}

/** Commits the version in `folder`, and returns the commit. */
function commitVersion(folder: string, version: string, changelog: string): string {
  npm(folder, 'version', version, '--no-git-tag-version', '--allow-same-version', '--ignore-scripts');
  for (const [name, place] of Object.entries(VERSION_PLACES)) {
    writeFileSync(join(folder, name), readFileSync(join(folder, name), 'utf8').replace(place, version));
  }
  writeFileSync(join(folder, 'CHANGELOG.md'), changelog);
  git(folder, 'commit', '--all', '--message', `Release ${version}`);
  return git(folder, 'rev-parse', 'HEAD');
}

async function tryPackage(project: string, tarball: string, version: string, commit: string): Promise<void> {
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{ "private": true }\n');
  npm(project, 'install', '--no-audit', '--no-fund', tarball);
  console.log('== a message through the installed package');
  const program = 'node_modules/gantry/dist/lib/gantry.js';
  const gantry = (...words: string[]) => output(project, process.execPath, [program, ...words], MESSAGE_LIMIT_MS);
  const told = gantry('--version');
  if (!told.startsWith(`${version}\ncommit ${commit.slice(0, 8)},`)) throw new Error(`the package says it is ${told}`);
  const start = 'start --port 0 --namesrv-port 0 --proxy-port 0 --no-dashboard --json --log-level warn'.split(' ');
  const options = { cwd: project, env, timeout: MESSAGE_LIMIT_MS };
  const server = spawn(process.execPath, [program, ...start], { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(server, 'close');
  try {
    const { value: ready } = await createInterface(server.stdout)[Symbol.asyncIterator]().next();
    if (ready === undefined) throw new Error('the installed broker did not start');
    const names = ['-n', JSON.parse(ready).namesrvAddr];
    gantry('produce', 'release', commit, ...names);
    const received = gantry('consume', 'release', '--group', 'release', '--from-start', '--count', '1', ...names);
    if (!received.includes(commit)) throw new Error(`the message did not arrive: ${received}`);
  } finally {
    server.kill();
    await ended;
  }
}

async function release(version: string): Promise<void> {
  if (process.env['npm_execpath'] === undefined) throw new Error('start it with npm run release');
  const changed = git(root, 'status', '--porcelain');
  if (changed !== '') throw new Error(`commit or remove these changes first:\n${changed}`);
  const today = new Date().toISOString().slice(0, 10);
  const changelog = releasedChangelog(readFileSync('CHANGELOG.md', 'utf8'), version, today);
  const tag = `v${version}`;
  const tarball = `gantry-${version}.tgz`;
  if (git(root, 'tag', '--list', tag) !== '') throw new Error(`the tag ${tag} exists`);

  console.log('== the change of each page in words since the last release, for review');
  console.log(wordChanges(pagesAt(RELEASES.at(-1)!.commit), pagesAt('HEAD')).join('\n'));

  const scratch = mkdtempSync(join(tmpdir(), 'gantry-release-'));
  const sources = join(scratch, 'sources');
  try {
    git(root, 'worktree', 'add', '--quiet', '--detach', sources);
    const commit = commitVersion(sources, version, changelog);
    npm(sources, 'ci', '--no-audit', '--no-fund');
    npm(sources, 'run', 'lint');
    npm(sources, 'pack', '--silent', '--ignore-scripts', '--pack-destination', scratch);
    await tryPackage(join(scratch, 'project'), join(scratch, tarball), version, commit);
    execFileSync('bash', ['.ci/release'], { cwd: sources, env, stdio: ['ignore', 1, 2] });
    git(root, 'merge', '--quiet', '--ff-only', commit);
    git(root, 'tag', '--annotate', '--message', `Gantry ${version}`, tag);
    copyFileSync(join(scratch, tarball), tarball);
    console.log(`
${tarball} is ready, and ${tag} is tagged. Nothing is pushed or published. What remains:

  1. Add { commit: '${commit.slice(0, 8)}', storeFormat: ${BUILD.storeFormat} } to test/promises/releases.ts, and commit that.
  2. git push --follow-tags
  3. Publish ${tarball}.`);
  } finally {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
    git(root, 'worktree', 'prune');
  }
}

await release(process.argv[2] ?? BUILD.version).catch((error: Error) => {
  console.error(`The release has failed: ${error.message}`);
  process.exitCode = 1;
});
