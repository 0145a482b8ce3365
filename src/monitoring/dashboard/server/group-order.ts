// Changes the order of a group: on one broker as a part (parts.ts), and on all masters for the API.

import { applyGroup, NO_ROUTES, orderOfGroup, planGroup, scopeOf } from '../../../client/index.ts';
import type { Saved } from '../api.ts';
import type { Call, SiteCall } from './call.ts';
import { logChange, ownRequests } from './changes.ts';
import { Refusal } from './input.ts';

/** `isChanged` is false if the broker lacks the group, and `wasSet` is true if the group had that order already. */
export async function setOrderPart(
  call: Call,
): Promise<{ isChanged: boolean; wasSet?: boolean; risks?: readonly string[] }> {
  const { context, input, user } = call;
  const group = input.required('group');
  const order = input.required('order');
  user.requireChange('Create', 'Group', group);
  if (order !== 'none' && order !== 'queue' && order !== 'key') {
    throw new Refusal(400, 'The order must be none, queue or key.');
  }
  if (!context.groups.has(group)) return { isChanged: false };
  const requests = ownRequests(call);
  const scope = scopeOf(requests, NO_ROUTES, { broker: context.brokerAddress });
  const { changes, risks } = await planGroup(scope, group, { order: order !== 'none' && order });
  if ((orderOfGroup(changes[0]!.before) || 'none') === order) return { isChanged: true, wasSet: true };
  await applyGroup(requests, changes[0]!);
  logChange(context.logger, user, `set the order of ${JSON.stringify(group)} to ${order}`);
  return { isChanged: true, risks };
}

export async function setOrder(call: SiteCall): Promise<Saved> {
  const { answers, missing } = await call.brokers.all(call, 'setOrder');
  const left = missing.map(({ broker, reason }) => `${broker} (${reason})`);
  if (left.length > 0) throw new Refusal(503, `The order is not changed on ${left.join(', ')}.`);
  if (!answers.some(({ value }) => value.isChanged)) throw new Refusal(404, 'There is no such group.');
  const isChanged = answers.some(({ value }) => value.isChanged && !value.wasSet);
  return { isChanged, risks: [...new Set(answers.flatMap(({ value }) => value.risks ?? []))] };
}
