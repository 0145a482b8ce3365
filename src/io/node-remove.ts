// Removes files without fs.rmSync. On Windows, that function of Node 23 to 24.13 silently removes nothing below a
// folder whose name is not ASCII (nodejs/node#61067).

import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';

/** Removes a file or link, if it is there. */
export function removeFileSync(path: string): void {
  unlessMissing(() => unlinkSync(path));
}

/** Removes a file, or a folder with all that is in it, if it is there. It follows no link. */
export function removeTreeSync(path: string): void {
  unlessMissing(() => {
    if (!lstatSync(path).isDirectory()) return unlinkSync(path);
    for (const name of readdirSync(path)) removeTreeSync(`${path}/${name}`);
    rmdirSync(path);
  });
}

function unlessMissing(remove: () => void): void {
  try {
    remove();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
