// Handles UPDATE_AND_CREATE_STATIC_TOPIC (513), which mqadmin's updateStaticTopic and remappingStaticTopic send to
// every broker concerned. Topic and mapping are on disk before the response. Unlike Gantry, RocketMQ keeps the topic
// even if the mapping is refused.

import { GantryError } from '../../../common/index.ts';
import { parseJson, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { readObject } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry, NO_REMARK_SET } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { readDetail, type TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import { filterTypeIn, queueFieldsIn, queuesFault, refuseIfInvalid, topicFault } from './topic-admin.ts';

type Context = Pick<BrokerContext, 'config' | 'mappings' | 'topics'>;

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
  const checked = detail && mappings.checked(detail, header.bool('force', false));
  // The mapping must be stored first, because the topic's registration with name servers includes it.
  if (checked !== undefined) mappings.update(checked);
  answerLater(request, async (responder) => {
    await mappings.saved();
    await topics.update([{ topic, attributes: new Map() }]);
    responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET);
  });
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
