// Builds a cancellation: the record that takes a waiting message out of its slot of the timer wheel.

import type { Clock } from '../../../common/index.ts';
import { PropertyName, type RecallHandle } from '../../../message/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import { toTimerTopic } from '../timer/timer-put.ts';

const RECALL_TAG = '_RECALL_TAG_';
const RECALL_BODY = Buffer.from('0');

/** Returns the cancellation, in the form in which RocketMQ stores it. */
export function cancellationOf(
  { clock }: { readonly clock: Clock },
  handle: RecallHandle,
  key: string,
  slotMs: number,
  producerGroup: string,
  bornHost: Uint8Array,
): InternalMessage {
  const now = clock.now();
  const properties = new Map([
    [PropertyName.TAGS, RECALL_TAG],
    [PropertyName.TIMER_DEL_UNIQKEY, key],
    [PropertyName.UNIQ_KEY, handle.messageId],
    [PropertyName.TIMER_DELIVER_MS, handle.timestamp],
    [PropertyName.BORN_TIMESTAMP, String(now)],
    [PropertyName.PGROUP, producerGroup],
  ] as Array<[string, string]>);
  const cancellation: InternalMessage = {
    topic: handle.topic,
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: now,
    bornHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: RECALL_BODY,
    properties,
    waitStoreMsgOK: true,
  };
  toTimerTopic(cancellation, slotMs);
  return cancellation;
}
