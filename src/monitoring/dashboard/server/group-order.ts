// Changes the order of a group: on one broker as a part (parts.ts), and on all masters for the API.

import { ORDER_ATTRIBUTE } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { Call, SiteCall } from './call.ts';
import { ask, logChange } from './changes.ts';
import { Refusal } from './input.ts';

export async function setOrderPart(call: Call): Promise<{ isChanged: boolean }> {
  const { context, input, visitor } = call;
  const [group, order] = [input.required('group'), input.required('order')];
  visitor.requireChange('Create', 'Group', group);
  if (!['none', 'queue', 'key'].includes(order)) throw new Refusal(400, 'The order must be none, queue or key.');
  const present = context.groups.find(group);
  if (present === undefined) return { isChanged: false };
  const { body } = await ask(call, RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { group });
  const attributes: Record<string, string> = {};
  if (order === 'key') attributes[`+${ORDER_ATTRIBUTE}`] = order;
  else if (present.attributes.has(ORDER_ATTRIBUTE)) attributes[`-${ORDER_ATTRIBUTE}`] = '';
  const settings = { ...JSON.parse(Buffer.from(body).toString()), attributes, consumeMessageOrderly: order !== 'none' };
  await ask(call, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, Buffer.from(JSON.stringify(settings)));
  logChange(context.logger, visitor, `set the order of ${JSON.stringify(group)} to ${order}`);
  return { isChanged: true };
}

export async function setOrder(call: SiteCall): Promise<object> {
  const { answers, missing } = await call.brokers.all(call, 'setOrder');
  const left = missing.map(({ broker, reason }) => `${broker} (${reason})`);
  if (left.length > 0) throw new Refusal(503, `The order is not changed on ${left.join(', ')}.`);
  if (!answers.some(({ value }) => value.isChanged)) throw new Refusal(404, 'There is no such group.');
  return {};
}
