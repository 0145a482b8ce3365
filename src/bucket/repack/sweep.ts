// Removes the sections that a saved catalog no longer needs, and those that failed attempts have left. A writer may be
// fenced at any moment, and its removals may arrive late. So it removes only objects that no later catalog can name.

import { type Catalog, LOG_FOLDER, PACK_FOLDERS } from '../cold/index.ts';
import { type Bucket, folderOf, listAll } from '../target/index.ts';

/** This sorts after the name of every section. */
const LAST_NAME = '~';

/** Does the removals that a saved catalog lists. `pause` rejects if the work must end. */
export async function sweep(bucket: Bucket, catalog: Catalog, pause: () => Promise<void>): Promise<void> {
  const ofDeleted = [...catalog.deleted.values()].flatMap(({ packed }) => packed?.chain ?? []);
  const used = new Set([...catalog.packs.values(), ...ofDeleted].map(({ folder }) => folder));
  for (const { folder, below } of catalog.sweeps) {
    for await (const { key } of listAll(bucket, folder)) {
      const number = Number.parseInt(key.slice(folder.length), 10);
      if (number >= below) break;
      await pause();
      if (!Number.isNaN(number)) await bucket.delete(key);
    }
    if (!used.has(folder)) {
      await removeStrays(bucket, catalog, folder === LOG_FOLDER ? PACK_FOLDERS : folder, used, pause);
    }
  }
}

/**
 * Removes the sections under `prefix` whose topic has no chain, so that they would never expire. An attempt to repack
 * leaves such sections if it fails before its catalog is saved. This takes about one listing for each folder in `used`.
 *
 * The sections of a successor's attempt that is still under way look the same. But no writer repacks while the newest
 * catalog lists removals. So if that catalog is still the newest after a listing, the listing has none of those.
 */
async function removeStrays(
  bucket: Bucket,
  catalog: Catalog,
  prefix: string,
  used: ReadonlySet<string>,
  pause: () => Promise<void>,
): Promise<void> {
  for (let after: string | undefined; ;) {
    const { objects, next } = await bucket.list(prefix, { after });
    const strays = objects.filter(({ key }) => !used.has(folderOf(key)) && /\/\d+-\d+$/.test(key));
    if (strays.length > 0 && !(await catalog.isNewest(bucket))) return;
    for (const { key } of strays) {
      await pause();
      await bucket.delete(key);
    }
    const last = objects.at(-1)?.key;
    if (last === undefined || next === undefined) return;
    after = used.has(folderOf(last)) && last < folderOf(last) + LAST_NAME ? folderOf(last) + LAST_NAME : last;
  }
}
