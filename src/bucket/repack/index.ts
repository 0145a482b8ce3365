export { type ExpiryDependencies, expire, nextExpired } from './expiry.ts';
export { sweep } from './sweep.ts';
