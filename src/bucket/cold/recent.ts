// Tells a restore how much of the log it can leave in the bucket.

import type { Manifest } from '../format/index.ts';
import type { Bucket } from '../target/index.ts';
import { Catalog } from './catalog.ts';
import { forkIn } from './forks.ts';

export interface RecentPlan {
  /** A file of the log begins here. A broker reads everything before this offset from the bucket. */
  readonly from: number;
  /** The next offset of each queue at `from`. A restore needs it for queues that have no later message. */
  readonly queues: ReadonlyArray<{ readonly topic: string; readonly queueId: number; readonly end: number }>;
}

/**
 * Returns undefined if the cold tier has nothing yet, so that all must be fetched. @throws BucketError, BucketDamage
 */
export async function planRecent(bucket: Bucket, manifest?: Manifest): Promise<RecentPlan | undefined> {
  const catalog = await Catalog.load(bucket);
  if (catalog === undefined || catalog.log.to === catalog.log.from) return undefined;
  if (manifest !== undefined && (manifest.storeId !== catalog.storeId || forkIn(catalog, manifest) !== undefined))
    return undefined;
  return {
    from: catalog.log.to,
    queues: [...catalog.queues()].map(({ topic, queueId, end }) => ({ topic, queueId, end })),
  };
}
