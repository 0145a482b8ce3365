// Lists the properties that the system sets, but that are not among RESERVED_PROPERTIES. A producer may set them like
// any user property. A gRPC consumer does not get them as user properties.

export const HIDDEN_PROPERTIES: ReadonlySet<string> = new Set([
  '__SHARDINGKEY',
  'TRACE_CONTEXT',
  'CHECK_IMMUNITY_TIME_IN_SECONDS',
  '__transactionId__',
  'TRANSACTION_CHECK_TIMES',
  'INNER_MULTI_DISPATCH',
  'INNER_NUM',
  'INNER_BASE',
  'GANTRY_LIST',
  'GANTRY_DEDUPLICATION_ID',
]);
