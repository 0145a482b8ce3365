// Asks a broker whether it accepts an SQL92 expression, so that a wrong one fails in `start` and not later in a pull.
// RocketMQ calls this MQClientInstance#checkClientInBroker.

import { RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { SubscriptionData } from '../message/subscription.ts';

/**
 * Does nothing for a topic without a route.
 * @throws BrokerError if the broker refuses the expression, GantryError REMOTING_...
 */
export async function checkSubscription(
  client: ClientInstance,
  group: string,
  subscriptionData: SubscriptionData,
): Promise<void> {
  if (subscriptionData.expressionType === 'TAG') return;
  await client.routes.refresh(subscriptionData.topic);
  const queue = client.routes.subscribeQueues(subscriptionData.topic)[0];
  if (queue === undefined) return;
  const address = await client.readAddress(queue);
  const body = toJsonBytes({ clientId: client.clientId, group, subscriptionData });
  const response = await client.invokeBroker(address, RequestCode.CHECK_CLIENT_CONFIG, null, body);
  expectSuccess(`the subscription of ${group} to ${subscriptionData.topic}`, address, response);
}
