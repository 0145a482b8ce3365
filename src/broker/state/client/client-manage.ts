// Handles heartbeats, unregistration, and the subscription check before a consumer starts. RocketMQ calls this
// ClientManageProcessor.

import { endsWithin, errorText, RateLimitedWarning } from '../../../common/index.ts';
import { isTagType } from '../../../protocol/filter/index.ts';
import { type ConsumerData, type HeartbeatData, readHeartbeat } from '../../../protocol/heartbeat/index.ts';
import { isSystemPullGroup, retryTopic } from '../../../protocol/index.ts';
import { type ExtFields, type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { readObject, readText } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { compileExpression } from '../filter/expression-filter.ts';
import { heavyExpressions, prepareInTurns, restAfter } from '../filter/heavy-expressions.ts';
import { noPropertyFilter } from '../refusal-remarks.ts';
import { Perm, TopicSysFlag } from '../topic/topic-config.ts';
import type { ClientChannelInfo, ConsumerGroupInfo } from './consumer-group-info.ts';
import { takeHeartbeatFindings } from './heartbeat-findings.ts';
import { bodyObject } from './request-bodies.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'consumers'
  | 'filters'
  | 'definitions'
  | 'groups'
  | 'history'
  | 'logger'
  | 'members'
  | 'peerClock'
  | 'producers'
  | 'rights'
  | 'topics'
  | 'topicsRegistered'
  | 'traffic'
  | 'findings'
>;

/**
 * The answer to a heartbeat waits at most this long for a new retry topic. Clients give up after 3 s, and the heartbeat
 * may have waited for the group's definition before.
 */
const MAX_ROUTE_WAIT_MS = 1000;

/** `leaving` is called before a consumer is unregistered. */
export function registerClientManage(
  registry: HandlerRegistry,
  context: Context,
  leaving?: (channel: Request['channel'], group: string) => void,
): void {
  const processor = new ClientManageProcessor(context);
  registry.register(RequestCode.HEART_BEAT, (request) => processor.heartbeat(request));
  registry.register(RequestCode.UNREGISTER_CLIENT, (request) => {
    const group = request.header.get('consumerGroup');
    if (group !== undefined) leaving?.(request.channel, group);
    processor.unregister(request);
  });
  registry.register(RequestCode.CHECK_CLIENT_CONFIG, (request) => processor.checkClientConfig(request));
}

class ClientManageProcessor {
  readonly #context: Context;
  /**
   * The fingerprint of each group's last heartbeat. In version 2 of the heartbeat, a client sends this hash of its
   * subscriptions, and leaves the subscriptions out until an answer has IS_SUB_CHANGE. An entry goes with the group's
   * last member.
   */
  readonly #fingerprints = new WeakMap<ConsumerGroupInfo, number>();
  /** The groups whose new retry topic may not be known to the name servers yet, with the end of the wait for that. */
  readonly #awaitedRoutes = new Map<string, Promise<unknown>>();
  readonly #warnings: RateLimitedWarning;

  constructor(context: Context) {
    this.#context = context;
    this.#warnings = new RateLimitedWarning(context.clock, context.logger);
  }

  heartbeat(request: Request): void {
    const { clock, filters, peerClock } = this.#context;
    const { channel } = request;
    const heartbeat = this.#read(request);
    const groups = heartbeat.consumers.map(({ groupName }) => groupName);
    if (this.#context.definitions.holdsForGroups(request, groups)) return;
    const client: ClientChannelInfo = {
      channel,
      clientId: heartbeat.clientId,
      caller: this.#context.rights.callerOf(request),
      language: request.header.language,
      version: request.header.version,
      properties: heartbeat.properties,
      isGrpc: heartbeat.isGrpc ?? false,
      lastUpdateMs: peerClock.monotonic(),
    };
    takeHeartbeatFindings(this.#context.findings, request);
    const heavy = heavyExpressions(filters, heartbeat.consumers);
    if (heavy.length === 0) {
      const fields = this.#take(heartbeat, client);
      if (this.#routesAwaitedBy(heartbeat).length === 0) request.respond(ResponseCode.SUCCESS, null, fields);
      else answerLater(request, (responder) => this.#answerAfterRoutes(responder, heartbeat, fields));
      return;
    }
    // Pause the input: the client's next requests depend on what this heartbeat registers.
    channel.holdInput();
    answerLater(request, async (responder) => {
      let fields: ExtFields | undefined;
      try {
        const prepared = await prepareInTurns(clock, heavy);
        if (channel.isOpen) fields = filters.withPrepared(prepared, () => this.#take(heartbeat, client));
      } finally {
        channel.resumeInput();
      }
      if (fields !== undefined) await this.#answerAfterRoutes(responder, heartbeat, fields);
    });
  }

  /**
   * Java's client 4.9 asks for the route of its retry topic right after its first heartbeat, and then not for a long
   * time. So, as in RocketMQ, the name servers learn of that topic before the heartbeat is answered.
   */
  async #answerAfterRoutes(responder: Responder, heartbeat: HeartbeatData, fields: ExtFields): Promise<void> {
    await Promise.all(this.#routesAwaitedBy(heartbeat));
    responder.respond(ResponseCode.SUCCESS, null, fields);
  }

  /** A gRPC client and a broadcasting consumer never ask for the route of a retry topic. */
  #routesAwaitedBy({ consumers, isGrpc }: HeartbeatData): Array<Promise<unknown>> {
    if (isGrpc || this.#awaitedRoutes.size === 0) return [];
    const clustering = consumers.filter(({ behaviour }) => behaviour.messageModel !== 'BROADCASTING');
    return clustering.flatMap(({ groupName }) => this.#awaitedRoutes.get(groupName) ?? []);
  }

  /** A failure only ends the wait. The save and the registration report it themselves, and are repeated. */
  #awaitRoute(group: string): void {
    const { peerClock, topics, topicsRegistered } = this.#context;
    const registered = topics.durable(retryTopic(group)).then(topicsRegistered);
    const ended = endsWithin(peerClock, MAX_ROUTE_WAIT_MS, registered).then(() => this.#awaitedRoutes.delete(group));
    this.#awaitedRoutes.set(group, ended);
  }

  /** Clients rarely show the answer to a heartbeat, so the log names the sender of one that registers nobody. */
  #read(request: Request): HeartbeatData {
    try {
      const heartbeat = readHeartbeat(bodyObject(request.bodyCopy()));
      const { clientId, consumers, producerGroups } = heartbeat;
      const namesGroup = producerGroups.length > 0 || consumers.some(({ groupName }) => groupName !== '');
      // A client that is in no group yet still sends its id.
      if (!namesGroup && (clientId === '' || consumers.length > 0)) this.#warnUnread(request, 'it names no group');
      return heartbeat;
    } catch (error) {
      this.#warnUnread(request, errorText(error));
      throw error;
    }
  }

  #warnUnread({ channel, header }: Request, reason: string): void {
    const sender = `${channel.remoteAddress} (language ${header.language}, version ${header.version})`;
    this.#warnings.warn('unread', `a heartbeat from ${sender} cannot be read, and registers no client: ${reason}`);
  }

  /** Registers the client, and returns the fields of the answer. */
  #take(heartbeat: HeartbeatData, client: ClientChannelInfo): ExtFields {
    const fingerprint = heartbeat.heartbeatFingerprint;
    let changed = false;
    for (const consumer of heartbeat.consumers) {
      if (this.#context.config.rejectPullConsumerEnable && consumer.behaviour.consumeType === 'CONSUME_ACTIVELY') {
        continue;
      }
      // Store nothing for groups that don't exist.
      if (!this.#registerConsumer(consumer, { ...client }, fingerprint !== 0 && heartbeat.withoutSub)) continue;
      const group = this.#context.consumers.find(consumer.groupName)!;
      if ((this.#fingerprints.get(group) ?? fingerprint) !== fingerprint) changed = true;
      // After a restart of the broker, a client may still leave out its subscriptions, so the answer asks for them.
      // Unlike Gantry, RocketMQ doesn't ask, and the client then reads nothing.
      if (!group.hasNamedTopics(client.channel)) changed = true;
      this.#fingerprints.set(group, fingerprint);
    }
    this.#registerProducers(heartbeat.producerGroups, client);
    return { IS_SUPPORT_HEART_BEAT_V2: true, IS_SUB_CHANGE: fingerprint === 0 ? true : changed };
  }

  #registerProducers(groups: readonly string[], client: ClientChannelInfo): void {
    const { clock, config, producers, traffic } = this.#context;
    if (groups.length === 0) return;
    const began = clock.monotonic();
    // Producers need not be registered if transactions are rejected, because no transaction is checked then.
    const isKept = config.enableRegisterProducer || !config.rejectTransactionMessage;
    for (const group of groups) {
      if (isKept || producers.has(group, client.channel)) producers.register(group, { ...client });
    }
    traffic.producerRegistrations.add(config.brokerClusterName, Math.trunc(clock.monotonic() - began));
  }

  /** Returns false if there is no such group and none may be made. */
  #registerConsumer(consumer: ConsumerData, client: ClientChannelInfo, keepSubscriptions: boolean): boolean {
    const { clock, config, topics, groups, consumers, traffic } = this.#context;
    // A proxy announces itself in such a group, and reads nothing. Only a refused pull is worth a finding.
    if (isSystemPullGroup(consumer.groupName) && groups.findOrDefault(consumer.groupName) === undefined) return false;
    const group = groups.findOrCreate(consumer.groupName);
    if (group === undefined) return false;
    const ordered = consumer.subscriptions.some((subscription) => topics.isOrderTopic(subscription.topic));
    const isNew = !topics.has(retryTopic(consumer.groupName));
    topics.createInSendBack(
      retryTopic(consumer.groupName),
      group.retryQueueNums,
      Perm.READ | Perm.WRITE,
      ordered,
      consumer.unitMode ? TopicSysFlag.UNIT_SUB : 0,
    );
    if (isNew) this.#awaitRoute(consumer.groupName);
    const began = clock.monotonic();
    consumers.register(
      consumer.groupName,
      client,
      consumer.behaviour,
      keepSubscriptions ? undefined : consumer.subscriptions,
      group.notifyConsumerIdsChangedEnable,
    );
    this.#context.history.consumerConnected(consumer.groupName);
    traffic.consumerRegistrations.add(config.brokerClusterName, Math.trunc(clock.monotonic() - began));
    return true;
  }

  unregister(request: Request): void {
    const { producers, consumers, groups } = this.#context;
    const producerGroup = request.header.get('producerGroup');
    if (producerGroup !== undefined) producers.unregister(producerGroup, request.channel);
    const consumerGroup = request.header.get('consumerGroup');
    if (consumerGroup !== undefined) {
      const notify = groups.find(consumerGroup)?.notifyConsumerIdsChangedEnable ?? true;
      this.#context.members.unregistered(consumerGroup, request.header.get('clientID') ?? '');
      consumers.unregister(consumerGroup, request.channel, notify);
    }
    const isAsked = request.header.bool('gantryEndsPops', false);
    request.respond(ResponseCode.SUCCESS, undefined, isAsked ? { gantryEndsPops: true } : undefined);
  }

  checkClientConfig(request: Request): void {
    const subscription = readObject(bodyObject(request.bodyCopy()), 'subscriptionData');
    const type = subscription === undefined ? undefined : readText(subscription, 'expressionType');
    if (subscription === undefined || isTagType(type)) {
      request.respond(ResponseCode.SUCCESS);
      return;
    }
    if (!this.#context.config.enablePropertyFilter) refuse(ResponseCode.SYSTEM_ERROR, noPropertyFilter(type));
    const expression = readText(subscription, 'subString') ?? '';
    try {
      compileExpression(type!, expression);
      request.respond(ResponseCode.SUCCESS);
    } catch (error) {
      request.respond(ResponseCode.SUBSCRIPTION_PARSE_FAILED, errorText(error));
    }
    restAfter(request.channel, this.#context.clock, expression.length);
  }
}
