// Takes a delayed retry out of the timer, for an operator or for the consumer that has acknowledged its job. The record
// that does so is RocketMQ's own cancellation (TIMER_DEL_UNIQKEY), so a Java broker honours it too.

import type { Clock } from '../../../common/index.ts';
import { normalTopicOf, PropertyName } from '../../../message/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import { cancellationOf } from '../../produce/send/cancellation.ts';
import { deleteKey } from '../../produce/timer/timer-put.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { DelayedRetry } from './job.ts';

export interface RecallDependencies {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly storeHost: Uint8Array;
}

/** A retry in the timer. `queue` names the retry topic in which it would arrive. */
export interface WaitingRetry {
  readonly queue: Omit<GroupQueue, 'queueId'>;
  readonly retry: Pick<DelayedRetry, 'hasTimerId' | 'recordId' | 'slotMs'>;
}

/** The target of a cancellation: a slot of the timer wheel, and the key of the records to delete in that slot. */
export interface Recall {
  readonly slotMs: number;
  readonly key: string;
}

export function recallOf({ config }: RecallDependencies, { retry, queue }: WaitingRetry): Recall {
  return { slotMs: retry.slotMs, key: deleteKey(config, queue.topic, retry.recordId!) };
}

/** `msgId` is the id of the retry's message, if the caller has read it. */
export function cancellationOfRetry(deps: RecallDependencies, waiting: WaitingRetry, msgId?: string): InternalMessage {
  const { config, storeHost } = deps;
  const { key, slotMs } = recallOf(deps, waiting);
  const { retry, queue } = waiting;
  const handle = {
    topic: queue.topic,
    brokerName: config.brokerName,
    timestamp: `${slotMs + 1}`,
    messageId: retry.recordId!,
  };
  const cancellation = cancellationOf(deps, handle, key, slotMs, '', storeHost);
  // These properties let `gantry trace` find the cancellation by the message's id, and tell the trace to which topic
  // the message was sent.
  cancellation.properties.set(PropertyName.RETRY_TOPIC, normalTopicOf(queue.topic, queue.group));
  if (msgId !== undefined && retry.hasTimerId) {
    cancellation.properties.set(PropertyName.KEYS, msgId).set(PropertyName.REAL_UNIQ_KEY, msgId);
  }
  return cancellation;
}
