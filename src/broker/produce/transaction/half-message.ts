// Converts between the forms of a transactional message: the half message, which waits invisibly in
// RMQ_SYS_TRANS_HALF_TOPIC until the producer commits; its copy after a check; the committed message; and the parked
// message, if the producer never answered. RocketMQ calls this TransactionalMessageBridge,
// EndTransactionProcessor#endMessageTransaction and DefaultTransactionalMessageCheckListener.

import { PropertyName, type StoredMessage, SysFlag } from '../../../message/index.ts';
import { isHalfTopic, TRANS_CHECK_MAX_TIME_TOPIC } from '../../../protocol/index.ts';
import { applyDelayLevel, copyOf, type InternalMessage } from '../../base/internal-put.ts';

/** The destination and the producer group of a half message. */
export interface HalfOrigin {
  readonly topic: string;
  readonly queueId: number;
  readonly group: string;
}

/** Returns undefined if properties are missing or invalid. Then nobody can end the transaction. */
export function originOf(message: StoredMessage): HalfOrigin | undefined {
  const topic = message.properties.get(PropertyName.REAL_TOPIC);
  const queueId = message.properties.get(PropertyName.REAL_QID) ?? '';
  const group = message.properties.get(PropertyName.PGROUP);
  if (topic === undefined || isHalfTopic(topic) || group === undefined || !/^\d{1,9}$/.test(queueId)) {
    return undefined;
  }
  return { topic, queueId: Number(queueId), group };
}

/** Returns the message that a commit stores. As in RocketMQ, it keeps TRAN_MSG, PGROUP and __transactionId__. */
export function committed(half: StoredMessage, origin: HalfOrigin, maxDelayLevel: number): InternalMessage {
  const message = copyOf(half);
  message.topic = origin.topic;
  message.queueId = origin.queueId;
  message.sysFlag = (message.sysFlag & ~SysFlag.TRANSACTION_MASK) | SysFlag.TRANSACTION_COMMIT;
  message.preparedTransactionOffset = half.physicalOffset;
  message.properties.delete(PropertyName.REAL_TOPIC);
  message.properties.delete(PropertyName.REAL_QID);
  message.waitStoreMsgOK = false;
  // This broker refuses delayed half messages, but a store from another broker may contain some.
  applyDelayLevel(message, maxDelayLevel);
  return message;
}

/**
 * Returns a copy of a half message, to be stored at the end of its queue. Unlike in RocketMQ's renewHalfMessageInner,
 * the flag is kept.
 */
export function renewed(half: StoredMessage, properties: Record<string, string>): InternalMessage {
  const message = copyOf(half);
  message.preparedTransactionOffset = 0;
  message.waitStoreMsgOK = false;
  for (const [name, value] of Object.entries(properties)) message.properties.set(name, value);
  return message;
}

/** Returns whether a half message has one of the properties that a check adds when it stores the message again. */
export function isCopy({ properties }: StoredMessage): boolean {
  return (
    properties.has(PropertyName.TRANSACTION_CHECK_TIMES) || properties.has(PropertyName.TRAN_PREPARED_QUEUE_OFFSET)
  );
}

/** Returns the form in which a half message is kept after the last check. */
export function parked(half: StoredMessage): InternalMessage {
  const message = renewed(half, {});
  message.topic = TRANS_CHECK_MAX_TIME_TOPIC;
  message.queueId = 0;
  return message;
}

/** Returns how often the producer was asked about a half message. */
export function checkTimesOf(half: StoredMessage): number {
  const text = half.properties.get(PropertyName.TRANSACTION_CHECK_TIMES) ?? '';
  return /^\d{1,9}$/.test(text) ? Number(text) : 0;
}

/**
 * A producer can give a half message an "immunity time", during which it must not be checked. Returns that time in ms,
 * or undefined if there is none. As in RocketMQ, an invalid number counts as `timeOutMs`.
 */
export function immunityOf(half: StoredMessage, timeOutMs: number): number | undefined {
  const text = half.properties.get(PropertyName.CHECK_IMMUNITY_TIME);
  if (text === undefined) return undefined;
  return /^\d{1,12}$/.test(text) ? Number(text) * 1000 : timeOutMs;
}

/** Describes a half message for a log line. */
export function nameOf(half: StoredMessage): string {
  const group = half.properties.get(PropertyName.PGROUP);
  const topic = half.properties.get(PropertyName.REAL_TOPIC);
  return `half message ${half.messageId} at ${half.queueOffset}, topic ${topic}, group ${group}`;
}
