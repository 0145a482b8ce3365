export {
  type BatchAck,
  decodeBatchAcks,
  decodeBits,
  encodeBatchAcks,
  encodeBits,
} from './batch-ack.ts';
export {
  addItem,
  messageOffsetsItem,
  offsetOrderCountItem,
  parseNumberInfo,
  queueOrderCountItem,
  startOffsetItem,
} from './offset-info.ts';
export {
  ACK_TAG,
  ACK_TIME_INTERVAL_MS,
  BATCH_ACK_TAG,
  CK_TAG,
  MAX_POP_MESSAGES,
  normalTopicOf,
  POP_ORDER_REVIVE_QUEUE,
  popQueueKey,
  popRetryTopic,
  popRetryTopics,
  realTopicOf,
  retryFlagOf,
  reviveTopic,
} from './pop-names.ts';
export {
  type AckMsg,
  ackUniqueId,
  type BatchAckMsg,
  batchAckUniqueId,
  ckUniqueId,
  decodeAckMsg,
  decodeBatchAckMsg,
  decodeCheckPoint,
  encodeAckMsg,
  encodeBatchAckMsg,
  encodeCheckPoint,
  mergeKey,
  offsetByIndex,
  type PopCheckPoint,
  rePutTimesOf,
  reviveTimeOf,
} from './pop-records.ts';
export { isOrderHandle, parseReceiptHandle, type ReceiptHandle, receiptHandleText } from './receipt-handle.ts';
