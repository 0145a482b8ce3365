// Handles LITE_SUBSCRIPTION_CTL (200071): a proxy reports which lite topics its clients subscribe to. It sends changes
// immediately, and the complete list from time to time. RocketMQ calls this LiteSubscriptionCtlProcessor.

import { lightQueueOf } from '../../../protocol/index.ts';
import { type JsonObject, type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { readInteger, readList, readObject, readText } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bodyObject, objects } from '../../state/client/request-bodies.ts';
import { liteTopicFault } from '../../state/topic/lite-names.ts';
import { bindTopicOf, isWildcardGroup } from './lite-metadata.ts';
import type { ClientGroup, OffsetOption } from './lite-subscriptions.ts';

type Context = Pick<BrokerContext, 'beginnings' | 'groups' | 'lite' | 'logger'>;

const OPTIONS: readonly OffsetOption['type'][] = ['POLICY', 'OFFSET', 'TAIL_N', 'TIMESTAMP'];
const ACTIONS = ['PARTIAL_ADD', 'PARTIAL_REMOVE', 'COMPLETE_ADD', 'COMPLETE_REMOVE'] as const;

/** One change that a client wants made to its subscriptions. RocketMQ calls this LiteSubscriptionDTO. */
interface Spec extends ClientGroup {
  readonly action: (typeof ACTIONS)[number] | undefined;
  readonly topic: string;
  readonly queues: ReadonlySet<string>;
  readonly from: OffsetOption | undefined;
}

export function registerLiteSubscriptionCtl(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.LITE_SUBSCRIPTION_CTL, (request) => handle(context, request));
}

function handle(context: Context, request: Request): void {
  if (request.bodyEnd === request.bodyStart) refuse(ResponseCode.ILLEGAL_OPERATION, 'Request body is null.');
  const specs = objects(bodyObject(request.bodyCopy()), 'subscriptionSet').map(readSpec);
  if (specs.length === 0) refuse(ResponseCode.ILLEGAL_OPERATION, 'LiteSubscriptionCtlRequestBody is empty.');
  const { sharding } = context.lite;
  const topics = [...new Set(specs.map(({ topic }) => topic))].filter((topic) => topic.trim() !== '');
  if (topics.every((topic) => sharding.isKnown(topic))) {
    follow(context, request, specs);
    return;
  }
  answerLater(request, async (responder) => {
    for (const topic of topics) await sharding.know(topic);
    follow(context, responder, specs);
  });
}

/**
 * Applies the requested changes of subscriptions in order. The first refused change ends the request; earlier ones stay
 * applied, as in RocketMQ.
 */
function follow(context: Context, responder: Responder, specs: readonly Spec[]): void {
  for (const spec of specs) {
    const { clientId, group, topic } = spec;
    if (clientId.trim() === '' || group.trim() === '' || topic.trim() === '') {
      context.logger.warn(
        `a lite subscription without client, group or topic is passed over: ${clientId} ${group} ${topic}`,
      );
      continue;
    }
    followOne(context, responder, spec);
  }
  responder.respond(ResponseCode.SUCCESS);
}

function followOne(
  { beginnings, groups, lite: { subscriptions } }: Context,
  { channel }: Responder,
  { action, clientId, group, topic, queues, from }: Spec,
): void {
  switch (action) {
    case 'PARTIAL_ADD':
    case 'COMPLETE_ADD': {
      const config = groups.find(group);
      if (config === undefined) illegal('Consumer group is not allowed to consume.');
      if (!config.consumeEnable) {
        illegal('Consumer group is not allowed to consume. (consumeEnable of the group is false)');
      }
      if (bindTopicOf(config) === topic) beginnings.noteLiteReading(group, topic);
      subscriptions.heardFrom(clientId, channel);
      const whole = action === 'COMPLETE_ADD';
      if (whole && isWildcardGroup(config)) {
        subscriptions.replace(clientId, group, topic, queues);
        return;
      }
      const quota = subscriptions.overQuota(clientId, group, topic, queues, whole);
      if (quota !== undefined) {
        if (whole) subscriptions.renew(clientId);
        const remark = `org.apache.rocketmq.broker.lite.LiteQuotaException: ${quota}`;
        refuse(ResponseCode.LITE_SUBSCRIPTION_QUOTA_EXCEEDED, remark);
      }
      if (isWildcardGroup(config)) illegal('subscribe lite operation is not supported for this group');
      if (whole) subscriptions.replace(clientId, group, topic, queues);
      else subscriptions.add(clientId, group, topic, queues, from);
      return;
    }
    case 'PARTIAL_REMOVE':
      subscriptions.remove(clientId, group, topic, queues);
      return;
    case 'COMPLETE_REMOVE':
      subscriptions.removeAll(clientId);
      return;
    default:
      // Unlike RocketMQ, which throws a NullPointerException here, we say what is wrong.
      refuse(ResponseCode.SYSTEM_ERROR, 'the lite subscription has no action that is known');
  }
}

function illegal(text: string): never {
  refuse(ResponseCode.ILLEGAL_OPERATION, `java.lang.IllegalStateException: ${text}`);
}

/**
 * Reads one change from the request. Leaves out lite topics whose name is impossible, since they can't have messages.
 */
function readSpec(json: JsonObject): Spec {
  const topic = readText(json, 'topic') ?? '';
  const lites = (readList(json, 'liteTopicSet') ?? []).map(String).filter((lite) => lite !== '');
  return {
    action: readName(json, 'action', ACTIONS),
    clientId: readText(json, 'clientId') ?? '',
    group: readText(json, 'group') ?? '',
    topic,
    queues: new Set(
      lites.filter((lite) => liteTopicFault(topic, lite) === undefined).map((lite) => lightQueueOf(topic, lite)),
    ),
    from: readOption(readObject(json, 'offsetOption')),
  };
}

function readOption(json: JsonObject | undefined): OffsetOption | undefined {
  if (json === undefined) return undefined;
  const type = readName(json, 'type', OPTIONS);
  return type === undefined ? undefined : { type, value: readInteger(json, 'value') ?? 0 };
}

/** Reads an enum value, given as a name or number. */
function readName<T extends string>(json: JsonObject, field: string, names: readonly T[]): T | undefined {
  const text = readText(json, field) ?? '';
  return /^\d$/.test(text) ? names[Number(text)] : names.find((name) => name === text);
}
