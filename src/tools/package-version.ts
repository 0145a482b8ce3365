// Reads the version of this package from its package.json, which is a few folders above the built file.

import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** Returns a version such as "0.1.0". */
export function packageVersion(): string {
  let folder = import.meta.dirname;
  while (!existsSync(`${folder}/package.json`) && dirname(folder) !== folder) folder = dirname(folder);
  return (JSON.parse(readFileSync(`${folder}/package.json`, 'utf8')) as { version: string }).version;
}
