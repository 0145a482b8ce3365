export { type ExpiredLog, type ExpiryDependencies, expire, expiredLog, nextExpired } from './expiry.ts';
export { keptMs, nextKept, reportShortened } from './grace.ts';
export { Repacker } from './repacker.ts';
export { sweep } from './sweep.ts';
