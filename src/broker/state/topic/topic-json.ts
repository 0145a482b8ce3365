// Conversion between a topic's configuration and its JSON form, which config/topics.json, requests and responses share.

import type { JsonObject, PrettyBean } from '../../../common/index.ts';
import { readBoolean, readInt32, readStringMap, readText } from '../../base/json-fields.ts';
import { TopicConfig } from './topic-config.ts';

export function topicFields(topic: TopicConfig): PrettyBean {
  return {
    attributes: topic.attributes,
    order: topic.order,
    perm: topic.perm,
    readQueueNums: topic.readQueueNums,
    topicFilterType: topic.topicFilterType,
    topicName: topic.topicName,
    topicSysFlag: topic.topicSysFlag,
    writeQueueNums: topic.writeQueueNums,
  };
}

/**
 * Reads the topic `name` from a JSON object. Missing fields get RocketMQ's defaults.
 * @throws GantryError CONFIG_FILE if a field has the wrong type
 */
export function readTopicConfig(json: JsonObject, name: string): TopicConfig {
  const defaults = new TopicConfig(name);
  return defaults.with({
    readQueueNums: readInt32(json, 'readQueueNums') ?? defaults.readQueueNums,
    writeQueueNums: readInt32(json, 'writeQueueNums') ?? defaults.writeQueueNums,
    perm: readInt32(json, 'perm') ?? defaults.perm,
    topicFilterType: readText(json, 'topicFilterType') ?? defaults.topicFilterType,
    topicSysFlag: readInt32(json, 'topicSysFlag') ?? defaults.topicSysFlag,
    order: readBoolean(json, 'order') ?? defaults.order,
    attributes: readStringMap(json, 'attributes'),
  });
}
