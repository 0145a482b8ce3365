// Answers the requests with which an operator ends a subscription, or says how long a group's handlers may take.

import { countOf, durationText } from '../../../common/index.ts';
import { popRetryTopics } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { ALL_TOPICS } from './subscriptions.ts';

type Context = Pick<
  BrokerContext,
  'consumers' | 'groups' | 'claims' | 'offsets' | 'recordEvent' | 'store' | 'subscriptions'
>;

const MIN_HANDLER_MS = 60_000;
const MAX_HANDLER_MS = 7 * 86_400_000;

export function registerSubscriptionRequests(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GANTRY_UNSUBSCRIBE, (request) => unsubscribe(context, request));
  registry.register(RequestCode.GANTRY_SET_HANDLER_TIME, (request) => setHandlerTime(context, request));
}

function groupOf({ groups }: Context, { header }: Request): string {
  const group = header.required('group');
  if (!groups.has(group)) refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`);
  return group;
}

function unsubscribe(context: Context, request: Request): void {
  const { claims, consumers, offsets, recordEvent, store, subscriptions } = context;
  const topic = request.header.required('topic');
  const group = groupOf(context, request);
  if (consumers.subscription(group, topic) !== undefined) {
    refuse(ResponseCode.SYSTEM_ERROR, `a connected consumer of ${group} still subscribes to ${topic}`);
  }
  const mode = subscriptions.find(group, topic)?.mode;
  if (isRetryTopic(topic) || (mode === undefined && !offsets.find(group, topic)?.committed.size)) {
    return request.respond(ResponseCode.SUCCESS, null, { found: false });
  }
  let count = 0;
  for (const name of [topic, ...popRetryTopics(topic, group)]) {
    for (const queueId of store.queueIdsOf(name)) {
      const all = claims.on({ topic: name, queueId, from: 0, to: store.maxOffsetInQueue(name, queueId) });
      count += all.find((claim) => claim.kind === 'group' && claim.group === group)?.count ?? 0;
    }
  }
  claims.beforeLeaving(group, [topic]);
  subscriptions.change(group, topic, { mode: 'ended' });
  const text = `Group ${group} is unsubscribed from ${topic}, and leaves ${countOf(count, 'message')} unread.`;
  if (mode !== 'ended') recordEvent({ kind: 'change', text, topic, group, count, by: senderOf(request) });
  request.respond(ResponseCode.SUCCESS, null, { found: true, count });
}

/**
 * Sets how long a group's consumers may take to process one message. The value 0 removes the setting, so that the time
 * which the clients declare applies again.
 */
function setHandlerTime(context: Context, request: Request): void {
  const ms = request.header.long('handlerMs');
  const group = groupOf(context, request);
  if (ms !== 0 && (ms < MIN_HANDLER_MS || ms > MAX_HANDLER_MS)) {
    refuse(ResponseCode.INVALID_PARAMETER, 'the time of a handler must be 0, or between a minute and 7 days');
  }
  context.subscriptions.change(group, ALL_TOPICS, { handlerMs: ms || undefined });
  const text = `A handler of group ${group} may take ${ms === 0 ? 'as long as its client declares' : durationText(ms)}.`;
  context.recordEvent({ kind: 'change', text, group, by: senderOf(request) });
  request.respond(ResponseCode.SUCCESS);
}
