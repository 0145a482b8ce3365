// Finds out which names a real disk can hold. The operating system does not decide that: a Mac can have a
// case-sensitive disk, and Linux a case-insensitive one. So the disk itself is tested.

import * as fs from 'node:fs';
import { dirname } from 'node:path';
import type { NameRules } from './name-rules.ts';

const PROBE = 'gantry-probe';
/** The error codes that a disk returns for a name that it cannot hold. */
const BAD_NAME = ['EINVAL', 'ENOENT', 'EILSEQ'];

/** `FileSystem.nameRules` describes this. */
export function probeNameRules(folder: string, mayWrite: boolean): NameRules {
  let existing = folder;
  while (!fs.existsSync(existing) && dirname(existing) !== existing) existing = dirname(existing);
  return {
    ignoresCase: ignoresCase(existing, mayWrite),
    // The rules of Windows apply even where Node gets round them, because a Java broker on the same store would not.
    isWindows: process.platform === 'win32' || (mayWrite && refusesBar(existing)),
  };
}

/**
 * Tests whether a file of the folder is also found under its name in another case. In an empty folder a file is made
 * for the test. If that fails, the parent folder is tested.
 */
function ignoresCase(folder: string, mayWrite: boolean): boolean {
  try {
    const names = new Set(fs.readdirSync(folder));
    for (const name of names) {
      const other = name.replace(/[a-z]/i, (letter) => (letter < 'a' ? letter.toLowerCase() : letter.toUpperCase()));
      if (other !== name) return !names.has(other) && fs.existsSync(`${folder}/${other}`);
    }
    if (mayWrite) return withFile(`${folder}/${PROBE}`, () => fs.existsSync(`${folder}/${PROBE.toUpperCase()}`));
  } catch {
    // The folder cannot be read or written. That is reported later, when the starting store needs the folder.
  }
  return dirname(folder) !== folder && ignoresCase(dirname(folder), false);
}

function refusesBar(folder: string): boolean {
  try {
    return withFile(`${folder}/${PROBE}|`, () => false);
  } catch (error) {
    return BAD_NAME.includes((error as NodeJS.ErrnoException).code ?? '');
  }
}

function withFile(path: string, look: () => boolean): boolean {
  fs.closeSync(fs.openSync(path, 'w'));
  try {
    return look();
  } finally {
    fs.rmSync(path, { force: true });
  }
}
