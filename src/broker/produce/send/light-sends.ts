// Handles sends to light queues and to lite topics. These are two features of RocketMQ with similar names:
// - A light queue (LMQ, `%LMQ%name`) is an additional queue that lists a message. The producer names it in the property
//   INNER_MULTI_DISPATCH.
// - A lite topic is a small topic below a parent topic. Its messages are listed in one light queue,
//   `%LMQ%$parent$lite`.
//
// A send is refused if its message would not be listed. Unlike Gantry, RocketMQ stores it and reports success, and the
// consumer waits for ever.

import { holdsAnyName } from '../../../io/index.ts';
import { PropertyBytes, type PropertyTable } from '../../../message/index.ts';
import { isLightQueue, lightQueueOf } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { mayNameLightQueues } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { liteTopicFault } from '../../state/topic/lite-names.ts';
import type { Refusal } from './send-outcome.ts';

type Context = Pick<BrokerContext, 'config' | 'store'>;

const { LITE_TOPIC, INNER_MULTI_DISPATCH: QUEUE_NAMES } = PropertyBytes;

/** Returns why a message would not be listed in the light queues or lite topic that it names, or undefined. */
export function lightRefusal({ config, store }: Context, topic: string, table: PropertyTable): Refusal | undefined {
  const isLite = table.find(LITE_TOPIC) >= 0;
  if (!isLite && table.find(QUEUE_NAMES) < 0) return undefined;
  const { enableLmq, enableMultiDispatch } = store.config;
  const checksNames = !holdsAnyName(store.names.rules);
  if (!isLite && enableLmq && enableMultiDispatch && !checksNames) return undefined;
  const lite = table.get(LITE_TOPIC) ?? '';
  const names = table.get(QUEUE_NAMES) ?? '';
  if (lite === '' && !names.split(',').some(isLightQueue)) return undefined;
  // A retried message still has these properties, but goes only to its group.
  if (!mayNameLightQueues(topic)) return undefined;
  if (!enableLmq || !enableMultiDispatch) {
    const what = lite === '' ? `the light queues ${names}` : `the lite topic ${lite}`;
    const remark =
      `the broker[${config.brokerIP1}] does not deliver messages to ${what}: ` +
      `enableLmq is ${enableLmq} and enableMultiDispatch is ${enableMultiDispatch}, both must be true`;
    return { code: ResponseCode.NO_PERMISSION, remark };
  }
  let fault = lite === '' ? undefined : liteTopicFault(topic, lite);
  if (checksNames) fault ??= store.names.lightFault(lite === '' ? names.split(',') : [lightQueueOf(topic, lite)]);
  return fault === undefined ? undefined : { code: ResponseCode.MESSAGE_ILLEGAL, remark: fault };
}

/** Adds the light queue of a message's lite topic, if it has one. */
export function nameLightQueue(table: PropertyTable, topic: string): void {
  const lite = table.get(LITE_TOPIC);
  if (lite !== undefined) table.put(QUEUE_NAMES, Buffer.from(lightQueueOf(topic, lite)));
}
