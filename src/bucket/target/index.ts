export { AdaptedBucket } from './adapted-bucket.ts';
export {
  type Bucket,
  type BucketCounts,
  BucketError,
  type BucketFault,
  type ByteRange,
  exists,
  faultOf,
  folderOf,
  intercept,
  listAll,
  MAX_PAGE_OBJECTS,
  type ScanOptions,
  type TakeBytes,
} from './bucket.ts';
export { type BucketCheck, checkBucket } from './check-bucket.ts';
export { alignedBytes } from './direct-io.ts';
export { DirectoryBucket, directoryOfBucket, noBackupText } from './directory-bucket.ts';
export { openBucket } from './open-bucket.ts';
export { accessOf, type BucketAccess } from './s3-address.ts';
export { SecretsKey } from './secrets-key.ts';
