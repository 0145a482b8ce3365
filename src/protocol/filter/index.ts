// SQL92 filters run on the bytes of the record, before the body is read. Results and error texts are those of
// RocketMQ's own classes, compared for 273 expressions.

export { BloomFilter, type BloomFilterData, hasBits, setBits } from './bloom-filter.ts';
export { Sql92Filter } from './sql92-filter.ts';
export { buildSubscription, isTagType, type SubscriptionData } from './subscription-data.ts';
export { MATCH_ALL, type RecordFilter, type TagFilter, tagFilterOf } from './tag-filter.ts';
