export { mergeQuotas } from './merge.ts';
export { changedQuota, DEFAULT_BURST_MS, isBurst, isLimit, quotaResource, ratesText } from './rules.ts';
