// Turns the address of a bucket into a target.

import { fileURLToPath } from 'node:url';
import { GantryError } from '../../common/index.ts';
import type { Bucket } from './bucket.ts';
import { DirectoryBucket, type DirectoryBucketDependencies } from './directory-bucket.ts';

/** Says how an S3 bucket is reached. What is empty or absent comes from AWS's environment variables. */
export interface BucketAccess {
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** It is `path`, `host` or `auto`. */
  readonly addressing?: string | undefined;
  readonly credentialsFile?: string | undefined;
}

export interface BucketDependencies extends DirectoryBucketDependencies {
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** Makes no request. An address that can't be used is refused with CONFIG_VALUE. */
export function openBucket(url: string, _access: BucketAccess, deps: BucketDependencies): Bucket {
  if (url.startsWith('file:///')) return new DirectoryBucket(fileURLToPath(url).replaceAll('\\', '/'), deps);
  throw new GantryError('CONFIG_VALUE', 'the address of a bucket is file:///DIRECTORY');
}
