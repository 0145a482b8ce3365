// Turns the address of a bucket into a target.

import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { attempt, GantryError, type Logger } from '../../common/index.ts';
import { AdaptedBucket } from './adapted-bucket.ts';
import type { Bucket } from './bucket.ts';
import { DirectoryBucket, type DirectoryBucketDependencies } from './directory-bucket.ts';
import { type BucketAccess, type Environment, endpointOf, s3AddressOf } from './s3-address.ts';
import { S3Bucket } from './s3-bucket.ts';

export interface BucketDependencies extends DirectoryBucketDependencies {
  readonly env: Environment;
  /** Is told what the server lacks. */
  readonly logger?: Logger | undefined;
}

/**
 * Returns the bucket at an address, without making any request. @throws GantryError CONFIG_VALUE for an address that
 * can't be used.
 */
export function openBucket(url: string, access: BucketAccess, deps: BucketDependencies): Bucket {
  if (url.startsWith('s3://')) {
    const address = s3AddressOf(url, access, deps.env);
    if (access.credentialsEndpoint) endpointOf(access.credentialsEndpoint, 'gantryBucketCredentialsEndpoint');
    return new AdaptedBucket(new S3Bucket(address, access, deps), deps, address.listsLate);
  }
  if (access.encryption) deps.logger?.warn('gantryBucketEncryption has no effect on a directory: encrypt its disk');
  const directory = directoryOf(url);
  if (directory !== undefined) return new DirectoryBucket(directory, deps);
  const forms = 's3://NAME/PREFIX, or file:///DIRECTORY with three slashes and a whole path';
  throw new GantryError(
    'CONFIG_VALUE',
    `the address of a bucket (gantryBucket, --from) is ${forms}, without quotes, # or ?`,
  );
}

function directoryOf(url: string): string | undefined {
  // A URL's path would end at `?` or `#`, and the wrong directory would silently be used.
  if (!/^file:\/\/\/[^?#\0]+$/.test(url)) return undefined;
  // On Windows, a path without a drive letter lies on the current drive, as it does in storePathRootDir.
  const path = attempt(() => fileURLToPath(url)) ?? attempt(() => fileURLToPath(url, { windows: false }));
  return path?.replaceAll(sep, '/');
}
