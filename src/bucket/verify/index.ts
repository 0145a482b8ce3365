export { verifyBucket } from './verify.ts';
