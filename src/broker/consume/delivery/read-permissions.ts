// Checks whether the settings of the broker, the topic and the group allow a read. Each rule is implemented once, here.
// RocketMQ repeats the rules in each processor, in a different order and with different error texts. Clients can see
// those differences, so a `ReadWay` describes them for each kind of request.

import type { Clock } from '../../../common/index.ts';
import { MAX_POP_MESSAGES } from '../../../message/index.ts';
import { type ExtFields, ResponseCode } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import { byBrokerPermission, byTopicPermission, missingGroup, suspendedGroup } from '../../state/refusal-remarks.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import { deletedGroup } from '../../state/subscription/subscription-group-manager.ts';
import { isReadable, type TopicConfig } from '../../state/topic/topic-config.ts';

/** The field forbiddenType of a refusal says whose setting forbids a pull. RocketMQ calls this ForbiddenType. */
export const Forbidden = { BROKER: 1, GROUP: 2, TOPIC: 3, BROADCASTING: 4, SUBSCRIPTION: 5 } as const;

export interface ReadRefusal {
  readonly code: number;
  readonly remark: string;
  readonly fields?: ExtFields;
}

/** What a request wants to read, and who asks. */
export interface AskedRead {
  readonly group: string;
  /** The topic in the request. The queue that is read may be a light queue, or one of a retry topic. */
  readonly askedTopic: string;
  /** The queue to read. The id -1 stands for any queue, except in a pull. */
  readonly queueId: number;
  readonly channel: { readonly remoteAddress: string };
  /**
   * A pop must set these: the most messages that it wants, and the wall-clock time in ms at which its long poll ends.
   */
  readonly maxMessages?: number;
  readonly deadline?: number;
}

/** Describes one kind of reading request, such as a pull, a pop or a peek. */
export interface ReadWay {
  readonly code: number;
  readonly kind: 'pull' | 'pop' | 'look';
  /** Whether the request reads the queues of lite topics, instead of the queues of the topic that it names. */
  readonly isLite: boolean;
  /**
   * How an unknown group is treated: it is created, it is assumed to have the default settings, or the request is
   * refused. The first two require that the broker may create groups.
   */
  readonly unknownGroup: 'create' | 'assume' | 'refuse';
  /**
   * The header fields to send with a refusal. RocketMQ always sends the numeric and boolean fields of a response
   * header, even in a refusal, so they are listed here with default values.
   */
  readonly noFields: ExtFields;
  /**
   * Extra checks for this kind of request. Each runs after the common checks of the broker, the topic or the group
   * respectively.
   */
  readonly checkBroker?: (config: BrokerConfig) => ReadRefusal | undefined;
  readonly checkTopic?: (topic: TopicConfig) => ReadRefusal | undefined;
  readonly checkGroup?: (group: SubscriptionGroupConfig, asked: AskedRead) => ReadRefusal | undefined;
}

export interface PermissionDependencies extends Pick<ConsumptionTables, 'groups' | 'topics'> {
  readonly config: BrokerConfig;
  readonly peerClock: Clock;
}

/**
 * As in RocketMQ, a pop is refused as timed out only if it arrives more than this long after the end of its polling
 * time.
 */
const LATE_MS = 500;
/**
 * A pop may wait for memory this long beyond its deadline. That is less than LATE_MS, so the pop is not refused as too
 * late when it resumes.
 */
export const OVERTIME_MS: number = LATE_MS / 2;
const VERBS = { pull: 'pulling', pop: 'pop', look: 'peeking' } as const;

export class ReadPermissions {
  /** If `refusalOf` allows a read, it leaves the settings of its topic and group here, until the next call. */
  topic!: TopicConfig;
  group!: SubscriptionGroupConfig;
  readonly #deps: PermissionDependencies;

  constructor(deps: PermissionDependencies) {
    this.#deps = deps;
  }

  /**
   * Checks the settings of the broker, the topic and the group, in the same order as RocketMQ. Returns undefined if the
   * read is allowed.
   */
  refusalOf(way: ReadWay, asked: AskedRead): ReadRefusal | undefined {
    if (way.kind === 'pull') {
      return this.#ofBroker(way, asked) ?? this.#ofGroup(way, asked) ?? this.#ofTopic(way, asked);
    }
    return this.#ofBroker(way, asked) ?? this.#ofTopic(way, asked) ?? this.#ofGroup(way, asked);
  }

  /**
   * Checks a read again after it has waited. If its group was deleted meanwhile, the read is refused instead of
   * creating the group again.
   */
  refusalAfterWait(way: ReadWay, asked: AskedRead): ReadRefusal | undefined {
    const deleted = way.unknownGroup === 'create' ? deletedGroup(this.#deps.groups, asked.group) : undefined;
    return deleted ?? this.refusalOf(way, asked);
  }

  #ofBroker(way: ReadWay, asked: AskedRead): ReadRefusal | undefined {
    const { config, peerClock } = this.#deps;
    const lateMs = way.kind === 'pop' ? peerClock.now() - asked.deadline! : 0;
    if (lateMs > LATE_MS) {
      const remark = `the broker[${config.brokerIP1}] pop message is timeout too much`;
      const detail = way.isLite ? '' : ` (${lateMs} ms behind the end of its time)`;
      return { code: ResponseCode.POLLING_TIMEOUT, remark: remark + detail };
    }
    if (!isReadable(config.brokerPermission)) {
      const remark = `the broker[${config.brokerIP1}] ${VERBS[way.kind]} message is forbidden`;
      return forbidden(way, byBrokerPermission(remark, config), Forbidden.BROKER);
    }
    if (way.kind === 'pop' && asked.maxMessages! > MAX_POP_MESSAGES) {
      const remark = `the broker[${config.brokerIP1}] pop message's num is greater than ${MAX_POP_MESSAGES}`;
      return { code: ResponseCode.INVALID_PARAMETER, remark };
    }
    return way.checkBroker?.(config);
  }

  #ofTopic(way: ReadWay, { askedTopic: name, channel, queueId }: AskedRead): ReadRefusal | undefined {
    const topic = this.#deps.topics.select(name);
    const gap = way.isLite ? ' ' : '';
    if (topic === undefined) {
      return { code: ResponseCode.TOPIC_NOT_EXIST, remark: `topic${gap}[${name}] not exist, apply first please!` };
    }
    if (!isReadable(topic.perm)) {
      const remark = `the topic${gap}[${name}] ${way.kind === 'pull' ? VERBS.pull : VERBS.look} message is forbidden`;
      return forbidden(way, byTopicPermission(remark, topic), Forbidden.TOPIC);
    }
    if (queueId >= topic.readQueueNums || (queueId < 0 && way.kind === 'pull')) {
      return { code: ResponseCode.INVALID_PARAMETER, remark: illegalQueue(queueId, topic, channel.remoteAddress) };
    }
    this.topic = topic;
    return way.checkTopic?.(topic);
  }

  #ofGroup(way: ReadWay, asked: AskedRead): ReadRefusal | undefined {
    const name = asked.group;
    const group = this.#findGroup(way, name);
    if (group === undefined) {
      const remark =
        way.unknownGroup === 'refuse'
          ? `subscription group [${name}] not exist`
          : missingGroup(name, this.#deps.groups.creationFault(name));
      return { code: ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, remark };
    }
    if (!group.consumeEnable) return forbidden(way, suspendedGroup(name), Forbidden.GROUP);
    this.group = group;
    return way.checkGroup?.(group, asked);
  }

  #findGroup({ unknownGroup }: ReadWay, name: string): SubscriptionGroupConfig | undefined {
    const { groups } = this.#deps;
    if (unknownGroup === 'create') return groups.findOrCreate(name);
    return unknownGroup === 'assume' ? groups.findOrDefault(name) : groups.find(name);
  }
}

function forbidden(way: ReadWay, remark: string, forbiddenType: number): ReadRefusal {
  return { code: ResponseCode.NO_PERMISSION, remark, fields: way.kind === 'pull' ? { forbiddenType } : way.noFields };
}

export function illegalQueue(queueId: number, topic: TopicConfig, peer: string): string {
  return `queueId[${queueId}] is illegal, topic:[${topic.topicName}] topicConfig.readQueueNums:[${topic.readQueueNums}] consumer:[${peer}]`;
}
