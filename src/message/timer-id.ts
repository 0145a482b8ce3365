// The retry of a popped message waits in the timer under an id of its own, the timer id. RocketMQ's cancellation takes
// every record with a given UNIQ_KEY out of one slot. With the message's id there, the cancellation would also take the
// retries of other groups, a later retry that is due in the same second, and any timed message with the same id.
//
//                    UNIQ_KEY          GANTRY_REAL_UNIQ_KEY    GANTRY_TIMER_ID
//   in the timer     the timer id      the message's id
//   delivered        the message's id                          the timer id
//
// timer-delivery.ts restores the message's id in the bytes of a record. RocketMQ and Gantry up to 0.9.0 don't, so they
// deliver such a retry under its timer id.

import type { StoredMessage } from './message.ts';
import { PropertyName } from './property-names.ts';

const { REAL_UNIQ_KEY, TIMER_ID, UNIQ_KEY } = PropertyName;

/** A message without an id keeps the timer id afterwards. */
export function setTimerId(properties: Map<string, string>, timerId: string): void {
  const msgId = properties.get(UNIQ_KEY);
  if (msgId !== undefined) properties.set(REAL_UNIQ_KEY, msgId);
  properties.set(UNIQ_KEY, timerId);
}

/** Returns a record of the timer with the ids that it will have after its delivery. */
export function withRealId(record: StoredMessage): StoredMessage {
  const messageId = record.properties.get(REAL_UNIQ_KEY);
  if (messageId === undefined) return record;
  const properties = new Map(record.properties).set(UNIQ_KEY, messageId).set(TIMER_ID, record.messageId);
  properties.delete(REAL_UNIQ_KEY);
  return { ...record, properties, messageId };
}
