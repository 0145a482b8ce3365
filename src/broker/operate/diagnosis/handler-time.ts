// Says how long a handler may take before its group counts as stuck or behind.

import { normalTopicOf } from '../../../message/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { oldestHeld } from '../../consume/pending/queries.ts';
import { liteParts } from '../../state/topic/lite-names.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

type Context = Pick<BrokerContext, 'clock' | 'consumers' | 'pop' | 'subscriptions'>;

/** Every handler may take this long. */
export const MIN_HANDLER_MS = 60_000;

/** An operator's time comes first. Otherwise it is the invisible time that the consumers ask for. */
export function handlerMsOf(context: Context, { group, queueId, topic }: GroupQueue): number {
  const { clock, consumers, pop, subscriptions } = context;
  const fixedMs = subscriptions.find(group, ALL_TOPICS)?.handlerMs;
  if (fixedMs !== undefined) return fixedMs;
  const declaredMs = subscriptions.find(group, liteParts(topic)?.parent ?? normalTopicOf(topic, group))?.handlerMs ?? 0;
  // A simple consumer can ask for more time later. For a push consumer the proxy does that, even if the handler hangs.
  const isSimple = consumers.find(group)?.behaviour.consumeType === 'CONSUME_ACTIVELY';
  const inQueue = isSimple ? pop.pending.queries.of({ group, queueId, topic }) : undefined;
  const held = inQueue && oldestHeld(inQueue, clock.now());
  const extendedMs = held !== undefined && held.dueMs - held.popTime > MIN_HANDLER_MS ? held.dueMs - held.sinceMs : 0;
  return Math.max(MIN_HANDLER_MS, declaredMs, extendedMs);
}
