export {
  type Bucket,
  type BucketCounts,
  BucketError,
  type BucketFault,
  type ByteRange,
  faultOf,
  type ListedObject,
  listAll,
  MAX_PAGE_OBJECTS,
  type ScanOptions,
  type TakeBytes,
} from './bucket.ts';
export { alignedBytes } from './direct-io.ts';
export { DirectoryBucket, directoryOfBucket, noBackupText } from './directory-bucket.ts';
export { type BucketOperation, MemoryBucket, type SeededFaults } from './memory-bucket.ts';
export { type BucketDependencies, openBucket } from './open-bucket.ts';
export type { BucketAccess } from './s3-address.ts';
