// Asks a broker which queues a member has, and whether to pull or to pop (QUERY_ASSIGNMENT). The mode is set with
// mqadmin setConsumeMode. RocketMQ calls this MQClientInstance#queryAssignment.

import { type JsonValue, parseJson, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { MessageModel } from '../connection/heartbeat.ts';
import { jsonField, queueIn } from '../message/queue-json.ts';
import type { MessageQueue } from '../message/queues.ts';

/** With the mode POP the queue id may be -1: any queue of the broker. */
export interface QueueAssignment {
  queue: MessageQueue;
  mode: 'PULL' | 'POP';
}

/**
 * Returns the queues of this member, or undefined if the broker does not know them yet.
 * @throws BrokerError, GantryError REMOTING_...
 */
export async function queryAssignment(
  client: ClientInstance,
  topic: string,
  group: string,
  messageModel: MessageModel,
): Promise<QueueAssignment[] | undefined> {
  const address = client.routes.someBroker(topic, client.random);
  if (address === undefined) return undefined;
  const body = { clientId: client.clientId, consumerGroup: group, messageModel, strategyName: 'AVG', topic };
  const response = await client.invokeBroker(address, RequestCode.QUERY_ASSIGNMENT, null, toJsonBytes(body));
  expectSuccess(`the assignment of ${topic} to ${group}`, address, response);
  if (response.body.length === 0) return undefined;
  const list = jsonField(parseJson(response.body), 'messageQueueAssignments');
  return Array.isArray(list) ? list.flatMap(assignmentOf) : undefined;
}

function assignmentOf(value: JsonValue): QueueAssignment[] {
  const queue = jsonField(value, 'messageQueue');
  if (queue === undefined || queue === null) return [];
  return [{ queue: queueIn(queue, 0), mode: jsonField(value, 'mode') === 'POP' ? 'POP' : 'PULL' }];
}
