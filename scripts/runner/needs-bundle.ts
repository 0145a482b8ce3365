// Tells whether a test file needs dist/lib, which takes longer to build than most tests take to run.

import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';

/** The signs that a test reaches the bundle. A false alarm only costs a build. A missed test fails on the missing file. */
const SIGNS = [
  // It names the folder.
  /(?<!\/var)\/lib\/|'lib'/,
  // It imports the package by its name, or looks up the entry points.
  /['"`]gantry\/|(from |import\()'gantry'|package\.json/,
  // It starts a program, which may do either.
  /node:child_process/,
  // It may ask a dashboard for its page.
  /dashboard/i,
];
const RELATIVE_IMPORT = /(?<=from '|import\('|import ')\.[^']+\.ts(?=')/g;

/** The product is left out, since it imports its dashboard and `child_process` whatever a test does with it. */
const isProduct = (path: string): boolean => path.startsWith('src/') && !path.includes('.test.');

/** Reads the test's source, and the helpers that it imports. */
export function needsBundle(testFile: string): boolean {
  // The set grows while it is walked.
  const paths = new Set([testFile]);
  for (const path of paths) {
    const text = readFileSync(path, 'utf8');
    if (path.includes('dashboard') || SIGNS.some((sign) => sign.test(text))) return true;
    for (const [specifier] of text.matchAll(RELATIVE_IMPORT)) {
      const imported = posix.join(path, '..', specifier);
      // A test may hold the text of a program, whose imports are not its own.
      if (!isProduct(imported) && existsSync(imported)) paths.add(imported);
    }
  }
  return false;
}
