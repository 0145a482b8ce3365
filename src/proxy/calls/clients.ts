// Serves Heartbeat, Telemetry and NotifyClientTermination, which track clients and carry control commands. RocketMQ
// calls this ClientActivity.

import { isTagType, type SubscriptionData } from '../../protocol/filter/index.ts';
import { isOrderedByKey } from '../../protocol/index.ts';
import type { ConsumerMembership, GroupInfo, MemberSubscription } from '../brokers/brokers.ts';
import { checkClientProperties } from '../clients/client-properties.ts';
import type { ClientSession } from '../clients/client-session.ts';
import { consumerSettings, producerSettings } from '../clients/client-settings.ts';
import { groupName, topicName } from '../messages/names.ts';
import { ClientType, Code, FilterType, LanguageOfAgent } from '../protocol/codes.ts';
import { OK, ProxyError, status } from '../protocol/proxy-error.ts';
import type { HeartbeatRequest, Settings, StatusResponse, Subscription, TelemetryCommand } from '../protocol/types.ts';
import { reportNamespace } from './findings.ts';
import { dropLiteSubscriptions } from './lite.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';

const CONSUMERS: ReadonlyMap<number, { isPush: boolean; isLite: boolean }> = new Map([
  [ClientType.PUSH_CONSUMER, { isPush: true, isLite: false }],
  [ClientType.SIMPLE_CONSUMER, { isPush: false, isLite: false }],
  [ClientType.LITE_PUSH_CONSUMER, { isPush: true, isLite: true }],
  [ClientType.LITE_SIMPLE_CONSUMER, { isPush: false, isLite: true }],
]);

/**
 * Unlike RocketMQ, we accept a client that has sent no settings, and use the heartbeat's own data. Go and Python
 * clients send no settings for minutes after a restart.
 */
export async function heartbeat(
  deps: ProxyDependencies,
  caller: Caller,
  request: HeartbeatRequest,
): Promise<StatusResponse> {
  const { session } = caller;
  const { settings } = session;
  checkNamespace(deps, caller, settings);
  if (settings?.publishing) {
    await session.register({ producers: settings.publishing.topics.map(({ name }) => name), consumer: undefined });
    return { status: OK };
  }
  const type = settings?.clientType ?? request.clientType;
  if (CONSUMERS.has(type)) {
    const group = groupName(request.group ?? settings?.subscription?.group);
    checkGroup(group, await deps.brokers.group(group), type, settings?.subscription);
    await session.register({ producers: [], consumer: membership(session, group, type, settings?.subscription) });
  } else if (type !== 0 && type !== ClientType.PRODUCER) {
    return { status: status(Code.UNRECOGNIZED_CLIENT_TYPE, typeName(type)) };
  }
  return { status: OK };
}

/**
 * Tells the brokers if a receive has another filter than they know of the client. They need each member's filter, so
 * that no member skips a message that another one wants. Clients change their subscriptions, and receive after a
 * restart of the proxy, minutes before they send their settings again.
 */
export function noteSubscription(
  session: ClientSession,
  group: string,
  data: SubscriptionData,
): Promise<void> | undefined {
  const { consumer, received } = session;
  if (consumer?.group !== group) return undefined;
  const { topic, subString: expression } = data;
  const isSql = !isTagType(data.expressionType);
  const known = received.get(topic) ?? consumer.subscriptions?.find((one) => one.topic === topic);
  if (known !== undefined && (known.expression || '*') === expression && known.isSql === isSql) return undefined;
  received.set(topic, { topic, expression, isSql });
  // Without settings, the next heartbeat brings all topics together, instead of one after the other.
  if (consumer.subscriptions === undefined) return undefined;
  const subscriptions = withReceived(session, consumer.subscriptions);
  return session.register({ producers: [], consumer: { ...consumer, subscriptions } });
}

export async function notifyClientTermination(deps: ProxyDependencies, { session }: Caller): Promise<StatusResponse> {
  // A failure is harmless: a broker that misses this request forgets the subscriptions later by itself.
  await dropLiteSubscriptions(deps, session).catch(() => {});
  deps.sessions.end(session);
  return { status: OK };
}

/** Handles one command from a client; `reply` sends to it. @throws ProxyError if the client is refused */
export async function telemetry(
  deps: ProxyDependencies,
  caller: Caller,
  command: TelemetryCommand,
  reply: (command: TelemetryCommand) => void,
): Promise<void> {
  const { session } = caller;
  if (!command.settings) {
    session.questions.answered(command);
    return;
  }
  const isFirst = session.command !== reply;
  checkClientProperties(command.settings);
  const settings = await accept(deps, session, command.settings);
  checkNamespace(deps, caller, command.settings);
  session.command = reply;
  reply({ status: OK, settings });
  if (isFirst && mayMissSettings(command.settings)) {
    const repeat = (): void => {
      if (session.command === reply) reply({ status: OK, settings });
    };
    for (const ms of REPEAT_SETTINGS_MS) deps.clock.after(ms, repeat);
  }
}

const REPEAT_SETTINGS_MS = [200, 1000, 4000, 15_000];

/**
 * The Node client sends its settings when it has the route of its first topic, but waits for our answer only when
 * it has all routes. If the answer comes in between, the client misses it, and its `startup()` never returns. So the
 * answer is repeated for such a client if it has several topics.
 */
function mayMissSettings({ publishing, subscription, userAgent }: Settings): boolean {
  const topics = publishing?.topics ?? subscription?.subscriptions ?? [];
  return topics.length > 1 && userAgent?.language === LanguageOfAgent.NODE_JS;
}

/** Clients name their namespace in a header, in their settings, or in both. */
function checkNamespace({ brokers }: ProxyDependencies, { call }: Caller, settings: Settings | undefined): void {
  const resource = settings?.subscription?.group ?? settings?.publishing?.topics[0];
  const namespace = call.headers['x-mq-namespace'] || resource?.resourceNamespace;
  if (namespace) reportNamespace(brokers, String(namespace));
}

/** Registers the client from its settings. Returns the settings that it must use. */
async function accept(deps: ProxyDependencies, session: ClientSession, settings: Settings): Promise<Settings> {
  const { publishing, subscription } = settings;
  if (publishing) {
    const producers = publishing.topics.map(topicName);
    if (producers.length > 0) await session.register({ producers, consumer: undefined }, settings);
    session.settings = settings;
    return producerSettings(deps.config, settings);
  }
  if (!subscription) {
    throw new ProxyError(Code.BAD_REQUEST, 'there is no publishing or subscription data in settings');
  }
  const type = settings.clientType ?? 0;
  if (!CONSUMERS.has(type)) {
    throw new ProxyError(Code.UNRECOGNIZED_CLIENT_TYPE, `Client type is not consumer, type: ${typeName(type)}`);
  }
  const group = groupName(subscription.group);
  // The client keeps the settings that it gets now. So the group is looked up afresh, in case it was just changed, or
  // deleted and made again.
  const info = checkGroup(group, await deps.brokers.group(group, true), type, subscription);
  session.received.clear();
  await session.register({ producers: [], consumer: membership(session, group, type, subscription) }, settings);
  session.settings = settings;
  session.isOrderedByKey ||= isOrderedByKey(info);
  return consumerSettings(deps.config, settings, info);
}

/**
 * @throws ProxyError when there is no such group, or when the group is for lite topics and the client is not, or vice
 * versa
 */
function checkGroup(
  name: string,
  group: GroupInfo | undefined,
  clientType: number,
  subscription: Subscription | null | undefined,
): GroupInfo {
  if (group === undefined) throw new ProxyError(Code.ILLEGAL_CONSUMER_GROUP, `group not found: ${name}`);
  const { isLite } = CONSUMERS.get(clientType)!;
  const bound = group.attributes.get('lite.bind.topic') ?? '';
  if (isLite !== (bound !== '')) {
    const text = isLite ? 'regular group cannot use LITE mode' : 'lite group must use LITE mode';
    throw new ProxyError(Code.ILLEGAL_CONSUMER_GROUP, `${text}: ${name}`);
  }
  const topic = subscription?.subscriptions[0]?.topic?.name;
  if (isLite && topic !== undefined) checkBoundTopic(name, bound, topic);
  return group;
}

/** @throws ProxyError ILLEGAL_TOPIC */
export function checkBoundTopic(group: string, bound: string, topic: string): void {
  if (bound === topic) return;
  const text = `lite group ${group} is expected to bind topic ${bound}, but actual is ${topic}`;
  throw new ProxyError(Code.ILLEGAL_TOPIC, text);
}

function membership(
  session: ClientSession,
  group: string,
  clientType: number,
  subscription: Subscription | null | undefined,
): ConsumerMembership {
  const ofSettings = subscription?.subscriptions.map(({ expression, topic }) => ({
    topic: topicName(topic),
    expression: expression?.expression ?? '*',
    isSql: expression?.type === FilterType.SQL,
  }));
  return { group, ...CONSUMERS.get(clientType)!, subscriptions: withReceived(session, ofSettings) };
}

function withReceived(
  { received }: ClientSession,
  known: readonly MemberSubscription[] | undefined,
): readonly MemberSubscription[] | undefined {
  if (received.size === 0) return known;
  return [...(known ?? []).filter(({ topic }) => !received.has(topic)), ...received.values()];
}

function typeName(type: number): string {
  return Object.entries(ClientType).find(([, value]) => value === type)?.[0] ?? `UNRECOGNIZED (${type})`;
}
