// Defines the configuration of one topic, and what its permission bits allow. RocketMQ calls it TopicConfig. A
// TopicConfig is never modified: an update puts a new object into the table. So code that keeps one can detect a change
// by comparing objects, or by the table's `version`.

import { sameEntries } from '../../../common/index.ts';
import { DEDUPLICATION_ATTRIBUTE, Perm, parseIdBrokers, permText, TopicSysFlag } from '../../../protocol/index.ts';

export { Perm, TopicSysFlag };

export function isReadable(perm: number): boolean {
  return (perm & Perm.READ) !== 0;
}

export function isWriteable(perm: number): boolean {
  return (perm & Perm.WRITE) !== 0;
}

export function isInherited(perm: number): boolean {
  return (perm & Perm.INHERIT) !== 0;
}

/**
 * A topic may have at most this many queues. A limit is needed because some requests visit every queue, and clients
 * visit every queue that a route lists. Unlike Gantry, RocketMQ has no limit.
 */
export const MAX_QUEUES = 65_536;

/** Returns why a number of queues is not allowed, or undefined. */
export function queueNumsFault(name: string, value: number): string | undefined {
  if (value >= 0 && value <= MAX_QUEUES) return undefined;
  return `${name} is ${value}, a topic has 0 to ${MAX_QUEUES} queues`;
}

/** The fields of a new topic. Missing ones get RocketMQ's defaults (16 queues, read and write). */
export interface TopicConfigFields {
  readQueueNums?: number;
  writeQueueNums?: number;
  perm?: number;
  topicFilterType?: string;
  topicSysFlag?: number;
  order?: boolean;
  attributes?: ReadonlyMap<string, string>;
}

const NO_ATTRIBUTES: ReadonlyMap<string, string> = new Map();

export class TopicConfig {
  readonly topicName: string;
  readonly readQueueNums: number;
  readonly writeQueueNums: number;
  readonly perm: number;
  /** The type is SINGLE_TAG or MULTI_TAG. */
  readonly topicFilterType: string;
  readonly topicSysFlag: number;
  readonly order: boolean;
  /** Names without the `+` or `-` that requests put before them. */
  readonly attributes: ReadonlyMap<string, string>;
  /**
   * Whether its ConsumeQueues are batch queues (attribute queue.type). RocketMQ calls this
   * QueueTypeUtils#isBatchCq.
   */
  readonly isBatchQueue: boolean;
  /**
   * Whether only the newest message of each key is kept (attribute cleanup.policy). RocketMQ calls this
   * CleanupPolicyUtils#isCompaction.
   */
  readonly isCompacted: boolean;
  /** The brokers that share the topic's deduplication ids, or undefined if it accepts none. */
  readonly idBrokers: readonly string[] | undefined;

  constructor(topicName: string, fields: TopicConfigFields = {}) {
    this.topicName = topicName;
    this.readQueueNums = fields.readQueueNums ?? 16;
    this.writeQueueNums = fields.writeQueueNums ?? 16;
    this.perm = fields.perm ?? Perm.READ | Perm.WRITE;
    this.topicFilterType = fields.topicFilterType ?? 'SINGLE_TAG';
    this.topicSysFlag = fields.topicSysFlag ?? 0;
    this.order = fields.order ?? false;
    this.attributes = fields.attributes ?? NO_ATTRIBUTES;
    this.isBatchQueue = this.attributes.get('queue.type') === 'BatchCQ';
    this.isCompacted = this.attributes.get('cleanup.policy') === 'COMPACTION';
    this.idBrokers = parseIdBrokers(this.attributes.get(DEDUPLICATION_ATTRIBUTE));
  }

  with(fields: TopicConfigFields): TopicConfig {
    return new TopicConfig(this.topicName, {
      readQueueNums: fields.readQueueNums ?? this.readQueueNums,
      writeQueueNums: fields.writeQueueNums ?? this.writeQueueNums,
      perm: fields.perm ?? this.perm,
      topicFilterType: fields.topicFilterType ?? this.topicFilterType,
      topicSysFlag: fields.topicSysFlag ?? this.topicSysFlag,
      order: fields.order ?? this.order,
      attributes: fields.attributes ?? this.attributes,
    });
  }

  /** Returns the text that Java's toString gives; some error messages contain it. */
  toString(): string {
    const attributes = [...this.attributes].map(([name, value]) => `${name}=${value}`).join(', ');
    return (
      `TopicConfig [topicName=${this.topicName}, readQueueNums=${this.readQueueNums}, ` +
      `writeQueueNums=${this.writeQueueNums}, perm=${permText(this.perm)}, topicFilterType=${this.topicFilterType}, ` +
      `topicSysFlag=${this.topicSysFlag}, order=${this.order}, attributes={${attributes}}]`
    );
  }

  equals(other: TopicConfig): boolean {
    return (
      this.topicName === other.topicName &&
      this.readQueueNums === other.readQueueNums &&
      this.writeQueueNums === other.writeQueueNums &&
      this.perm === other.perm &&
      this.topicFilterType === other.topicFilterType &&
      this.topicSysFlag === other.topicSysFlag &&
      this.order === other.order &&
      sameEntries(this.attributes, other.attributes)
    );
  }
}
