// Handles UPDATE_AND_CREATE_STATIC_TOPIC (513), which mqadmin's updateStaticTopic and remappingStaticTopic send to
// every broker concerned. Topic and mapping are on disk before the response. Unlike Gantry, RocketMQ keeps the topic
// even if the mapping is refused.

import { AdminRequests, laterMessagesText } from '../../../client/index.ts';
import { errorText, GantryError, newList } from '../../../common/index.ts';
import { parseJson, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { readObject } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry, NO_REMARK_SET, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { readDetail, type TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import { filterTypeIn, queueFieldsIn, queuesFault, refuseIfInvalid, topicFault } from './topic-admin.ts';

type Context = Pick<BrokerContext, 'config' | 'mappings' | 'peers' | 'topics'>;

export function registerStaticTopicAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC, (request) => updateStaticTopic(context, request));
}

function updateStaticTopic(context: Context, request: Request): void {
  const { header } = request;
  const name = header.get('topic') ?? '';
  const topicFilterType = filterTypeIn(header);
  const topic = new TopicConfig(name, { ...queueFieldsIn(header), topicFilterType });
  refuseIfInvalid(topicFault(context, name) ?? queuesFault(topic));
  const detail = detailOf(request, name);
  const { topics, mappings } = context;
  const force = header.bool('force', false);
  if (detail !== undefined) mappings.checked(detail, force);
  const arriving = detail === undefined || header.bool('gantryDiscard', false) ? [] : arrivingQueues(context, detail);
  answerLater(request, async (responder) => {
    for (const [from, queueIds] of arriving) await refuseIfLeftBehind(context, name, from, queueIds);
    // The mapping must be stored first, because the topic's registration with name servers includes it.
    if (detail !== undefined) mappings.update(mappings.checked(detail, force));
    await mappings.saved();
    await topics.update([{ topic, attributes: new Map() }]);
    responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET);
  });
}

/** Returns the physical queues whose move to this broker begins with a mapping, by the broker that has them now. */
function arrivingQueues({ config, mappings }: Context, detail: TopicQueueMappingDetail): Map<string, number[]> {
  const arriving = new Map<string, number[]>();
  for (const [id, items] of detail.hostedQueues) {
    const [old, last] = items.slice(-2);
    if (old === undefined || last?.bname !== config.brokerName || last.logicOffset >= 0) continue;
    const isKnown = mappings.find(detail.topic)?.hostedQueues.get(id)?.at(-1)?.gen === last.gen;
    if (!isKnown) arriving.getOrInsertComputed(old.bname, newList).push(old.queueId);
  }
  return arriving;
}

/**
 * The new broker refuses, because it is the first to be told of a move. A refusal by the old broker would leave the
 * queue half moved, and without a broker that takes its messages.
 */
async function refuseIfLeftBehind({ peers }: Context, topic: string, from: string, queueIds: number[]): Promise<void> {
  const requests = new AdminRequests((name, code, ext, body, timeoutMs) =>
    peers.invoke(name, code, ext, body, timeoutMs),
  );
  const waiting = await laterMessagesText(requests, from, topic, queueIds).catch(
    (error: unknown) => `an unknown number of messages (${errorText(error)})`,
  );
  if (waiting === undefined) return;
  refuse(
    ResponseCode.ILLEGAL_OPERATION,
    `no queue of ${topic} moves, because its groups would never get what still waits on ${from}: ${waiting}. ` +
      'Try again when nothing waits, or give the messages up with "gantry topics static --discard".',
  );
}

/**
 * Reads the mapping from the body; undefined without a body.
 * @throws GantryError JSON or CONFIG_FILE (responseCode 1) if it is invalid or belongs to another topic.
 */
function detailOf(request: Request, topic: string): TopicQueueMappingDetail | undefined {
  if (request.bodyEnd === request.bodyStart) return undefined;
  const text = Buffer.from(request.bodyCopy()).toString('utf8');
  // The body `null` means no mapping. This looks at the text and not at the parsed value, because a `$ref` to a missing
  // value is parsed as null too, and must be refused.
  if (text.trim() === 'null') return undefined;
  const mappingDetail = parseJson(text);
  const detail = readDetail(readObject({ mappingDetail }, 'mappingDetail') ?? {});
  if (detail.topic === topic) return detail;
  const fault = `the mapping is of the topic ${detail.topic}, not of ${topic}`;
  throw new GantryError('CONFIG_VALUE', fault, { responseCode: ResponseCode.SYSTEM_ERROR });
}
