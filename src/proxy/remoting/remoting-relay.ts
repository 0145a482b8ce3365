// Serves clients of the remoting protocol, which use the proxy as their name server and then send everything through
// it. Requests are passed on to the broker that they name. Each client gets its own connections to the brokers, so that
// they can track it and call it back. RocketMQ's proxy tracks these clients itself instead.
//
// If there is a broker in this process, its server takes the client's connection, and serves it as if the client had
// connected to the broker's own port. Only the requests that concern other brokers are diverted to here.

import type { Socket } from 'node:net';
import { type Caller, callerFields, RemotingGuard, topicNeed } from '../../auth/index.ts';
import { attempt, errorText, GantryError } from '../../common/index.ts';
import { decodeMessages, messageTypeOf, parseProperties } from '../../message/index.ts';
import { withoutGroups } from '../../protocol/heartbeat/index.ts';
import { isRetryOrDeadLetterTopic, isRetryTopic, LOGIC_BROKER_PREFIX, retryTopic } from '../../protocol/index.ts';
import {
  type Channel,
  type JsonObject,
  parseJson,
  type RemotingResponse,
  RemotingServer,
  type Request,
  RequestCode,
  type Responder,
  ResponseCode,
  requestRow,
  textsOf,
  toJsonBytes,
} from '../../remoting/index.ts';
import { askWithRoom } from '../brokers/answer-room.ts';
import { briefly } from '../brokers/briefly.ts';
import { answerOf } from '../brokers/brokers.ts';
import { ClientConnections, type KeptRequest, keptRequest } from '../brokers/client-connections.ts';
import { heartbeatIn } from '../brokers/heartbeat.ts';
import type { Announcer } from '../brokers/heartbeat-syncer.ts';
import { OwnLink } from '../brokers/own-broker.ts';
import type { RelayDependencies } from '../brokers/proxy-brokers.ts';
import { expectType } from '../messages/message-type.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import { noRouteText, proxyAddress, routeThrough } from './routes.ts';

interface Client {
  readonly channel: Channel;
  /** The client's latest heartbeat, which is sent first on each new connection to a broker. */
  heartbeat?: KeptRequest | undefined;
  /** The user of that heartbeat, under access control. */
  caller?: Caller | undefined;
  connections?: ClientConnections;
  announcer?: Announcer | undefined;
}

type Answer = Promise<RemotingResponse | undefined>;

/** An answer may take this long, in addition to the time for which the broker may hold the request. */
const WAITING_ANSWER_MS = 10_000;
const STOP_GRACE_MS = 1_500;
/** This property marks messages that other clusters send here. */
const TRANSFER_FLAG = 'TRANSFER_FLAG';

export class RemotingRelay {
  readonly #deps: RelayDependencies;
  readonly #server: RemotingServer;
  /** Brokers that any client has used or got in a route. Every client is announced to all of them. */
  readonly #brokerNames = new Set<string>();

  constructor(deps: RelayDependencies) {
    const { access, cluster, own } = deps;
    this.#deps = deps;
    this.#server = own?.broker.server ?? new RemotingServer(deps);
    if (own === undefined && access.enabled) this.#server.setGuard(new RemotingGuard(access, cluster!.name));
  }

  accept(socket: Socket): void {
    const client: Client = { channel: this.#server.adopt(socket, (request) => this.#divert(client, request)) };
    client.channel.onClose(() => {
      client.announcer?.left();
      void client.connections?.close();
    });
  }

  /**
   * Closes the relay's own server. If a broker in this process has taken the connections, it closes them when it stops.
   */
  async close(): Promise<void> {
    if (this.#deps.own === undefined) await this.#server.close(STOP_GRACE_MS);
  }

  /**
   * Returns true if the relay answers the request. Otherwise the server handles it: the broker of this process serves
   * it, and a server without a broker refuses it as unknown.
   */
  #divert(client: Client, request: Request): boolean {
    const answer = this.#handle(client, request);
    if (answer === undefined) return false;
    const responder = request.defer();
    answer.then(
      (response) => response && responder.respond(response.code, response.remark, response.ext, response.body),
      (error: unknown) => respondError(responder, error),
    );
    return true;
  }

  #handle(client: Client, request: Request): Answer | undefined {
    const { code, header } = request;
    const { cluster, own } = this.#deps;
    if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC) return this.#route(client, header.get('topic') ?? '');
    if (cluster === undefined) return undefined;
    const { hasShortHeader, proxy } = requestRow(code);
    if (proxy === 'to-broker') {
      const brokerName = header.get(hasShortHeader ? 'n' : 'bname');
      return this.#staysHere(brokerName) ? undefined : this.#forward(client, this.#kept(request), brokerName);
    }
    if (proxy !== 'own') return undefined;
    switch (code) {
      case RequestCode.LOCK_BATCH_MQ:
      case RequestCode.UNLOCK_BATCH_MQ: {
        // All queues of such a request belong to the same broker.
        const kept = this.#kept(request);
        const queue = bodyOf(kept.body).mqSet?.[0];
        return this.#staysHere(queue?.brokerName) ? undefined : this.#lock(client, kept, queue?.brokerName);
      }
      case RequestCode.BATCH_ACK_MESSAGE: {
        // Java's client names the broker only in the body.
        const brokerName = header.get('bname') ?? bodyOf(request.bodyCopy()).brokerName;
        return this.#staysHere(brokerName) ? undefined : this.#forward(client, this.#kept(request), brokerName);
      }
      case RequestCode.QUERY_ASSIGNMENT: {
        if (own?.isMaster && this.#otherBrokers().length === 0) return undefined;
        const kept = this.#kept(request);
        return this.#askAny(client, kept, [String(bodyOf(kept.body).topic)]);
      }
      case RequestCode.GET_CONSUMER_LIST_BY_GROUP:
      case RequestCode.GET_CONSUMER_CONNECTION_LIST:
        if (own?.isMaster && this.#otherBrokers().length === 0) return undefined;
        return code === RequestCode.GET_CONSUMER_LIST_BY_GROUP
          ? this.#members(client, this.#kept(request))
          : this.#askAny(client, this.#kept(request));
      case RequestCode.HEART_BEAT:
      case RequestCode.UNREGISTER_CLIENT: {
        const kept = this.#kept(request);
        if (code === RequestCode.HEART_BEAT) client.caller = this.#deps.access.callerOf(request);
        this.#announce(client, kept);
        const answer = this.#tellAll(client, kept);
        return own === undefined ? answer : undefined;
      }
      case RequestCode.CHECK_CLIENT_CONFIG:
        return own === undefined ? Promise.resolve(answerOf(ResponseCode.SUCCESS, '')) : undefined;
      default:
        return undefined;
    }
  }

  /** The proxy's signature replaces the client's, so the copy names the client's user for the broker's own checks. */
  #kept(request: Request): KeptRequest {
    const { access, cluster } = this.#deps;
    const kept = keptRequest(request);
    if (!access.enabled || !cluster!.client.settings.credentials) return kept;
    return { ...kept, ext: textsOf({ ...kept.ext, ...callerFields(access.callerOf(request)) }) };
  }

  /** A Java broker asks any member of a producer group about a transaction, whatever its rights. */
  #mayAsk({ caller }: Client, code: number, body: Uint8Array): boolean {
    if (caller === undefined || !this.#deps.access.enabled || code !== RequestCode.CHECK_TRANSACTION_STATE) return true;
    return this.#deps.access.permits(caller, [topicNeed(decodeMessages(body)[0]?.topic ?? '', ['Pub'])]);
  }

  #staysHere(brokerName: string | undefined): boolean {
    const { own } = this.#deps;
    if (own === undefined) return false;
    return !brokerName || own.isMasterOf(brokerName) || brokerName.startsWith(LOGIC_BROKER_PREFIX);
  }

  #otherBrokers(): string[] {
    return [...this.#brokerNames].filter((name) => !this.#staysHere(name));
  }

  async #forward(client: Client, request: KeptRequest, brokerName: string | undefined): Answer {
    const { code, ext } = request;
    if (brokerName === undefined) {
      return answerOf(ResponseCode.VERSION_NOT_SUPPORTED, "Request doesn't have field bname");
    }
    const { hasShortHeader, kind, waitField } = requestRow(code);
    const [topic, properties] = hasShortHeader ? [ext['b'], ext['i']] : [ext['topic'], ext['properties']];
    if (kind === 'send') await this.#checkType(topic ?? '', properties ?? '');
    const timeoutMs =
      waitField === undefined
        ? this.#deps.config.gantryBrokerTimeoutMillis
        : Number(ext[waitField] ?? 0) + WAITING_ANSWER_MS;
    const send = (fields: typeof ext): Answer =>
      this.#ask(client, { ...request, ext: fields }, brokerName, topic, timeoutMs);
    // A further field would break a signature of the client that the proxy does not replace.
    const isSealed = ext['Signature'] !== undefined && !this.#deps.cluster!.client.settings.credentials;
    const answer = await (isSealed ? send(ext) : askWithRoom(this.#deps.budget.unsent, request, send));
    if (answer !== undefined && kind === 'send') {
      const { regionId, traceOn } = this.#deps.config;
      if (regionId !== '') answer.ext['MSG_REGION'] = regionId;
      if (!traceOn) answer.ext['TRACE_ON'] = 'false';
    }
    return answer;
  }

  /**
   * A broker in this process does not check message types on its own port. For consistency, its proxy does not check
   * them for the other brokers either.
   */
  async #checkType(topic: string, propertiesText: string): Promise<void> {
    const { config, own, topics } = this.#deps;
    if (own !== undefined || !config.enableTopicMessageTypeCheck || isRetryOrDeadLetterTopic(topic)) return;
    const properties = parseProperties(propertiesText);
    if (properties.has(TRANSFER_FLAG)) return;
    // The topic may not exist yet; a broker may create it.
    const type = (await topics.get(topic))?.messageType;
    if (type !== undefined) expectType(type, messageTypeOf(properties));
  }

  #ask(
    client: Client,
    request: KeptRequest,
    brokerName: string,
    topic = '',
    timeoutMs = this.#deps.config.gantryBrokerTimeoutMillis,
  ): Answer {
    return this.#deps.cluster!.ask({ brokerName, topic }, async (address) => {
      this.#brokerNames.add(brokerName);
      return await this.#connectionsOf(client).ask(address, brokerName, request, timeoutMs);
    });
  }

  #connectionsOf(client: Client): ClientConnections {
    const { channel } = client;
    if (!channel.isOpen) throw new ProxyError(Code.BAD_REQUEST, 'the client has gone');
    client.connections ??= new ClientConnections(
      this.#deps.cluster!.client.settings,
      ({ body, code, ext, oneway }) => {
        if (!this.#mayAsk(client, code, body)) return undefined;
        return oneway ? void channel.sendOneway(code, ext, body) : channel.invoke(code, ext, body, WAITING_ANSWER_MS);
      },
      () => client.heartbeat,
    );
    return client.connections;
  }

  /**
   * Passes on a request to lock or unlock queues, and fails if their broker has no master. A slave has a lock table of
   * its own, and would grant a lock that the master has given to another client.
   */
  async #lock(client: Client, request: KeptRequest, brokerName: string | undefined): Answer {
    if (brokerName === undefined) return answerOf(ResponseCode.SYSTEM_ERROR, 'MessageQueue set is empty');
    await this.#deps.cluster!.client.masterAddress({ topic: brokerName, brokerName, queueId: 0 });
    return await this.#ask(client, request, brokerName);
  }

  /** Tells Java's proxies that the client is in its groups, or has left one. */
  #announce(client: Client, { body, code, ext }: KeptRequest): void {
    const { language, localAddress, remoteAddress, version } = client.channel;
    const peer = { language, localAddress, remoteAddress, version };
    client.announcer ??= this.#deps.syncer?.announcer({ ...peer, protocol: 'REMOTING' });
    if (code === RequestCode.HEART_BEAT) client.announcer?.heard(body);
    else if (ext['consumerGroup']) client.announcer?.left(ext['consumerGroup']);
  }

  /** Lists the members that the brokers know, and those behind Java's proxies, which no broker knows. */
  async #members(client: Client, request: KeptRequest): Answer {
    const [answer, others = []] = await Promise.all([
      this.#askAny(client, request),
      this.#deps.syncer?.membersOf(request.ext['consumerGroup'] ?? ''),
    ]);
    // If no broker has listed its members, the failure is passed on. A list of only the members behind Java's proxies
    // would lack this client, which would then give up all of its queues.
    if (others.length === 0 || answer?.code !== ResponseCode.SUCCESS) return answer;
    const { consumerIdList } = parseJson(answer.body) as { consumerIdList: string[] };
    return { ...answer, body: toJsonBytes({ consumerIdList: [...new Set([...consumerIdList, ...others])] }) };
  }

  /** Asks about a group, at one broker after the other. */
  async #askAny(client: Client, request: KeptRequest, topics = topicsOfGroup(client, request)): Answer {
    let refusal: RemotingResponse | undefined;
    for (const brokerName of await this.#brokersOf(topics)) {
      const asking = this.#staysHere(brokerName)
        ? this.#askOwn(client, request)
        : this.#ask(client, request, brokerName);
      const answer = await asking.catch(() => undefined);
      if (answer?.code === ResponseCode.SUCCESS) return answer;
      refusal ??= answer;
    }
    return refusal ?? answerOf(ResponseCode.SYSTEM_ERROR, 'no broker knows the group');
  }

  /** Only the brokers of a group's topics know its members behind other proxies too, so they come first. */
  async #brokersOf(names: readonly string[]): Promise<string[]> {
    const { cluster, topics } = this.#deps;
    const found = await Promise.all(names.map((name) => topics.get(name).catch(() => undefined)));
    const ofGroup = found.flatMap((topic) => topic?.queues.map(({ brokerName }) => brokerName) ?? []);
    const isAway = (name: string): number => Number(!this.#staysHere(name) && cluster!.presenceOf(name) !== 'here');
    return [...new Set([...ofGroup.sort((a, b) => isAway(a) - isAway(b)), ...this.#brokerNames])];
  }

  async #askOwn({ channel }: Client, request: KeptRequest): Answer {
    const { language, localAddress, remoteAddress } = channel;
    const peer = { language, localAddress, remoteAddress, asked: () => undefined, dropped() {} };
    const link = new OwnLink(this.#deps.own!, peer);
    return await link.ask(request).finally(() => link.close());
  }

  /**
   * Passes a request on to all other brokers, and never rejects. A broker that is slow to answer does not make the
   * client's request time out.
   */
  async #tellAll(client: Client, request: KeptRequest): Answer {
    const { clock, logger } = this.#deps;
    let refusal: RemotingResponse | undefined;
    if (request.code === RequestCode.HEART_BEAT) client.heartbeat = request;
    else client.heartbeat &&= attempt(() => afterLeaving(client.heartbeat!, request));
    const requests = this.#otherBrokers().map(async (name) => {
      try {
        const answer = await this.#ask(client, request, name);
        if (answer?.code !== ResponseCode.SUCCESS) refusal ??= answer;
      } catch (error) {
        logger.debug(`${name} was not told of a client: ${errorText(error)}`);
      }
    });
    await briefly(clock, Promise.all(requests));
    return refusal ?? answerOf(ResponseCode.SUCCESS, '');
  }

  async #route({ channel }: Client, name: string): Answer {
    const { config, own, topics } = this.#deps;
    const topic = await topics.fresh(name);
    if (topic === undefined) return answerOf(ResponseCode.TOPIC_NOT_EXIST, noRouteText(name));
    for (const { brokerName } of topic.queues) this.#brokerNames.add(brokerName);
    const host = config.remotingAccessAddr || (own?.broker.internals.config.brokerIP1 ?? '');
    const route = await routeThrough(this.#deps, name, topic, proxyAddress(channel, host));
    return answerOf(ResponseCode.SUCCESS, undefined, toJsonBytes(route));
  }
}

/** Returns a heartbeat without the groups that an UNREGISTER_CLIENT request names. Throws if it is malformed. */
function afterLeaving(heartbeat: KeptRequest, { ext }: KeptRequest): KeptRequest {
  const rest = withoutGroups(parseJson(heartbeat.body) as JsonObject, ext['consumerGroup'], ext['producerGroup']);
  return { ...heartbeat, body: toJsonBytes(rest) };
}

/** Returns the fields of a JSON body that say which broker it is for. */
function bodyOf(body: Uint8Array): { brokerName?: string; topic?: string; mqSet?: Array<{ brokerName?: string }> } {
  return (parseJson(body) ?? {}) as object;
}

/** For a client that is not a member (mqadmin, for example), the group's retry topic stands in for its topics. */
function topicsOfGroup({ heartbeat }: Client, { ext }: KeptRequest): string[] {
  const group = ext['consumerGroup'] ?? '';
  const subscribed = heartbeat === undefined ? [] : topicsIn(heartbeat.body, group);
  return subscribed.length > 0 ? subscribed : [retryTopic(group)];
}

/** Returns the topics that a group subscribes to in a heartbeat, without its retry topic. */
function topicsIn(heartbeat: Uint8Array, group: string): string[] {
  const consumer = heartbeatIn(heartbeat)?.consumers.find(({ groupName }) => groupName === group);
  return consumer?.subscriptions.map(({ topic }) => topic).filter((topic) => !isRetryTopic(topic)) ?? [];
}

function respondError(responder: Responder, error: unknown): void {
  const isIllegal = error instanceof ProxyError && error.code === Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE;
  const code = isIllegal ? ResponseCode.MESSAGE_ILLEGAL : error instanceof GantryError ? error.responseCode : undefined;
  responder.respond(code ?? ResponseCode.SYSTEM_ERROR, errorText(error));
}
