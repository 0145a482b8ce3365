// Creates a directory with its parents on the real disk. Node's own `recursive` option is not used, because it retries
// for ever if the system answers ENOENT although the parent exists, as it does below /proc.

import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { attempt } from '../common/index.ts';

function lacksParent(error: unknown, path: string): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT' && dirname(path) !== path;
}

export function makeDirectorySync(path: string, hasMadeParent = false): void {
  try {
    fs.mkdirSync(path);
  } catch (error) {
    if (!hasMadeParent && lacksParent(error, path)) {
      makeDirectorySync(dirname(path));
      makeDirectorySync(path, true);
    } else if (!attempt(() => fs.statSync(path))?.isDirectory()) throw error;
  }
}

export async function makeDirectory(path: string, hasMadeParent = false): Promise<void> {
  try {
    await fs.promises.mkdir(path);
  } catch (error) {
    if (!hasMadeParent && lacksParent(error, path)) {
      await makeDirectory(dirname(path));
      await makeDirectory(path, true);
    } else if (!(await fs.promises.stat(path).catch(() => undefined))?.isDirectory()) throw error;
  }
}
