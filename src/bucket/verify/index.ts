export { type BucketReport, type VerifyOptions, verifyBucket } from './verify.ts';
