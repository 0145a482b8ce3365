// Distinguishes two kinds of failure: a damaged or missing object, and a bucket that fails to answer.

import { GantryError } from '../../common/index.ts';
import { type Bucket, type ByteRange, faultOf } from '../target/index.ts';

/**
 * The bucket answers, but an object is missing, truncated or altered. Unlike with a `BucketError`, a retry won't help.
 */
export class BucketDamage extends GantryError {
  readonly key: string;
  readonly isMissing: boolean;

  constructor(url: string, key: string, reason: string, isMissing = false) {
    super('BUCKET', `${key} in ${url} ${reason}`);
    this.key = key;
    this.isMissing = isMissing;
  }
}

/** Fetches an object that must be there. @throws BucketDamage if it is not, and BucketError. */
export function getNeeded(bucket: Bucket, key: string, range?: ByteRange): Promise<Uint8Array> {
  return needed(bucket, key, bucket.get(key, range));
}

/** Waits for a request for an object that must be there. */
export async function needed<T>(bucket: Bucket, key: string, request: Promise<T>): Promise<T> {
  try {
    return await request;
  } catch (error) {
    throw faultOf(error) === 'missing' ? new BucketDamage(bucket.url, key, 'is missing', true) : error;
  }
}

/** Returns undefined if `read` meets damage, and tells `onDamage` of it. Any other failure is thrown on. */
export function unlessDamaged<T>(read: Promise<T>, onDamage?: (damage: BucketDamage) => void): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (!(error instanceof BucketDamage)) throw error;
    onDamage?.(error);
    return undefined;
  });
}
