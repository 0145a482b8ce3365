import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { parse } from 'yaml';
import { beginsWithUpgradeNotes, releasedChangelog, VERSION_PLACES, wordChanges } from '../../scripts/release-files.ts';
import { Run, startServer, succeed } from '../../src/cli/run.test.support.ts';
import { BUILD } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { RELEASES } from '../promises/releases.ts';

const read = (name: string): string => readFileSync(name, 'utf8');

test('every file names the same version, and the store format is not behind that of a release', () => {
  const { version } = JSON.parse(read('package.json'));
  const named = Object.entries(VERSION_PLACES).flatMap(([name, place]) => read(name).match(place));
  assert.deepEqual([JSON.parse(read('package-lock.json')).version, ...named], Array(4).fill(version));
  assert.ok(RELEASES.every(({ storeFormat }) => storeFormat <= BUILD.storeFormat));
});

test('--version, the start and doctor show version, commit and store format', async () => {
  const [version, build = ''] = (await succeed(['--version'])).split('\n');
  assert.equal(version, BUILD.version);
  assert.match(build, new RegExp(`^commit ([0-9a-f]{8}(-dirty)?|unknown), store format ${BUILD.storeFormat}$`));
  const { run, namesrv } = await startServer('store', '--no-dashboard');
  // The log has a pipe of its own, and may arrive after the banner.
  await until(() => run.stderr.includes('\n'));
  for (const output of [run.stdout, run.stderr]) {
    assert.match(output.split('\n')[0]!, new RegExp(`Gantry ${version} .*\\(${build}\\)$`));
  }
  const doctor = new Run(['doctor', '-n', namesrv]);
  await doctor.end();
  assert.match(doctor.stdout, new RegExp(`^broker-a at .*\n  Gantry ${version} \\(${build}\\)$`, 'm'));
  // On Windows, a signal ends a process at once, without an exit code.
  await run.stop();
  assert.equal(await run.end(), process.platform === 'win32' ? null : 0);
});

test('a release takes over the unreleased changes, and refuses a changelog that is not ready', () => {
  const security = '### Security\n\nNothing.\n\n';
  const act = '### You must act\n\n- A step.\n\n';
  const fixed = '### Fixed\n\n- A fault.\n\n';
  const changes = `\n${security}${act}${fixed}`;
  const older = '## 0.9.0 (2026-01-01)\n\n### Security\n\n- Older.\n\n### You must act\n\n- Older.\n';
  const release = (section: string, version = '0.10.0'): string =>
    releasedChangelog(`# Changelog\n\n## Unreleased\n${section}${older}`, version, '2026-02-02');
  const released = release(changes);
  assert.equal(released, `# Changelog\n\n## Unreleased\n\n## 0.10.0 (2026-02-02)\n${changes}${older}`);
  assert.throws(() => releasedChangelog(released, '0.11.0', ''), /lists no change/);
  const unready = [fixed, security + fixed, act + security, fixed + security + act, `### Security\n\n${act}`];
  for (const sections of unready) assert.throws(() => release(`\n${sections}`), /must begin with "### Security"/);
  for (const version of ['0.9.0', '0.8.9']) assert.throws(() => release(changes, version), /is released already/);
  assert.throws(() => release(changes, 'v1'), /is not a version/);
});

test('every release in the changelog begins with "Security" and "You must act", or has a row', () => {
  const changelog = read('CHANGELOG.md');
  const [, ...releases] = changelog.split(/^## (?=\d)/m);
  for (const release of releases) assert.ok(beginsWithUpgradeNotes(release), release.split('\n')[0]);
  const rows = changelog.match(/^\| \d.*/gm) ?? [];
  const withoutRow = RELEASES.filter(({ commit }) => !rows.some((row) => row.includes(`\`${commit}\``)));
  assert.ok(withoutRow.length <= releases.length, `no row for ${withoutRow.map(({ commit }) => commit)}`);
  assert.throws(() => releasedChangelog(changelog, '0.11.0', '2027-01-01'), /is released already/);
});

test('a release lists the pages whose words have changed, with the largest growth first', () => {
  const before = new Map(Object.entries({ 'same.md': 'a b', 'gone.md': 'a b c', 'longer.md': 'a' }));
  const after = new Map(Object.entries({ 'same.md': 'c\nd', 'longer.md': 'a b', 'new.md': 'a b c d' }));
  assert.deepEqual(wordChanges(before, after), ['+4 new.md (now 4)', '+1 longer.md (now 2)', '-3 gone.md (now 0)']);
});

test('the nightly workflow runs every part once', { skip: process.platform !== 'linux' }, () => {
  const jobs: string[] = parse(read('.github/workflows/nightly.yml')).jobs.nightly.strategy.matrix.parts;
  const parts = execFileSync('bash', ['.ci/nightly', '--list'], { encoding: 'utf8' }).trim().split('\n');
  assert.ok(parts.length > 10);
  for (const part of parts) {
    assert.equal(jobs.filter((words) => words.split(' ').some((word) => part.includes(word))).length, 1, part);
  }
});
