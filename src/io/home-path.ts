// A path that begins with ~ lies in the home folder.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';

const HOME = /^~(?=$|[/\\])/;

/** Java takes ~ for the name of a folder, and so may have put a store there. What exists under that name is kept. */
export function withHomeFolder(path: string, warn: (text: string) => void): string {
  if (!HOME.test(path)) return path;
  if (path === '~' || !existsSync(path)) return path.replace(HOME, homedir);
  warn(`${path} is taken as ${resolve(path)}, which exists, and not as in the home folder`);
  return path;
}
