// A cache of topics for sends, keyed by the name's bytes in the request. An entry is refreshed when the topic table
// changes. Unknown names are not cached, because a client could fill the memory with them.

import { ByteTable, copyBytes } from '../../../common/index.ts';
import { copy } from '../../../message/index.ts';
import { isLightQueue, isNotAllowedSendTopic, isRetryTopic, topicNameFault } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import type { ConsumeQueue } from '../../../store/index.ts';
import { TrafficCount } from '../../base/traffic-stats.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { expectedType } from '../../state/topic/message-type.ts';
import { Perm, type TopicConfig } from '../../state/topic/topic-config.ts';
import type { SendHeader } from './send-header.ts';

type Context = Pick<BrokerContext, 'config' | 'mappings' | 'store' | 'topics' | 'traffic'>;

/** The topic data that sends need, looked up by the name's bytes. */
export interface SendTopic {
  /** The topic's config and its most used fields. They are reloaded when the table's version changes. */
  config: TopicConfig | undefined;
  version: number;
  queueNums: number;
  isMultiTag: boolean;
  /** True for a compacted topic, which can't keep messages without a key. */
  needsKey: boolean;
  /** The topic's queues in the store, kept here to save a look-up for each send. */
  queues: readonly ConsumeQueue[] | undefined;
  readonly name: string;
  readonly bytes: Uint8Array;
  /** The refusal, if the topic's name forbids sending to it or creating it. */
  fault: { code: number; remark: string } | undefined;
  readonly isRetry: boolean;
  /** Only a static topic has a mapping of its logic queues. */
  mapping: TopicQueueMappingDetail | undefined;
  /** Its messages must have this type. If it is undefined, any type is allowed. */
  expectedType: string | undefined;
  /** Counts the sends to the topic. Until the topic exists, this counter is not part of the statistics. */
  puts: TrafficCount;
}

export class SendTopics {
  readonly #context: Context;
  readonly #topics = new ByteTable<SendTopic>();
  /** The buffers for the current topic's name, indexed by length. */
  readonly #names: Uint8Array[] = [];
  #lastText = { name: '', bytes: Buffer.alloc(0) };

  constructor(context: Context) {
    this.#context = context;
  }

  find(header: SendHeader): SendTopic {
    const start = header.topicStart;
    if (start < 0) {
      const name = header.topic;
      if (name !== this.#lastText.name) this.#lastText = { name, bytes: Buffer.from(name, 'utf8') };
      const { bytes } = this.#lastText;
      return this.topicOf(bytes, 0, bytes.length);
    }
    return this.topicOf(header.buffer, start, header.topicEnd);
  }

  /** Returns the up-to-date entry for the topic name at [start, end). */
  topicOf(bytes: Uint8Array, start: number, end: number): SendTopic {
    const topic = this.#topics.find(bytes, start, end) ?? this.#add(bytes, start, end);
    if (topic.version !== this.#context.topics.version) this.refresh(topic);
    return topic;
  }

  #add(bytes: Uint8Array, start: number, end: number): SendTopic {
    const own = copyBytes(bytes, start, end);
    const name = Buffer.from(own).toString('utf8');
    // Fields that every send reads come first. With thousands of topics, each extra cache line that a send reads is a
    // cache miss.
    const topic: SendTopic = {
      version: -1,
      config: undefined,
      queueNums: 0,
      queues: undefined,
      puts: new TrafficCount(),
      fault: nameFault(name),
      mapping: undefined,
      expectedType: undefined,
      isMultiTag: false,
      needsKey: false,
      bytes: own,
      name,
      isRetry: isRetryTopic(name),
    };
    // Light queues are not cached either. Every light queue name is treated as an existing topic, so these names could
    // fill the memory too.
    const isKept = topic.fault === undefined && !isLightQueue(name) && this.#context.topics.has(name);
    if (isKept) this.#topics.add(topic, own);
    else this.#topics.lookFirstAt(topic, own);
    return topic;
  }

  /**
   * Returns the bytes of the topic's name in a reused buffer. They are copied from the request, which is in the CPU
   * cache. With many topics, reading `topic.bytes` instead would usually be a cache miss.
   */
  nameOf(header: SendHeader, topic: SendTopic): Uint8Array {
    const start = header.topicStart;
    if (start < 0) return topic.bytes;
    const length = header.topicEnd - start;
    const name = this.#names[length] ?? new Uint8Array(length);
    this.#names[length] = name;
    copy(header.buffer, start, header.topicEnd, name, 0);
    return name;
  }

  /**
   * Reloads an entry from the table of topics. Its `config` is undefined if the topic doesn't exist or is not saved
   * yet.
   */
  refresh(topic: SendTopic): void {
    const { topics } = this.#context;
    const config = topics.isUnsaved(topic.name) ? undefined : topics.select(topic.name);
    topic.config = config;
    topic.version = topics.version;
    topic.fault = nameFault(topic.name) ?? diskFault(topics.creationFault(topic.name));
    topic.queueNums = config === undefined ? 0 : Math.max(config.writeQueueNums, config.readQueueNums);
    topic.queues = config === undefined ? undefined : this.#context.store.queuesOf(topic.name);
    if (config !== undefined) topic.puts = this.#context.traffic.puts.of(topic.name);
    topic.needsKey = config?.isCompacted === true;
    topic.isMultiTag = config?.topicFilterType === 'MULTI_TAG';
    topic.expectedType = config === undefined ? undefined : expectedType(this.#context.config, config);
    topic.mapping = this.#context.mappings.find(topic.name);
  }

  /** Creates the topic of a send, if that is allowed. An existing topic is returned unchanged. */
  create(request: Request, header: SendHeader, topic: SendTopic): TopicConfig | undefined {
    const { topics } = this.#context;
    let topicSysFlag = 0;
    if (header.unitMode) topicSysFlag = topic.isRetry ? 2 : 1;
    const created = topics.createInSend(
      topic.name,
      header.defaultTopic,
      request.channel.remoteAddress,
      header.defaultTopicQueueNums,
      topicSysFlag,
    );
    if (created !== undefined || !topic.isRetry) return created;
    return topics.createInSendBack(topic.name, 1, Perm.READ | Perm.WRITE, false, topicSysFlag);
  }
}

function diskFault(remark: string | undefined): SendTopic['fault'] {
  return remark === undefined ? undefined : { code: ResponseCode.INVALID_PARAMETER, remark };
}

function nameFault(name: string): SendTopic['fault'] {
  const fault = topicNameFault(name);
  if (fault !== undefined) return { code: ResponseCode.INVALID_PARAMETER, remark: fault };
  if (isNotAllowedSendTopic(name)) {
    return { code: ResponseCode.NO_PERMISSION, remark: `Sending message to topic[${name}] is forbidden.` };
  }
  return undefined;
}
