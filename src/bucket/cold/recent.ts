// Tells a restore how much of the log it can leave in the bucket.

import type { Manifest } from '../format/index.ts';
import type { Bucket } from '../target/index.ts';
import { Catalog } from './catalog.ts';
import { forkIn } from './forks.ts';

/**
 * Returns the start of the file below which a broker can read everything from the bucket, or 0 if all must be fetched.
 * @throws BucketError, BucketDamage
 */
export async function indexedEnd(bucket: Bucket, manifest: Manifest): Promise<number> {
  const catalog = await Catalog.load(bucket);
  if (catalog?.storeId !== manifest.storeId || forkIn(catalog, manifest) !== undefined) return 0;
  return catalog.log.to === catalog.log.from ? 0 : catalog.log.to;
}
