// Reads a configuration file from the disk.

import { readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { decodeProperties, type SettingsFile } from '../common/config/index.ts';
import { attempt, GantryError } from '../common/index.ts';
import { expandHome } from './terminal/index.ts';

/**
 * A file that was generated again looks like one in which an operator has undone a change, so the environment must tell
 * them apart. The image says `auto`: a folder that is on no volume ends with its container.
 */
function isTemporary(path: string): boolean {
  const choice = process.env['GANTRY_CONFIG_TEMPORARY'];
  if (choice !== 'auto') return choice === 'true';
  return attempt(() => statSync(dirname(realpathSync(path))).dev === statSync('/').dev) === true;
}

/** Reads a configuration file. @throws GantryError CONFIG_FILE */
export function readSettingsFile(path: string): SettingsFile {
  try {
    return {
      path,
      ...decodeProperties(readFileSync(path)),
      expandHome,
      ...(isTemporary(path) && { isTemporary: true }),
    };
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    const why =
      code === 'ENOENT'
        ? 'there is no such file'
        : code === 'EISDIR'
          ? 'it is a directory'
          : code === 'EACCES'
            ? 'no permission'
            : code;
    throw new GantryError('CONFIG_FILE', `cannot read the configuration file ${path}: ${why}`, { cause: error });
  }
}
