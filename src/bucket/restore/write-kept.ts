// Restores the kept files, which hold the waiting messages that are older than the restored log. The store builds
// their indexes when it is opened.

import { countOf, nextTurn } from '../../common/index.ts';
import { type DiskDependencies, syncFile, syncFolder, withFileAsync, writeAt } from '../../io/index.ts';
import { keptBytesAt, keptFolderOf, markKeptFormat } from '../../store/index.ts';
import { type BucketDamage, isIntactKeptFile, salvageKept } from '../format/index.ts';
import { lackOfKept, type RestorePlan } from './plan.ts';

/** Each file is durable on return. Those of an earlier attempt stay. @throws GantryError BUCKET, IO, DISK_FULL */
export async function writeKept(
  { clock, fs, logger }: DiskDependencies,
  root: string,
  plan: RestorePlan,
): Promise<void> {
  if (plan.kept.length === 0) return;
  markKeptFormat(fs, root);
  const folder = keptFolderOf(root);
  const damaged = new Set<string>();
  const onDamage = ({ key, message }: BucketDamage): void => {
    if (!damaged.has(key)) logger.error(message);
    damaged.add(key);
  };
  for (const copy of plan.kept) {
    const path = `${folder}/${copy.name}`;
    const isThere = fs.stat(path) !== undefined;
    if (isThere && (await isIntactKeptFile(keptBytesAt(fs, path, copy), () => nextTurn(clock)))) {
      await withFileAsync(fs, path, 'write', syncFile);
      continue;
    }
    await withFileAsync(fs, path, 'create', async (file) => {
      for (let at = 0; at < copy.size;) {
        const bytes = await salvageKept(plan.log.bucket, copy, at, copy.partBytes, onDamage);
        await writeAt(file, bytes, at);
        at += bytes.length;
      }
      await syncFile(file);
    });
  }
  await syncFolder(fs, folder);
  if (damaged.size === 0 || plan.takesLosses) return;
  const text = `${plan.log.bucket.url} lacks an intact copy of ${countOf(damaged.size, 'part')} of its kept files`;
  throw lackOfKept(plan, text, 'put the objects back and run this again');
}
