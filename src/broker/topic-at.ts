import { PropertyName } from '../message/index.ts';
import type { MessageStore } from '../store/index.ts';
import { messageAt } from './store-reads.ts';

/** Where messages wait. Only there is REAL_TOPIC set by the broker, and not by a producer. */
const WAITING = /^(SCHEDULE_TOPIC_XXXX|rmq_sys_wheel_timer|RMQ_SYS_TRANS_HALF_TOPIC|TRANS_CHECK_MAX_TIME_TOPIC)$/;

/** The topic whose permissions protect the message at a physical offset. */
export async function topicAt(store: MessageStore, offset: number): Promise<string | undefined> {
  const message = Number.isSafeInteger(offset) ? await messageAt(store, offset) : undefined;
  if (message === undefined || !WAITING.test(message.topic)) return message?.topic;
  return message.properties.get(PropertyName.REAL_TOPIC) ?? message.topic;
}
