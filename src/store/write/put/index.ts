// Turns a message into bytes of the log.

export { BatchEncoder } from './batch-encoder.ts';
export { LongBatch } from './long-batch.ts';
export { MessageAppender } from './message-appender.ts';
export { isInForce, isLost, isStored, PutMessageStatus, PutRequest, PutResult, putStatusName } from './put.ts';
export { RawAppender } from './raw-appender.ts';
export { StageTimes } from './stage-times.ts';
