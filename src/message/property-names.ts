// The names of the properties that brokers and clients set. RocketMQ has them in MessageConst.

export const PropertyName = {
  KEYS: 'KEYS',
  TAGS: 'TAGS',
  WAIT: 'WAIT',
  DELAY: 'DELAY',
  RETRY_TOPIC: 'RETRY_TOPIC',
  ORIGIN_GROUP: 'ORIGIN_GROUP',
  REAL_TOPIC: 'REAL_TOPIC',
  REAL_QID: 'REAL_QID',
  TRAN_MSG: 'TRAN_MSG',
  PGROUP: 'PGROUP',
  TRANSACTION_ID: '__transactionId__',
  TRANSACTION_CHECK_TIMES: 'TRANSACTION_CHECK_TIMES',
  TRAN_PREPARED_QUEUE_OFFSET: 'TRAN_PREPARED_QUEUE_OFFSET',
  CHECK_IMMUNITY_TIME: 'CHECK_IMMUNITY_TIME_IN_SECONDS',
  MIN_OFFSET: 'MIN_OFFSET',
  MAX_OFFSET: 'MAX_OFFSET',
  ORIGIN_MESSAGE_ID: 'ORIGIN_MESSAGE_ID',
  RECONSUME_TIME: 'RECONSUME_TIME',
  MSG_REGION: 'MSG_REGION',
  TRACE_ON: 'TRACE_ON',
  UNIQ_KEY: 'UNIQ_KEY',
  MAX_RECONSUME_TIMES: 'MAX_RECONSUME_TIMES',
  CONSUME_START_TIME: 'CONSUME_START_TIME',
  INNER_NUM: 'INNER_NUM',
  INNER_BASE: 'INNER_BASE',
  CLUSTER: 'CLUSTER',
  MSG_TYPE: 'MSG_TYPE',
  CORRELATION_ID: 'CORRELATION_ID',
  REPLY_TO_CLIENT: 'REPLY_TO_CLIENT',
  TTL: 'TTL',
  PUSH_REPLY_TIME: 'PUSH_REPLY_TIME',
  ARRIVE_TIME: 'ARRIVE_TIME',
  POP_CK: 'POP_CK',
  SHARDING_KEY: '__SHARDINGKEY',
  LITE_TOPIC: '__LITE_TOPIC',
  PRIORITY: '_SYS_MSG_PRIORITY_',
  INNER_MULTI_DISPATCH: 'INNER_MULTI_DISPATCH',
  INNER_MULTI_QUEUE_OFFSET: 'INNER_MULTI_QUEUE_OFFSET',
  TIMER_DELAY_SEC: 'TIMER_DELAY_SEC',
  TIMER_DELAY_MS: 'TIMER_DELAY_MS',
  TIMER_DELIVER_MS: 'TIMER_DELIVER_MS',
  TIMER_DEL_UNIQKEY: 'TIMER_DEL_UNIQKEY',
  TIMER_OUT_MS: 'TIMER_OUT_MS',
  TIMER_ENQUEUE_MS: 'TIMER_ENQUEUE_MS',
  TIMER_DEQUEUE_MS: 'TIMER_DEQUEUE_MS',
  TRANS_OFFSET: 'TRANS_OFFSET',
  TIMER_ROLL_LABEL: 'TIMER_ROLL_LABEL',
  TIMER_ROLL_TIMES: 'TIMER_ROLL_TIMES',
  BORN_TIMESTAMP: 'BORN_TIMESTAMP',
  DLQ_ORIGIN_TOPIC: 'DLQ_ORIGIN_TOPIC',
  DLQ_ORIGIN_MESSAGE_ID: 'DLQ_ORIGIN_MESSAGE_ID',
  CRC32: '__CRC32#',
  /** Gantry's own: what the handler threw at the last delivery of a retry or dead letter. */
  LAST_ERROR: 'GANTRY_LAST_ERROR',
  /** Gantry's own: the message's id, while its retry waits in the timer under an id of its own. */
  REAL_UNIQ_KEY: 'GANTRY_REAL_UNIQ_KEY',
  /** Gantry's own: the id that a retry had in the timer. */
  TIMER_ID: 'GANTRY_TIMER_ID',
  /** Gantry's own: the pop whose failure has put a retry into the timer. */
  FAILED_POP: 'GANTRY_FAILED_POP',
  /** Gantry's own: the queue in which an ordered dead letter was, and to which a replay returns it. */
  FIRST_QUEUE_ID: 'GANTRY_FIRST_QUEUE_ID',
  /** Gantry's own: when the original of a copy was stored, if version 0.12.0 has made the copy to free an old file. */
  FIRST_STORED_MS: 'GANTRY_FIRST_STORED_MS',
  /** Gantry's own: a second send with this id is not stored while the broker remembers the first. */
  DEDUPLICATION_ID: 'GANTRY_DEDUPLICATION_ID',
  /** Gantry's own: where the atomic commit of a `Store` starts and ends in the log. */
  LIST: 'GANTRY_LIST',
} as const;

/** Users may not set these names, because brokers or clients set them themselves. */
export const RESERVED_PROPERTIES: ReadonlySet<string> = new Set(
  (
    'KEYS TAGS WAIT DELAY RETRY_TOPIC ORIGIN_GROUP REAL_TOPIC REAL_QID TRAN_MSG PGROUP MIN_OFFSET MAX_OFFSET BUYER_ID ' +
    'ORIGIN_MESSAGE_ID TRANSFER_FLAG CORRECTION_FLAG MQ2_FLAG RECONSUME_TIME MSG_REGION TRACE_ON UNIQ_KEY EXTEND_UNIQ_INFO ' +
    'MAX_RECONSUME_TIMES CONSUME_START_TIME POP_CK POP_CK_OFFSET 1ST_POP_TIME TRAN_PREPARED_QUEUE_OFFSET DUP_INFO INSTANCE_ID ' +
    'CORRELATION_ID REPLY_TO_CLIENT TTL ARRIVE_TIME PUSH_REPLY_TIME CLUSTER MSG_TYPE INNER_MULTI_QUEUE_OFFSET TIMER_DELAY_MS ' +
    'TIMER_DELAY_SEC TIMER_DELIVER_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_ROLL_TIMES TIMER_OUT_MS TIMER_DEL_UNIQKEY ' +
    'TIMER_DELAY_LEVEL __BORNHOST BORN_TIMESTAMP DLQ_ORIGIN_TOPIC DLQ_ORIGIN_MESSAGE_ID __CRC32# _SYS_MSG_PRIORITY_ __LITE_TOPIC'
  ).split(' '),
);

const SYSTEM_PROPERTIES: ReadonlySet<string> = new Set([...RESERVED_PROPERTIES, ...Object.values(PropertyName)]);

/** Such a property is not the application's own, so it is dropped when a received message is sent again. */
export function isSystemProperty(name: string): boolean {
  return SYSTEM_PROPERTIES.has(name);
}
