// Reads a configuration file from the disk.

import { accessSync, constants, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { decodeProperties, type SettingsFile } from '../common/config/index.ts';
import { attempt, GantryError } from '../common/index.ts';
import { isMountPoint } from './data-folder.ts';
import { expandHome } from './terminal/index.ts';

/**
 * A file that was generated again looks like one in which an operator has undone a change, so the environment must tell
 * them apart. The image says `auto`. A file that is mounted by itself then keeps changes if it is writable. Any other
 * file ends with its container, unless its folder is on a volume.
 */
function isTemporary(path: string, isMounted: boolean): boolean {
  const choice = process.env['GANTRY_CONFIG_TEMPORARY'];
  if (choice !== 'auto') return choice === 'true';
  if (isMounted) return !isWritable(path);
  return attempt(() => statSync(dirname(realpathSync(path))).dev === statSync('/').dev) === true;
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Reads a configuration file. @throws GantryError CONFIG_FILE */
export function readSettingsFile(path: string, mountInfo?: string): SettingsFile {
  try {
    const content = decodeProperties(readFileSync(path));
    // A pipe, as in `-c <(…)`, has no real path.
    const isMounted = isMountPoint(attempt(() => realpathSync(path)) ?? path, mountInfo);
    return {
      path,
      ...content,
      expandHome,
      ...(isMounted && { isMounted }),
      ...(isTemporary(path, isMounted) && { isTemporary: true }),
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
