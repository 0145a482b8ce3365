// A path that begins with ~ is relative to the home folder.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';

const HOME = /^~(?=$|[/\\])/;

/**
 * Replaces a leading ~ with the home folder. Java treats ~ as the name of an ordinary folder, and may have put a store
 * there. So if the literal path exists, it stays unchanged, with a warning.
 */
export function withHomeFolder(path: string, warn: (text: string) => void): string {
  if (!HOME.test(path)) return path;
  if (path === '~' || !existsSync(path)) return path.replace(HOME, homedir);
  warn(`${path} is taken as ${resolve(path)}, which exists, and not as in the home folder`);
  return path;
}
