// Keeps the SQL92 filters of consumer groups, by topic and group (config/consumerFilter.json). Heartbeats register
// them, and pulls use them. The store also writes filter bits into the queues (in "ext units"), which say which groups
// a message matches. The filters are saved because these bits refer to them. The filter of a disconnected group counts
// as dead, but is kept for a day, so that its bits are still valid if the group reconnects. RocketMQ calls this
// ConsumerFilterManager.
//
// A start gives each entry that was alive a deadTime of 30 s ago, or its bornTime if that is later. If an entry has
// another number of bits or of bit positions than the settings give, the whole file counts as empty. An entry is
// removed filterDataCleanTimeSpan after its deadTime.

import {
  errorText,
  type JsonObject,
  newMap,
  type PrettyBean,
  type PrettyDocument,
  PrettyTable,
  prettyJson,
  removeInner,
} from '../../../common/index.ts';
import {
  BloomFilter,
  type BloomFilterData,
  isTagType,
  type Sql92Filter,
  type SubscriptionData,
  setBits,
  type TagFilter,
} from '../../../protocol/filter/index.ts';
import { isRetryTopic, RETRY_GROUP_TOPIC_PREFIX } from '../../../protocol/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { type ConfigDependencies, ConfigManager } from '../../base/config-manager.ts';
import { readInteger, readList, readObject, readTable, readText, toInteger } from '../../base/json-fields.ts';
import { compileExpression, ExpressionFilter, type Prepared, preparedKey, RetryFilter } from './expression-filter.ts';

/**
 * When the file is loaded, a filter that was alive is marked as having been dead for this long. A heartbeat revives it.
 */
const SILENT_AT_LOAD_MS = 30_000;
/** A log line shows at most this many characters of an expression. */
const LOGGED_CHARS = 1024;
const NONE_PREPARED: Prepared = new Map();

/** The filter of one group for one topic. RocketMQ calls this ConsumerFilterData. */
export interface ConsumerFilterData {
  readonly consumerGroup: string;
  readonly topic: string;
  readonly expression: string;
  readonly expressionType: string;
  /** Messages stored after this time, in ms since 1970, have bits for this expression. */
  readonly bornTime: number;
  /** The group disconnected at this time. While it is connected, this is 0 or before `bornTime`. */
  deadTime: number;
  readonly bloomFilterData: BloomFilterData;
  /** The subVersion of the subscription, under the name that RocketMQ's file gives it. */
  clientVersion: number;
  /** Undefined if the file contains an invalid expression. Every message matches then. */
  readonly filter: ExpressionFilter | undefined;
}

type Config = Pick<
  BrokerConfig,
  'enableCalcFilterBitMap' | 'expectConsumerNumUseFilter' | 'maxErrorRateOfBloomFilter' | 'filterDataCleanTimeSpan'
>;

export class ConsumerFilterManager extends ConfigManager {
  readonly #config: Config;
  readonly #bloom: BloomFilter;
  #topics = new Map<string, Map<string, ConsumerFilterData>>();
  readonly #bits: Uint8Array;
  /** The newest store time of a message that has got bits. It is in the future if a master's clock was ahead. */
  #newestMs = 0;
  #prepared: Prepared = NONE_PREPARED;

  /** @throws GantryError CONFIG_VALUE if the settings don't allow a bloom filter. */
  constructor(deps: ConfigDependencies, config: Config) {
    super(deps, 'consumerFilter.json');
    this.#config = config;
    this.#bloom = new BloomFilter(config.maxErrorRateOfBloomFilter, config.expectConsumerNumUseFilter);
    this.#bits = new Uint8Array(this.#bloom.bits / 8);
  }

  find(topic: string, group: string): ConsumerFilterData | undefined {
    return this.#topics.get(topic)?.get(group);
  }

  /**
   * Returns the filter of a pull if `filterSupportRetry` is on. In a retry topic, each message is then checked against
   * the group's filter for the message's original topic.
   */
  retryFilterOf(topic: string, own: TagFilter): TagFilter {
    if (!isRetryTopic(topic)) return own;
    const group = topic.slice(RETRY_GROUP_TOPIC_PREFIX.length);
    return new RetryFilter(own, (retried) => this.find(retried, group)?.filter);
  }

  /**
   * Applies the complete list of a group's subscriptions. Filters for other topics become dead. Unlike in RocketMQ, a
   * lower version replaces a higher one, which may come from a member that has gone.
   */
  register(group: string, subscriptions: readonly SubscriptionData[]): void {
    for (const { topic, subString, expressionType, subVersion } of subscriptions) {
      if (!isTagType(expressionType) && subString !== '') {
        this.#registerOne(topic, group, subString, expressionType, subVersion);
      }
    }
    if (this.#topics.size === 0) return;
    const topics = new Set(subscriptions.map(({ topic }) => topic));
    for (const [topic, groups] of this.#topics) {
      const data = groups.get(group);
      if (data !== undefined && !isDead(data) && !topics.has(topic)) this.#die(data);
    }
  }

  /** Called when the last client of a group has disconnected. Without subscriptions, all its filters become dead. */
  unregister(group: string): void {
    this.register(group, []);
  }

  removeGroup(group: string): void {
    for (const topic of this.#topics.keys()) if (removeInner(this.#topics, topic, group)) this.markChanged();
  }

  /** Removes filters that have been dead for `filterDataCleanTimeSpan`. */
  clean(): void {
    const now = this.deps.clock.now();
    for (const [topic, groups] of this.#topics) {
      for (const [group, data] of groups) {
        if (!isDead(data) || now - data.deadTime < this.#config.filterDataCleanTimeSpan) continue;
        groups.delete(group);
        this.markChanged();
        this.deps.logger.info(`the filter of group ${group} for ${topic} is forgotten: it has been gone too long`);
      }
      if (groups.size === 0) this.#topics.delete(topic);
    }
  }

  /**
   * Returns the filter bits of a message: those of each group whose filter matches, or undefined if no group filters
   * the topic. The returned bytes are reused by the next call. RocketMQ calls this CommitLogDispatcherCalcBitMap.
   */
  bitsOf(topic: string, bytes: Uint8Array, start: number, end: number, storeTimestamp = 0): Uint8Array | undefined {
    if (!this.#config.enableCalcFilterBitMap) return undefined;
    const groups = this.#topics.get(topic);
    if (groups === undefined || groups.size === 0) return undefined;
    this.#newestMs = Math.max(this.#newestMs, storeTimestamp);
    const bits = this.#bits.fill(0);
    for (const { filter, bloomFilterData } of groups.values()) {
      if (filter?.matches(bytes, start, end)) setBits(bits, bloomFilterData.bitPos);
    }
    return bits;
  }

  /** Returns a group's filter in Java's JSON, for request 321. */
  describe(topic: string, group: string): string {
    const data = this.find(topic, group);
    return data === undefined ? 'null' : prettyJson(beanOf(data));
  }

  /** Returns whether a subscription needs no compiling, because the table has the same expression. */
  has(group: string, { topic, subString, expressionType }: SubscriptionData): boolean {
    const old = this.find(topic, group);
    return old?.expression === subString && old.expressionType === expressionType;
  }

  /** Runs `register` with expressions that were compiled in advance. */
  withPrepared<T>(prepared: Prepared, register: () => T): T {
    this.#prepared = prepared;
    try {
      return register();
    } finally {
      this.#prepared = NONE_PREPARED;
    }
  }

  #registerOne(topic: string, group: string, expression: string, type: string, version: number): void {
    const old = this.find(topic, group);
    const bloomFilterData = this.#bloom.of(group, topic);
    const same =
      old !== undefined &&
      old.expression === expression &&
      old.expressionType === type &&
      JSON.stringify(old.bloomFilterData) === JSON.stringify(bloomFilterData);
    if (same) {
      if (old.clientVersion !== version) this.markChanged();
      old.clientVersion = version;
      if (isDead(old)) this.#live(old);
      return;
    }
    const { clock, logger } = this.deps;
    const program = this.#compile(topic, group, type, expression);
    if (program === undefined) {
      // As in RocketMQ, the old filter is removed, so that pulls report the error.
      if (old !== undefined && this.#topics.get(topic)!.delete(group)) this.markChanged();
      return;
    }
    const groups = this.#topics.getOrInsertComputed(topic, newMap);
    const bornTime = Math.max(clock.now(), this.#newestMs);
    groups.set(group, {
      consumerGroup: group,
      topic,
      expression,
      expressionType: type,
      bornTime,
      deadTime: 0,
      bloomFilterData,
      clientVersion: version,
      filter: new ExpressionFilter(program, bornTime, bloomFilterData),
    });
    this.markChanged();
    logger.info(`group ${group} filters ${topic} by ${JSON.stringify(expression.slice(0, LOGGED_CHARS))}`);
  }

  #compile(
    topic: string,
    group: string,
    type: string,
    expression: string,
    maxLength?: number,
  ): Sql92Filter | undefined {
    try {
      const ready = this.#prepared.get(preparedKey(type, expression));
      if (ready instanceof Error) throw ready;
      return ready ?? compileExpression(type, expression, maxLength);
    } catch (error) {
      this.deps.logger.error(
        `the expression ${JSON.stringify(expression.slice(0, LOGGED_CHARS))} of group ${group} for ${topic} cannot be read: ${errorText(error)}`,
      );
      return undefined;
    }
  }

  #die(data: ConsumerFilterData): void {
    data.deadTime = Math.max(this.deps.clock.now(), data.bornTime);
    this.markChanged();
  }

  #live(data: ConsumerFilterData): void {
    data.deadTime = 0;
    this.markChanged();
  }

  protected override document(): PrettyDocument {
    return { filterDataByTopic: PrettyTable.of(this.#topics, filtersOf) };
  }

  protected override decode(json: JsonObject): void {
    const topics = new Map<string, Map<string, ConsumerFilterData>>();
    for (const [topic, ofTopic] of readTable(json, 'filterDataByTopic', (found) => found)) {
      const groups = new Map(readTable(ofTopic, 'groupFilterData', (entry, group) => this.#read(topic, group, entry)));
      if (groups.size > 0) topics.set(topic, groups);
    }
    const all = [...topics.values()].flatMap((groups) => [...groups.values()]);
    if (!all.every(({ bloomFilterData }) => this.#bloom.isValid(bloomFilterData))) {
      // The settings of the bloom filter have changed, so the bits that are stored with messages mean something else.
      // As in RocketMQ, all filters are dropped. They are registered again with a new `bornTime`, and so ignore the old
      // bits.
      this.deps.logger.info(`${this.path} was written with other bits (maxErrorRateOfBloomFilter): it is not used`);
      topics.clear();
    }
    this.#topics = topics;
  }

  #read(topic: string, group: string, json: JsonObject): ConsumerFilterData {
    const expression = readText(json, 'expression') ?? '';
    const expressionType = readText(json, 'expressionType') ?? '';
    const bornTime = readInteger(json, 'bornTime') ?? 0;
    const bloom = readObject(json, 'bloomFilterData') ?? {};
    const bloomFilterData = {
      bitNum: readInteger(bloom, 'bitNum') ?? 0,
      bitPos: (readList(bloom, 'bitPos') ?? []).map((position) => toInteger(position, 'bitPos')),
    };
    const dead = readInteger(json, 'deadTime') ?? 0;
    const silentSince = Math.max(bornTime, this.deps.clock.now() - SILENT_AT_LOAD_MS);
    // There is no limit on the length here, since an expression in the file was accepted before.
    const program = this.#compile(topic, group, expressionType, expression, Number.POSITIVE_INFINITY);
    return {
      consumerGroup: group,
      topic,
      expression,
      expressionType,
      bornTime,
      deadTime: dead === 0 ? silentSince : dead,
      bloomFilterData,
      clientVersion: readInteger(json, 'clientVersion') ?? 0,
      filter: program && new ExpressionFilter(program, bornTime, bloomFilterData),
    };
  }
}

function isDead(data: ConsumerFilterData): boolean {
  return data.deadTime >= data.bornTime;
}

function filtersOf(groups: ReadonlyMap<string, ConsumerFilterData>, topic: string): PrettyBean {
  return { groupFilterData: new Map([...groups].map(([group, data]) => [group, beanOf(data)])), topic };
}

function beanOf(data: ConsumerFilterData): PrettyBean {
  const { bloomFilterData, bornTime, clientVersion, consumerGroup, deadTime, expression, expressionType, topic } = data;
  return {
    bloomFilterData: { bitNum: bloomFilterData.bitNum, bitPos: bloomFilterData.bitPos },
    bornTime,
    clientVersion,
    consumerGroup,
    dead: isDead(data),
    deadTime,
    expression,
    expressionType,
    topic,
  };
}
