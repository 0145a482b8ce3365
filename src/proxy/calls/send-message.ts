// SendMessage, for all types of messages. RocketMQ: SendMessageActivity, ProducerProcessor.

import { propertiesText } from '../../message/index.ts';
import { type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { TopicQueues } from '../brokers/brokers.ts';
import { expectType, isTyped, type MessageTypeName, typeOf } from '../messages/message-type.ts';
import { topicName } from '../messages/names.ts';
import { checkBody, storedProperties, sysFlagOf } from '../messages/sent-message.ts';
import { encodeTransactionId } from '../messages/transaction-id.ts';
import { Code, MessageType } from '../protocol/codes.ts';
import type { Message, SendMessageRequest, SendMessageResponse, SendResultEntry, Status } from '../protocol/types.ts';
import { OK, ProxyError, refusalOf, status, statusOf } from '../proxy-error.ts';
import type { Caller, ProxyParts } from '../proxy-parts.ts';
import { offsetIn } from './offset-ids.ts';
import { queueToWrite } from './queue-choice.ts';
import { topicOf } from './routes.ts';

const SEND_TIMEOUT_MS = 3_000;
/** RocketMQ: the template for new topics. The proxy's sends never create a topic. */
const DEFAULT_TOPIC = 'TBW102';

/** Ready to be sent. */
interface Outgoing {
  readonly message: Message;
  readonly properties: ReadonlyMap<string, string>;
}

export async function sendMessage(
  parts: ProxyParts,
  caller: Caller,
  request: SendMessageRequest,
): Promise<SendMessageResponse> {
  const { messages } = request;
  const first = messages[0];
  if (first === undefined) throw new ProxyError(Code.MESSAGE_CORRUPTED, 'no message to send');
  const topic = topicName(first.topic);
  // Validate all messages before any is stored.
  const outgoing = messages.map((message) => check(parts, caller, message, topic));
  const { messageType, queues } = await topicOf(parts, topic);
  if (isChecked(parts, topic)) expectType(messageType, typeOf(outgoing[0]!.properties));
  if (outgoing.length === 1) {
    const entry = await sendOne(parts, caller, topic, queues, outgoing[0]!);
    return { status: entry.status, entries: [entry] };
  }
  const entries = await Promise.all(
    outgoing.map((one) =>
      sendOne(parts, caller, topic, queues, one).catch(
        (error: unknown): SendResultEntry => ({ status: statusOf(error) }),
      ),
    ),
  );
  return { status: commonStatus(entries), entries };
}

/** @throws ProxyError if the message is invalid */
function check({ clock, config }: ProxyParts, { call }: Caller, message: Message, topic: string): Outgoing {
  if (message.topic?.name !== topic) throw new ProxyError(Code.MESSAGE_CORRUPTED, 'topic in message is not same');
  checkBody(config, message.body);
  return { message, properties: storedProperties(config, message, topic, call.peer.remoteAddress, clock.now()) };
}

/** @throws ProxyError MESSAGE_PROPERTY_CONFLICT_WITH_TYPE */
export async function checkType(parts: ProxyParts, topic: string, type: MessageTypeName): Promise<void> {
  if (isChecked(parts, topic)) expectType((await topicOf(parts, topic)).messageType, type);
}

function isChecked({ config }: ProxyParts, topic: string): boolean {
  return config.enableTopicMessageTypeCheck && isTyped(topic);
}

async function sendOne(
  parts: ProxyParts,
  { session }: Caller,
  topic: string,
  queues: readonly TopicQueues[],
  out: Outgoing,
): Promise<SendResultEntry> {
  const { message, properties } = out;
  const system = message.systemProperties!;
  const queue = queueToWrite(queues, system.messageGroup || system.liteTopic || '', parts.random);
  if (queue === undefined) throw new ProxyError(Code.FORBIDDEN, 'no writable queue');
  const response = await session.link.ask({
    brokerName: queue.brokerName,
    code: RequestCode.SEND_MESSAGE_V2,
    ext: {
      a: topic,
      b: topic,
      c: DEFAULT_TOPIC,
      d: 4,
      e: queue.queueId,
      f: sysFlagOf(system),
      g: properties.get('BORN_TIMESTAMP')!,
      h: 0,
      i: propertiesText(properties),
      j: 0,
      k: false,
      m: false,
      n: queue.brokerName,
    },
    body: message.body,
    timeoutMs: SEND_TIMEOUT_MS,
  });
  const fault = stored(response);
  if (fault !== undefined) return { status: fault };
  const { ext } = response;
  const queueOffset = Number(ext['queueOffset']);
  const isHalf = system.messageType === MessageType.TRANSACTION;
  return {
    status: OK,
    messageId: system.messageId,
    transactionId: isHalf
      ? encodeTransactionId({
          ...queue,
          messageId: system.messageId,
          queueOffset,
          commitLogOffset: offsetIn(ext['msgId']!),
        })
      : (ext['transactionId'] ?? ''),
    offset: queueOffset,
    recallHandle: ext['recallHandle'] ?? '',
  };
}

/** Undefined on success; a status if the message is stored but not yet safe. @throws ProxyError if it is not stored. */
function stored(response: RemotingResponse): Status | undefined {
  const fault = (code: number, name: string): Status => status(code, `send message failed, sendStatus=${name}`);
  switch (response.code) {
    case ResponseCode.SUCCESS:
      return undefined;
    case ResponseCode.FLUSH_DISK_TIMEOUT:
      return fault(Code.MASTER_PERSISTENCE_TIMEOUT, 'FLUSH_DISK_TIMEOUT');
    case ResponseCode.FLUSH_SLAVE_TIMEOUT:
      return fault(Code.SLAVE_PERSISTENCE_TIMEOUT, 'FLUSH_SLAVE_TIMEOUT');
    case ResponseCode.SLAVE_NOT_AVAILABLE:
      return fault(Code.HA_NOT_AVAILABLE, 'SLAVE_NOT_AVAILABLE');
    default:
      throw refusalOf(response);
  }
}

/** The status of all entries if it is the same one. */
export function commonStatus(entries: ReadonlyArray<{ status: Status }>): Status {
  const { code } = entries[0]!.status;
  return status(entries.every((entry) => entry.status.code === code) ? code : Code.MULTIPLE_RESULTS);
}
