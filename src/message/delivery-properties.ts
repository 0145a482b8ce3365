import { PropertyName } from './property-names.ts';

/** These properties describe the earlier deliveries of a dead letter, so the copy that is sent again lacks them. */
export const DELIVERY_PROPERTIES: readonly string[] = [
  PropertyName.DELAY,
  PropertyName.REAL_TOPIC,
  PropertyName.REAL_QID,
  PropertyName.RECONSUME_TIME,
  PropertyName.LAST_ERROR,
  PropertyName.REAL_UNIQ_KEY,
  PropertyName.TIMER_ID,
  PropertyName.FAILED_POP,
  PropertyName.FIRST_QUEUE_ID,
  PropertyName.FIRST_STORED_MS,
  PropertyName.DEDUPLICATION_ID,
  PropertyName.MAX_RECONSUME_TIMES,
  PropertyName.TRAN_MSG,
  PropertyName.WAIT,
  PropertyName.CONSUME_START_TIME,
  PropertyName.MIN_OFFSET,
  PropertyName.MAX_OFFSET,
];
