// These admin requests list connected clients, or are forwarded to a client. RocketMQ has them in AdminBrokerProcessor.

import type { Caller } from '../../../auth/index.ts';
import { errorText, GantryError, unlessFailing, wallTimeOf } from '../../../common/index.ts';
import { decodeMessages, decodeOffsetMessageId } from '../../../message/index.ts';
import {
  type ExtFields,
  PeerVersion,
  type RemotingResponse,
  type Request,
  RequestCode,
  type Responder,
  ResponseCode,
} from '../../../remoting/index.ts';
import { answerJson, answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { recordsWithId } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ClientChannelInfo } from '../../state/client/consumer-group-info.ts';

type Context = Pick<
  BrokerContext,
  'config' | 'consumers' | 'groups' | 'peerClock' | 'producers' | 'rights' | 'store' | 'topics'
>;

/** A client has this long to answer a request that is forwarded to it. */
const CLIENT_ANSWER_MS = 10_000;

export function registerClientAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GET_CONSUMER_CONNECTION_LIST, (request) => getConsumerConnections(context, request));
  registry.register(RequestCode.GET_PRODUCER_CONNECTION_LIST, (request) => getProducerConnections(context, request));
  registry.register(RequestCode.GET_ALL_PRODUCER_INFO, (request) => getAllProducers(context, request));
  registry.register(RequestCode.GET_CONSUMER_RUNNING_INFO, (request) => getRunningInfo(context, request));
  registry.register(RequestCode.CONSUME_MESSAGE_DIRECTLY, (request) => consumeDirectly(context, request));
  registry.register(RequestCode.QUERY_SUBSCRIPTION_BY_CONSUMER, (request) => {
    const group = request.header.required('group');
    const topic = request.header.required('topic');
    const subscriptionData = context.consumers.subscription(group, topic)?.data;
    answerJson(request, { group, topic, subscriptionData });
  });
}

function connection(client: ClientChannelInfo): object {
  return {
    clientAddr: client.channel.remoteAddress,
    clientId: client.clientId,
    gantryClientProperties: client.properties,
    language: client.language,
    version: client.version,
  };
}

function getConsumerConnections(context: Context, request: Request): void {
  const name = request.header.required('consumerGroup');
  const group = context.consumers.find(name);
  if (group === undefined) refuse(ResponseCode.CONSUMER_NOT_ONLINE, `the consumer group[${name}] not online`);
  const wantsOwn = request.header.bool('gantrySubscriptions', false);
  const body = {
    connectionSet: Array.from(group.channels.values(), (client) => {
      const own = wantsOwn ? group.subscriptionsOf(client.channel) : undefined;
      const gantrySubscriptions = own && new Map([...own].map(([topic, { data }]) => [topic, data.subString]));
      return { ...connection(client), gantrySubscriptions };
    }),
    consumeFromWhere: group.behaviour.consumeFromWhere,
    consumeType: group.behaviour.consumeType,
    messageModel: group.behaviour.messageModel,
    subscriptionTable: new Map([...group.subscriptions].map(([topic, live]) => [topic, live.data])),
  };
  answerJson(request, body);
}

function getProducerConnections(context: Context, request: Request): void {
  const name = request.header.required('producerGroup');
  const channels = context.producers.find(name);
  if (channels === undefined) refuse(ResponseCode.SYSTEM_ERROR, `the producer group[${name}] not exist`);
  const connectionSet = [...channels.values()].map(connection);
  answerJson(request, { connectionSet });
}

function getAllProducers(context: Context, request: Request): void {
  const data = new Map<string, object[]>();
  for (const [group, channels] of context.producers.groups()) {
    data.set(
      group,
      [...channels.values()].map((client) => ({
        clientId: client.clientId,
        language: client.language,
        lastUpdateTimestamp: wallTimeOf(context.peerClock, client.lastUpdateMs),
        // As in RocketMQ, the address begins with a slash, because Java formats socket addresses that way.
        remoteIP: `/${client.channel.remoteAddress}`,
        version: client.version,
      })),
    );
  }
  answerJson(request, { data });
}

/** Returns the client that a request names. If it can't be asked, responds with the reason and returns undefined. */
function clientOf(context: Context, named: string | undefined, group: string): ClientChannelInfo {
  const clientId = named ?? 'null';
  const client = context.consumers.find(group)?.findClient(clientId);
  if (client === undefined) refuse(ResponseCode.SYSTEM_ERROR, `The Consumer <${group}> <${clientId}> not online`);
  if (client.version < PeerVersion.V3_1_8_SNAPSHOT) {
    refuse(
      ResponseCode.SYSTEM_ERROR,
      `The Consumer <${clientId}> Version <${client.version}> too low to finish, please upgrade it to V3_1_8_SNAPSHOT`,
    );
  }
  return client;
}

/** Relays a client's response to a request that was forwarded to it, without parsing it. */
async function relay(group: string, clientId: string, reply: Promise<RemotingResponse>, to: Responder): Promise<void> {
  try {
    const answer = await reply;
    to.respond(answer.code, answer.remark, answer.ext, answer.body);
  } catch (error) {
    const who = `consumer <${group}> <${clientId}>`;
    if (error instanceof GantryError && error.code === 'REMOTING_TIMEOUT') {
      to.respond(ResponseCode.CONSUME_MSG_TIMEOUT, `${who} Timeout: ${errorText(error)}`);
    } else {
      to.respond(ResponseCode.SYSTEM_ERROR, `invoke ${who} Exception: ${errorText(error)}`);
    }
  }
}

function getRunningInfo(context: Context, request: Request): void {
  const group = request.header.required('consumerGroup');
  const client = clientOf(context, request.header.get('clientId'), group);
  const reply = client.channel.invoke(request.code, request.header.toObject(), null, CLIENT_ANSWER_MS);
  answerLater(request, (responder) => relay(group, client.clientId, reply, responder));
}

/**
 * Finds a message by either of its ids: the offset id, which the broker makes from the physical offset, or the id that
 * the producer made. Unlike Gantry, RocketMQ treats every id as an offset id.
 */
async function messageWithId(context: Context, topic: string, msgId: string): Promise<Uint8Array | undefined> {
  const { store } = context;
  const offset = unlessFailing(() => decodeOffsetMessageId(msgId).offset);
  const record = offset === undefined ? undefined : await store.recordAt(offset);
  return record ?? (await recordsWithId(store, topic, msgId, 1))[0];
}

/** Asks a client to consume one message now. The message is sent as the body. */
function consumeDirectly(context: Context, request: Request): void {
  const { code, header } = request;
  const { rights } = context;
  const group = header.required('consumerGroup');
  const clientId = header.get('clientId');
  const msgId = header.required('msgId');
  const topic = header.get('topic') ?? '';
  const ext: ExtFields = {
    ...header.toObject(),
    brokerName: context.config.brokerName,
    topicSysFlag: context.topics.select(topic)?.topicSysFlag,
    groupSysFlag: context.groups.find(group)?.groupSysFlag,
  };
  const caller = rights.callerOf(request);
  answerLater(request, async (responder) => {
    const record = await messageWithId(context, topic, msgId);
    const expectRight = async (user: Caller | undefined): Promise<void> => {
      if (user === undefined || record === undefined) return;
      await rights.expectAt(user, code, decodeMessages(record)[0]?.physicalOffset ?? -1, 'Sub', group);
    };
    await expectRight(caller);
    const client = clientOf(context, clientId, group);
    if (record === undefined) refuse(ResponseCode.SYSTEM_ERROR, `can not find message by the id, ${msgId}`);
    await expectRight(client.caller);
    const reply = client.channel.invoke(RequestCode.CONSUME_MESSAGE_DIRECTLY, ext, record, CLIENT_ANSWER_MS);
    await relay(group, client.clientId, reply, responder);
  });
}
