export { type ExpiryDependencies, expire, nextExpired, sweep } from './expiry.ts';
