// Finds the commit that is being built.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';

/** `git archive` replaces this with the commit (.gitattributes). npm installs from GitHub through such an archive. */
const ARCHIVED = '$Format:%H$';
const LENGTH = 8;

const git = (...words: string[]): string => spawnSync('git', words, { encoding: 'utf8' }).stdout?.trim() ?? '';

/** GANTRY_COMMIT is for a build that has the files without their history, as that of the image does. */
export function builtCommit(): string {
  const given = process.env['GANTRY_COMMIT'] || (ARCHIVED.startsWith('$') ? '' : ARCHIVED);
  if (given !== '') return given.slice(0, LENGTH);
  // Without this check, git would name the commit of a repository that merely lies around the sources.
  const head = existsSync('.git') ? git('rev-parse', 'HEAD') : '';
  if (head === '') return 'unknown';
  // npm may rewrite the lock file when it installs.
  const changed = git('status', '--porcelain', '--untracked-files=no', '--', '.', ':!package-lock.json');
  return head.slice(0, LENGTH) + (changed === '' ? '' : '-dirty');
}
