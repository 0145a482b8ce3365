// Does what `gantry dead-letters move` and `gantry cancel` do, with the same requests, to the message at a place.

import { cancelMessage, moveToDeadLetters } from '../../../client/index.ts';
import { PropertyName } from '../../../message/index.ts';
import type { CancelledMessage, MovedMessage } from '../../../protocol/index.ts';
import type { Call } from './call.ts';
import { logChange, ownRequests } from './changes.ts';
import { requested } from './records.ts';

export async function move(call: Call): Promise<MovedMessage> {
  const { context, input, user } = call;
  const group = input.required('group');
  user.requireChange('Update', 'Group', group);
  const { message } = await requested(call);
  const fields = { group, msgId: message.offsetMessageId, apply: true };
  const moved = await moveToDeadLetters(ownRequests(call), context.brokerAddress, fields);
  logChange(context.logger, user, `moved message ${message.messageId} to the dead letters of ${group}`);
  return moved!;
}

export async function cancel(call: Call): Promise<CancelledMessage> {
  const { context, user } = call;
  const { message } = await requested(call);
  const topic = message.properties.get(PropertyName.REAL_TOPIC) ?? message.topic;
  user.requireChange('Update', 'Topic', topic);
  const fields = { topic, msgId: message.offsetMessageId, apply: true };
  const cancelled = await cancelMessage(ownRequests(call), context.brokerAddress, fields);
  logChange(context.logger, user, `cancelled message ${message.messageId} of ${topic}`);
  return cancelled!;
}
