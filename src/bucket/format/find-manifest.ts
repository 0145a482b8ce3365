// Finds the newest manifest, or the one that was valid at some time.

import { type Bucket, listAll } from '../target/index.ts';
import { BucketDamage, unlessDamaged } from './damage.ts';
import { type Manifest, readManifest } from './manifest.ts';
import { MANIFESTS, type ManifestName, manifestKey, parseManifestKey } from './names.ts';

/** Yields the names of the manifests, the newest first. */
export async function* manifestNames(bucket: Bucket, after?: string): AsyncGenerator<ManifestName & { key: string }> {
  for await (const { key } of listAll(bucket, MANIFESTS, after)) {
    const name = parseManifestKey(key);
    if (name !== undefined) yield { ...name, key };
  }
}

/**
 * Returns the newest manifest, or undefined if the bucket has none. With `onDamage`, damaged manifests are reported to
 * that callback and skipped, unless all are damaged.
 * @throws BucketDamage, BucketError, GantryError CONFIG_UNSUPPORTED
 */
export async function newestManifest(
  bucket: Bucket,
  onDamage?: (damage: BucketDamage) => void,
): Promise<Manifest | undefined> {
  let first: BucketDamage | undefined;
  for await (const { key } of manifestNames(bucket)) {
    try {
      return await readManifest(bucket, key);
    } catch (error) {
      if (!(error instanceof BucketDamage) || onDamage === undefined) throw error;
      first ??= error;
      onDamage(error);
    }
  }
  if (first !== undefined) throw first;
  return undefined;
}

/**
 * Yields `newest` and its ancestors, newest first, but only those that were written by `untilMs` and whose progress
 * lies within the log of `newest`. That leaves out the manifests that a master wrote after it was fenced, and those
 * whose progress belongs to a log that a fork has replaced. Damaged manifests are reported and skipped.
 */
export async function* earlierManifests(
  bucket: Bucket,
  newest: Manifest,
  untilMs: number,
  onDamage: (damage: BucketDamage) => void,
): AsyncGenerator<Manifest> {
  if (newest.timeMs <= untilMs) yield newest;
  /** The manifest that was read last. Its `parent` leads to the previous writer. */
  let current = newest;
  let sharedEnd = newest.end;
  for await (const name of manifestNames(bucket, manifestKey(newest))) {
    const isSameWriter = name.writer === current.writer;
    const { parent } = current;
    if (!isSameWriter && parent === undefined) return;
    if (isSameWriter ? name.timeMs > untilMs : name.key < parent!.key) continue;
    const manifest = await unlessDamaged(readManifest(bucket, name.key), onDamage);
    if (manifest === undefined) continue;
    if (!isSameWriter) sharedEnd = Math.min(sharedEnd, parent!.end);
    current = manifest;
    if (manifest.timeMs <= untilMs && manifest.progressAt <= sharedEnd) yield manifest;
  }
}
