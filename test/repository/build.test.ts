// After an edit, a script builds what it needs and no more, and nothing runs a bundle that is out of date.

import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { type TestContext, test } from 'node:test';
import { needsBundle } from '../../scripts/runner/needs-bundle.ts';
import { Subprocess } from '../../src/common/subprocess.test.support.ts';

const BUNDLE = 'dist/lib/testing.d.ts';
const SOURCES = ['src/a.ts', 'src/a.test.ts'];
/** Stands in for both steps of a build. The compiler fails while the file `broken` exists. */
const STEP = `const fs = require('node:fs');
const step = process.argv[2];
console.log(step);
if (fs.existsSync('broken')) process.exit(1);
if (step === 'bundle') fs.mkdirSync('dist/lib', { recursive: true });
if (step === 'bundle') fs.writeFileSync('${BUNDLE}', '');`;

/** Returns a project that was built, and in which one file was edited afterwards. */
function projectAfterEdit(t: TestContext, edited: string) {
  const folder = fs.mkdtempSync(join(tmpdir(), 'gantry-build-'));
  t.after(() => fs.rmSync(folder, { recursive: true }));
  const write = (path: string, text: string, minutesAgo = 0): void => {
    const time = new Date(Date.now() - minutesAgo * 60_000);
    fs.mkdirSync(dirname(join(folder, path)), { recursive: true });
    fs.writeFileSync(join(folder, path), text);
    fs.utimesSync(join(folder, path), time, time);
  };
  const scripts = { 'build:compile': 'node step.cjs compile', 'build:bundle': 'node step.cjs bundle' };
  write('package.json', JSON.stringify({ scripts }));
  write('step.cjs', STEP);
  for (const path of SOURCES) write(path, '', path === edited ? 1 : 3);
  write(BUNDLE, '', 2);
  return {
    write,
    hasBundle: () => fs.existsSync(join(folder, BUNDLE)),
    /** Returns the steps that ran, and the exit code. */
    async build(...words: string[]): Promise<string> {
      const run = new Subprocess(process.execPath, [resolve('scripts/build-if-stale.js'), ...words], { cwd: folder });
      const code = await run.ended;
      return [...(run.stderr.match(/^(compile|bundle)$/gm) ?? []), code].join(' ');
    },
  };
}

test('a compilation without the bundle deletes the stale one, and the next whole build makes it again', async (t) => {
  const project = projectAfterEdit(t, 'src/a.ts');
  assert.deepEqual([await project.build('--no-bundle'), project.hasBundle()], ['compile 0', false]);
  assert.deepEqual([await project.build(), project.hasBundle()], ['bundle 0', true]);
  assert.deepEqual([await project.build('--no-bundle'), project.hasBundle()], ['0', true]);
});

test('the edit of a test leaves the bundle as it is', async (t) => {
  const project = projectAfterEdit(t, 'src/a.test.ts');
  assert.deepEqual([await project.build(), project.hasBundle()], ['compile 0', true]);
});

test('a compilation that has failed is tried again', async (t) => {
  const project = projectAfterEdit(t, 'src/a.ts');
  project.write('broken', '');
  assert.deepEqual([await project.build('--no-bundle'), await project.build()], ['compile 1', 'compile 1']);
});

test('the bundle is built for tests that start gantry, import the package or load the page, and not for others', () => {
  const needing = [
    'src/server/start-proxy.test.ts',
    'test/runbooks/store.test.ts',
    'test/manual/library-page.test.ts',
    'examples/order-service/service.test.ts',
    'src/monitoring/dashboard/cluster.test.ts',
  ];
  const others = ['src/broker/consume/pop/pop-offsets.test.ts', 'test/sim/pop.test.ts'];
  assert.deepEqual([...needing, ...others].filter(needsBundle), needing);
});
