// Makes the changes that a user asks for. Each is a request to the broker like that of any client, so the same rules
// hold.

import { callerFields } from '../../../auth/index.ts';
import { type Broker, topicNames } from '../../../broker/index.ts';
import { AdminRequests, type EncodedMessage, encodeMessage, sendHeader } from '../../../client/index.ts';
import { countOf, errorText, type Logger } from '../../../common/index.ts';
import { UniqueIds } from '../../../message/index.ts';
import {
  addressText,
  type ExtFields,
  hostBytes,
  LanguageCode,
  MQ_VERSION,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  requestRow,
} from '../../../remoting/index.ts';
import type { Sent } from '../api.ts';
import type { Call } from './call.ts';
import { sentence } from './failures.ts';
import { MAX_QUEUE_ID, OUTDATED, Refusal } from './input.ts';
import type { User } from './user.ts';

const NO_LIMIT = Number.POSITIVE_INFINITY;
const NEW_TOPIC_QUEUES = 4;
const STORED = ['SUCCESS', 'FLUSH_DISK_TIMEOUT', 'FLUSH_SLAVE_TIMEOUT', 'SLAVE_NOT_AVAILABLE'] as const;

export async function send(call: Call): Promise<Sent> {
  const { context, input, user } = call;
  const topic = input.required('topic');
  user.requireChange('Pub', 'Topic', topic);
  const delaySeconds = input.whole('delay');
  const queue = input.whole('queue', MAX_QUEUE_ID);
  expectAccepted(call, topic, queue, delaySeconds);
  const message = {
    topic,
    body: input.required('body', NO_LIMIT),
    tags: input.text('tag') ?? '',
    keys: input.text('keys') ?? '',
    properties: propertiesOf(input.text('properties', NO_LIMIT) ?? ''),
    ...(delaySeconds ? { delaySeconds } : {}),
  };
  const limits = { maxMessageSize: context.store.config.maxMessageSize, compressOverBytes: NO_LIMIT };
  const encoded = await encodeMessage(message, newId(call), limits).catch((error) => {
    throw new Refusal(400, errorText(error));
  });
  return sendEncoded(call, encoded, queue);
}

/** The broker would refuse these too, but only after it has created the topic. */
function expectAccepted({ context: { config, topics } }: Call, topic: string, queue = -1, delaySeconds = 0): void {
  const inherited = topics.select(topicNames.AUTO_CREATE_TOPIC_KEY_TOPIC)?.writeQueueNums ?? NEW_TOPIC_QUEUES;
  const existing = topics.select(topic)?.writeQueueNums;
  const queues = existing ?? Math.min(NEW_TOPIC_QUEUES, inherited);
  if (queue >= queues) {
    const has = existing === undefined ? 'is new, and would have' : 'has';
    throw new Refusal(400, `There is no queue ${queue}: ${topic} ${has} ${countOf(queues, 'queue')}, counted from 0.`);
  }
  if (delaySeconds > config.timerMaxDelaySec) {
    throw new Refusal(400, `The delay may be at most ${config.timerMaxDelaySec} seconds (timerMaxDelaySec).`);
  }
}

/**
 * Makes a message id as a producer would. The id must contain the time, because mqadmin starts its search at that time.
 */
function newId({ context: { clock, random, storeHost } }: Call): string {
  return new UniqueIds({ ip: storeHost.subarray(0, -4), pid: process.pid, salt: random.int(2 ** 31) }).next(
    clock.now(),
  );
}

function propertiesOf(text: string): Record<string, string> {
  const pairs = text
    .replace(/\r\n?/g, '\n')
    .split('\n')
    .flatMap((line, i) => {
      if (line.trim() === '') return [];
      const at = line.indexOf('=');
      if (at < 0) throw new Refusal(400, `Line ${i + 1} of the properties must be name=value.`);
      return [[line.slice(0, at).trim(), line.slice(at + 1).trim()]];
    });
  return Object.fromEntries(pairs);
}

async function sendEncoded(call: Call, message: EncodedMessage, queueId = -1): Promise<Sent> {
  const { clock, config } = call.context;
  const header = sendHeader(message, {
    producerGroup: 'gantry-dashboard',
    defaultTopic: topicNames.AUTO_CREATE_TOPIC_KEY_TOPIC,
    defaultTopicQueueNums: NEW_TOPIC_QUEUES,
    queue: { topic: message.topic, brokerName: config.brokerName, queueId },
    bornTimestamp: clock.now(),
  });
  const { code, ext } = await ask(call, RequestCode.SEND_MESSAGE_V2, header, message.body);
  logChange(call.context.logger, call.user, `sent a message to ${message.topic}`);
  const status = STORED.find((name) => ResponseCode[name] === code);
  if (status !== 'SUCCESS') {
    throw new Refusal(409, `The message ${message.msgId} is stored, but could still be lost: ${status}.`);
  }
  return { id: message.msgId, offsetId: ext['msgId'] ?? '' };
}

/** The broker checks the user's rights on the messages that it finds. The route has checked what the request names. */
export async function ask(
  { broker, user }: Pick<Call, 'broker' | 'user'>,
  code: number,
  header: ExtFields,
  body?: Uint8Array,
): Promise<RemotingResponse> {
  const channel = loopbackFrom(broker, user.ip, user.port);
  const response = await channel.ask(code, { ...header, ...userFields(user) }, body).finally(() => channel.close());
  if (STORED.some((name) => ResponseCode[name] === response.code)) return response;
  // The broker has looked for the message where the page has shown it.
  if (([ResponseCode.ILLEGAL_OPERATION, ResponseCode.QUERY_NOT_FOUND] as number[]).includes(response.code)) {
    throw new Refusal(OUTDATED, sentence(response.remark ?? ''));
  }
  const isDenied = response.code === ResponseCode.NO_PERMISSION && requestRow(code).kind !== 'send';
  throw new Refusal(isDenied ? 403 : 409, response.remark ?? `The broker refused with code ${response.code}.`);
}

/** Names the user in a request inside this process, which is not signed. Events take the user from `AccessKey`. */
export function userFields({ caller }: User): ExtFields {
  return { ...callerFields(caller), AccessKey: caller?.username };
}

/** Lets an operation work on the broker of this process, whatever address it names. Every failure is a Refusal. */
export function ownRequests(call: Call): AdminRequests {
  return new AdminRequests((_address, code, ext, body) => ask(call, code, ext, body ?? undefined));
}

export function logChange(logger: Logger, user: User, what: string): void {
  logger.info(`a visitor of the dashboard ${what}`, { user: user.name ?? '', from: user.ip });
}

/** Opens a connection inside this process, which the broker sees as coming from the given address. */
export function loopbackFrom(broker: Call['broker'], ip: string, port: number): ReturnType<Broker['connectLoopback']> {
  return broker.connectLoopback({
    remoteAddress: addressText(ip, port),
    remoteHost: hostBytes(ip, port),
    localAddress: broker.internals.brokerAddress,
    languageCode: LanguageCode.HTTP,
    version: MQ_VERSION,
    asked: () => undefined,
  });
}
