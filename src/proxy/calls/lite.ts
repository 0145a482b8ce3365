// Serves SyncLiteSubscription, which sets the lite topics that a client subscribes to. RocketMQ calls this
// LiteSubscriptionService.

import { type JsonObject, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { readable } from '../brokers/queue-choice.ts';
import type { ClientSession } from '../clients/client-session.ts';
import { liteQuotaOf } from '../clients/client-settings.ts';
import { checkLiteTopic, groupName, topicName } from '../messages/names.ts';
import { Code } from '../protocol/codes.ts';
import { expectSuccess, OK, ProxyError } from '../protocol/proxy-error.ts';
import type { OffsetOption, StatusResponse, SyncLiteSubscriptionRequest } from '../protocol/types.ts';
import { checkBoundTopic } from './clients.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';
import { topicOf } from './routes.ts';

const TIMEOUT_MS = 2_000;
const ACTIONS = ['PARTIAL_ADD', 'PARTIAL_REMOVE', 'COMPLETE_ADD', 'COMPLETE_REMOVE'] as const;
const PARTIAL_ADD = 0;
const OFFSET_TYPES = { policy: 'POLICY', offset: 'OFFSET', tailN: 'TAIL_N', timestamp: 'TIMESTAMP' } as const;
/** As in RocketMQ, clients may exceed their quota by this much, since they add before they remove. */
const QUOTA_BUFFER = 300;

export async function syncLiteSubscription(
  deps: ProxyDependencies,
  { session }: Caller,
  request: SyncLiteSubscriptionRequest,
): Promise<StatusResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const action = ACTIONS[request.action];
  if (action === undefined) throw new ProxyError(Code.BAD_REQUEST, `unknown LiteSubscriptionAction: ${request.action}`);
  const lites = [...new Set(request.liteTopicSet)];
  if (request.action === PARTIAL_ADD) for (const lite of lites) checkLiteTopic(lite, deps.config.maxLiteTopicSize);
  const info = await deps.brokers.group(group);
  if (info === undefined) throw new ProxyError(Code.ILLEGAL_CONSUMER_GROUP, `group not found: ${group}`);
  checkBoundTopic(group, info.attributes.get('lite.bind.topic') ?? '', topic);
  const quota = liteQuotaOf(info);
  if (lites.length > quota + QUOTA_BUFFER) {
    throw new ProxyError(Code.LITE_SUBSCRIPTION_QUOTA_EXCEEDED, `lite subscription quota exceeded: ${quota}`);
  }
  if (request.action === PARTIAL_ADD && !deps.liteAdds.allows()) {
    const who = `topic=${topic}, group=${group}, clientId=${session.clientId}`;
    throw new ProxyError(Code.TOO_MANY_REQUESTS, `Too many syncLiteSubscription requests, ${who}`);
  }
  const change = {
    action,
    clientId: session.clientId,
    group,
    topic,
    liteTopicSet: lites,
    version: request.version ?? 0,
    ...(request.action === PARTIAL_ADD && request.offsetOption ? { offsetOption: optionOf(request.offsetOption) } : {}),
  };
  session.lite = { group, topic };
  await tellBrokers(deps, session, topic, change);
  return { status: OK };
}

/**
 * Removes the subscriptions of a client that has gone. Otherwise brokers would keep messages of shared lite topics for
 * it.
 */
export async function dropLiteSubscriptions(deps: ProxyDependencies, session: ClientSession): Promise<void> {
  const { clientId, lite } = session;
  if (lite === undefined) return;
  await tellBrokers(deps, session, lite.topic, { action: 'COMPLETE_REMOVE', clientId, ...lite, liteTopicSet: [] });
}

async function tellBrokers(
  deps: ProxyDependencies,
  session: ClientSession,
  topic: string,
  change: JsonObject,
): Promise<void> {
  const body = toJsonBytes({ subscriptionSet: [change] });
  const { queues } = await topicOf(deps, topic);
  // A lite topic may be stored on any broker.
  await Promise.all(
    queues.filter(readable).map(async ({ brokerName }) => {
      const code = RequestCode.LITE_SUBSCRIPTION_CTL;
      expectSuccess(await session.link.ask({ brokerName, code, ext: {}, body, timeoutMs: TIMEOUT_MS }));
    }),
  );
}

/** Converts an option to RocketMQ's OffsetOption. For a policy, the value is the policy's number. */
function optionOf(option: OffsetOption): { type: string; value: number } {
  const field = option.offsetType;
  if (field !== undefined) return { type: OFFSET_TYPES[field], value: option[field] };
  throw new ProxyError(Code.INTERNAL_SERVER_ERROR, 'Unknown OffsetOption type: OFFSETTYPE_NOT_SET');
}
