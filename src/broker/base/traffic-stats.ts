// Keeps the statistics of each topic and group over the last minute, hour and day, for VIEW_BROKER_STATS_DATA
// and the rates in tools. Code that handles messages only adds to plain numbers; samples are taken periodically.
//
// RocketMQ has this in BrokerStatsManager, LmqBrokerStatsManager, StatsItemSet and StatsItem. Two of its statistics are
// missing, since they would need a clock and a table lookup for each message: TOPIC_PUT_LATENCY and GROUP_GET_LATENCY.
// Others stay empty, as they do in RocketMQ: GROUP_GET_FROM_DISK_..., BROKER_GET_FROM_DISK_..., DLQ_PUT_NUMS and
// COMMERCIAL_...

import { type Clock, InTurns, MINUTE_MS, memoizeByNames, type Timer } from '../../common/index.ts';
import { isLightQueue, LIGHT_QUEUE_PREFIX, SCHEDULE_TOPIC } from '../../protocol/index.ts';

/** Totals since startup. */
export class TrafficCount {
  messages = 0;
  bytes = 0;
  requests = 0;
}

/**
 * The group under which deliveries from delay levels are counted. RocketMQ calls this
 * MixAll.SCHEDULE_CONSUMER_GROUP.
 */
const SCHEDULE_CONSUMER = 'SCHEDULE_CONSUMER';
/** As in RocketMQ, a maxStatsIdleTimeInMinutes of 10 or less is replaced by 30. */
const MIN_IDLE_MINUTES = 10;
const MIN_IDLE_KEPT_MINUTES = 30;

/** Values over a period. RocketMQ calls this BrokerStatsItem. */
export interface TrafficRate {
  readonly sum: number;
  /** The amount per second. */
  readonly tps: number;
  /** The amount per request. */
  readonly avgpt: number;
}

/** RocketMQ calls this BrokerStatsData. */
export interface TrafficView {
  readonly statsDay: TrafficRate;
  readonly statsHour: TrafficRate;
  readonly statsMinute: TrafficRate;
}

/** Dead letters are counted under at most this many keys. The length of a key is limited too. */
const MAX_DEAD_LETTERS = 10_000;
const MAX_DEAD_LETTER_LENGTH = 1024;

type Measure = 'messages' | 'bytes';

/** The intervals and numbers of samples for a minute, an hour and a day. */
const SPANS = [
  { everyMs: 10_000, samples: 7 },
  { everyMs: 600_000, samples: 7 },
  { everyMs: 3_600_000, samples: 25 },
] as const;
const MINUTE = 0;
const HOUR = 1;
const DAY = 2;

interface Sample {
  readonly atMs: number;
  readonly messages: number;
  readonly bytes: number;
  readonly requests: number;
}

class TrafficItem {
  readonly count = new TrafficCount();
  /** True if it was idle for too long and is no longer shown. */
  hidden = false;
  /** Each period has a list, with the oldest sample first. */
  readonly #samples: readonly Sample[][] = SPANS.map(() => []);
  /** The totals at the last change, and when that was noticed. */
  #lastMessages = 0;
  #lastRequests = 0;
  #movedAt = -1;
  #hiddenBytes = 0;

  sample(span: number, now: number): void {
    const { messages, bytes, requests } = this.count;
    if (this.#movedAt < 0 || messages !== this.#lastMessages || requests !== this.#lastRequests) {
      if (this.hidden) this.#begin(now);
      this.#movedAt = now;
      this.#lastMessages = messages;
      this.#lastRequests = requests;
    }
    if (this.hidden) return;
    const list = this.#samples[span]!;
    const { everyMs, samples } = SPANS[span]!;
    if (list.length === 0) list.push({ atMs: now - everyMs, messages: 0, bytes: 0, requests: 0 });
    list.push({ atMs: now, messages, bytes, requests });
    if (list.length > samples) list.shift();
  }

  /**
   * Shows a hidden item again. Each period starts from the totals at the time of hiding, so that old traffic doesn't
   * count.
   */
  #begin(now: number): void {
    this.hidden = false;
    const atMs = now - SPANS[MINUTE].everyMs;
    const before = { atMs, messages: this.#lastMessages, bytes: this.#hiddenBytes, requests: this.#lastRequests };
    for (const list of this.#samples) list.push(before);
  }

  /** Hides the item and drops its samples, if it was idle for this long. */
  hideIfIdle(now: number, idleMs: number): void {
    if (this.hidden || now - this.#movedAt <= idleMs) return;
    this.hidden = true;
    this.#hiddenBytes = this.count.bytes;
    for (const list of this.#samples) list.length = 0;
  }

  rate(span: number, of: Measure): TrafficRate {
    const list = this.#samples[span]!;
    const first = list[0];
    const last = list.at(-1);
    if (first === undefined || last === undefined) return { avgpt: 0, sum: 0, tps: 0 };
    const sum = last[of] - first[of];
    const requests = last.requests - first.requests;
    return { avgpt: requests > 0 ? sum / requests : 0, sum, tps: (sum * 1000) / (last.atMs - first.atMs) };
  }
}

/**
 * Keeps statistics of one kind, by topic or by `topic@group`. Functions that visit all of them are generators, so that
 * they run in steps (InTurns).
 */
export class TrafficSet {
  readonly #items = new Map<string, TrafficItem>();

  /** Returns the counter for a key. It may be kept while the topic or group exists. */
  of(key: string): TrafficCount {
    return this.#items.getOrInsertComputed(key, newItem).count;
  }

  find(key: string): TrafficCount | undefined {
    return this.#items.get(key)?.count;
  }

  *entries(): Generator<[string, TrafficCount]> {
    for (const [key, item] of this.#items) yield [key, item.count];
  }

  has(key: string): boolean {
    return this.#items.has(key);
  }

  get size(): number {
    return this.#items.size;
  }

  /** Messages per second in the last minute. */
  tps(key: string): number {
    return this.#items.get(key)?.rate(MINUTE, 'messages').tps ?? 0;
  }

  view(key: string, of: Measure): TrafficView | undefined {
    const item = this.#items.get(key);
    if (item === undefined || item.hidden) return undefined;
    return { statsDay: item.rate(DAY, of), statsHour: item.rate(HOUR, of), statsMinute: item.rate(MINUTE, of) };
  }

  /** Adds up the messages over all selected keys. */
  *sum(isChosen: (key: string) => boolean): Generator<undefined, number> {
    let sum = 0;
    for (const [key, item] of this.#items) {
      if (isChosen(key)) sum += item.count.messages;
      yield;
    }
    return sum;
  }

  *sample(span: number, now: number): Generator<undefined, void> {
    for (const item of this.#items.values()) {
      item.sample(span, now);
      yield;
    }
  }

  /** Hides statistics that were idle for this long. Their counters still work. RocketMQ calls this cleanResource. */
  *hideIdle(now: number, idleMs: number): Generator<undefined, void> {
    for (const item of this.#items.values()) {
      item.hideIfIdle(now, idleMs);
      yield;
    }
  }

  /** Counts an event, or a duration in ms. */
  add(key: string, value = 1): void {
    const count = this.of(key);
    count.messages += value;
    count.requests++;
  }

  /** Removes keys that no longer exist. */
  *keep(exists: (key: string) => boolean): Generator<undefined, void> {
    for (const key of this.#items.keys()) {
      if (!exists(key)) this.#items.delete(key);
      yield;
    }
  }
}

/** The data that TrafficStats needs from the rest of the broker. */
export interface TrafficSource {
  /** The key of the broker's own statistics. */
  readonly clusterName: string;
  /** Read at each use, since most of these settings can change. */
  readonly config: {
    readonly enableDetailStat: boolean;
    readonly autoDeleteUnusedStats: boolean;
    readonly maxStatsIdleTimeInMinutes: number;
    readonly enableLmqStats: boolean;
  };
  total(): { readonly putMessages: number; readonly getMessages: number };
  hasTopic(topic: string): boolean;
  isSystemTopic(topic: string): boolean;
  /** Whether a group has offsets in a topic or its lite topics. `key`: `topic@group`. */
  hasOffsets(key: string): boolean;
}

export class TrafficStats {
  /** Counts sends by topic. */
  readonly puts: TrafficSet = new TrafficSet();
  /** Pulls, and messages sent back after failures, by `topic@group`. */
  readonly gets: TrafficSet = new TrafficSet();
  readonly sendBacks: TrafficSet = new TrafficSet();
  /** Messages delivered to pops, and acknowledged ones, by `topic@group`. */
  readonly checkPoints: TrafficSet = new TrafficSet();
  readonly acks: TrafficSet = new TrafficSet();
  /** Messages moved to a dead-letter topic, by `owner@topic@group@SEND_BACK_TO_DLQ`. */
  readonly #deadLetters = new TrafficSet();
  /** This adds up the ms that registering clients took, by cluster. */
  readonly consumerRegistrations: TrafficSet = new TrafficSet();
  readonly producerRegistrations: TrafficSet = new TrafficSet();
  /** Counts opened (CONNECT) and closed (CLOSE) connections. */
  readonly channels: TrafficSet = new TrafficSet();
  /**
   * These count the queues of delay levels, by `topic@queueId` and `topic@queueId@group`. As in RocketMQ, no other
   * queues are counted.
   */
  readonly #queuePuts = new TrafficSet();
  readonly #queueGets = new TrafficSet();
  readonly #brokerPuts = new TrafficSet();
  readonly #brokerGets = new TrafficSet();
  readonly #brokerPutsOfUsers = new TrafficSet();
  readonly #brokerGetsOfUsers = new TrafficSet();
  readonly #brokerAcks = new TrafficSet();
  readonly #brokerCheckPoints = new TrafficSet();
  readonly #byName: ReadonlyMap<string, readonly [TrafficSet, Measure]>;
  readonly #sets: ReadonlySet<TrafficSet>;
  readonly #clock: Clock;
  readonly #source: TrafficSource;
  readonly #upkeep: InTurns;
  #timers: Timer[] = [];

  constructor(clock: Clock, source: TrafficSource) {
    this.#clock = clock;
    this.#upkeep = new InTurns(clock);
    this.#source = source;
    this.#byName = new Map<string, readonly [TrafficSet, Measure]>([
      ['TOPIC_PUT_NUMS', [this.puts, 'messages']],
      ['TOPIC_PUT_SIZE', [this.puts, 'bytes']],
      ['GROUP_GET_NUMS', [this.gets, 'messages']],
      ['GROUP_GET_SIZE', [this.gets, 'bytes']],
      ['SNDBCK_PUT_NUMS', [this.sendBacks, 'messages']],
      ['SNDBCK2DLQ_TIMES', [this.#deadLetters, 'messages']],
      ['QUEUE_PUT_NUMS', [this.#queuePuts, 'messages']],
      ['QUEUE_PUT_SIZE', [this.#queuePuts, 'bytes']],
      ['QUEUE_GET_NUMS', [this.#queueGets, 'messages']],
      ['QUEUE_GET_SIZE', [this.#queueGets, 'bytes']],
      ['GROUP_ACK_NUMS', [this.acks, 'messages']],
      ['GROUP_CK_NUMS', [this.checkPoints, 'messages']],
      ['BROKER_PUT_NUMS', [this.#brokerPuts, 'messages']],
      ['BROKER_GET_NUMS', [this.#brokerGets, 'messages']],
      ['BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC', [this.#brokerPutsOfUsers, 'messages']],
      ['BROKER_GET_NUMS_WITHOUT_SYSTEM_TOPIC', [this.#brokerGetsOfUsers, 'messages']],
      ['BROKER_ACK_NUMS', [this.#brokerAcks, 'messages']],
      ['BROKER_CK_NUMS', [this.#brokerCheckPoints, 'messages']],
      ['CONSUMER_REGISTER_TIME', [this.consumerRegistrations, 'messages']],
      ['PRODUCER_REGISTER_TIME', [this.producerRegistrations, 'messages']],
      ['CHANNEL_ACTIVITY', [this.channels, 'messages']],
    ]);
    this.#sets = new Set([...this.#byName.values()].map(([set]) => set));
  }

  start(): void {
    this.#timers = SPANS.map(({ everyMs }, span) =>
      this.#clock.every(everyMs, () => this.#upkeep.run(this.#sample(span, this.#clock.now()))),
    );
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#upkeep.stop();
  }

  /**
   * Returns the key for a topic and group. There may be very many light queues, so they share one key unless
   * `enableLmqStats` is on.
   */
  groupKey(topic: string, group: string): string {
    return joinedKey(this.#shown(topic), this.#shown(group));
  }

  #shown(name: string): string {
    return !this.#source.config.enableLmqStats && isLightQueue(name) ? LIGHT_QUEUE_PREFIX : name;
  }

  /** Counts a message stored for a delay level. */
  delayed(queueId: number, bytes: number): void {
    if (this.#source.config.enableDetailStat) addTo(this.#queuePuts.of(`${SCHEDULE_TOPIC}@${queueId}`), bytes);
  }

  /** Counts a message delivered by a delay level. `bytes`: size in its real topic. */
  delivered(topic: string, queueId: number, bytes: number): void {
    if (this.#source.config.enableDetailStat) {
      addTo(this.#queueGets.of(`${SCHEDULE_TOPIC}@${queueId}@${SCHEDULE_CONSUMER}`), bytes);
    }
    addTo(this.gets.of(`${SCHEDULE_TOPIC}@${SCHEDULE_CONSUMER}`), bytes);
    addTo(this.puts.of(topic), bytes);
  }

  /** Counts messages delivered to pops. */
  checkPointed(topic: string, group: string, messages: number): void {
    this.checkPoints.add(this.groupKey(topic, group), messages);
    this.#brokerCheckPoints.add(this.#source.clusterName, messages);
  }

  /** Counts acknowledged messages, and those whose invisible time was changed. */
  acknowledged(topic: string, group: string, messages: number): void {
    const key = this.groupKey(topic, group);
    // Clients can name any group, so unknown ones get no key.
    if (this.acks.has(key) || key.includes(LIGHT_QUEUE_PREFIX) || this.#source.hasOffsets(key)) {
      this.acks.add(key, messages);
    }
    this.#brokerAcks.add(this.#source.clusterName, messages);
  }

  /**
   * Counts a message moved to a dead-letter topic. Owner and topic come from the client and may be anything, so the
   * number of keys is limited. Unlike Gantry, RocketMQ has no limit.
   */
  deadLettered(owner: string | null, topic: string | null, group: string): void {
    const key = `${owner}@${topic}@${group}@SEND_BACK_TO_DLQ`;
    const isNew = !this.#deadLetters.has(key);
    if (isNew && (this.#deadLetters.size >= MAX_DEAD_LETTERS || key.length > MAX_DEAD_LETTER_LENGTH)) return;
    this.#deadLetters.add(key);
  }

  /** Returns the values for a statistic's name in RocketMQ and a key, or undefined if there are none. */
  view(name: string, key: string): TrafficView | undefined {
    const entry = this.#byName.get(name);
    // As in RocketMQ, the broker's totals exist only once they have counted a message.
    const isTotal = entry?.[0] === this.#brokerPuts || entry?.[0] === this.#brokerGets;
    return isTotal && entry[0].find(key)?.messages === 0 ? undefined : entry?.[0].view(key, entry[1]);
  }

  *#sample(span: number, now: number): Generator<undefined, void> {
    yield* this.#sum();
    for (const set of this.#sets) yield* set.sample(span, now);
    if (span === HOUR) yield* this.#clean(now);
  }

  /** Updates the broker's own statistics. */
  *#sum(): Generator<undefined, void> {
    const { clusterName, isSystemTopic, total } = this.#source;
    const { putMessages, getMessages } = total();
    this.#brokerPuts.of(clusterName).messages = putMessages;
    this.#brokerGets.of(clusterName).messages = getMessages;
    const putsOfSystem = yield* this.puts.sum((topic) => isSystemTopic(topic));
    const getsOfSystem = yield* this.gets.sum((key) => isSystemTopic(key.slice(0, key.indexOf('@'))));
    this.#brokerPutsOfUsers.of(clusterName).messages = Math.max(0, putMessages - putsOfSystem);
    this.#brokerGetsOfUsers.of(clusterName).messages = Math.max(0, getMessages - getsOfSystem);
  }

  *#clean(now: number): Generator<undefined, void> {
    const { config, hasTopic, hasOffsets } = this.#source;
    if (config.autoDeleteUnusedStats) {
      yield* this.puts.keep(hasTopic);
      const keptApart = `${SCHEDULE_TOPIC}@${SCHEDULE_CONSUMER}`;
      const isThere = (key: string): boolean =>
        key === keptApart || key.includes(LIGHT_QUEUE_PREFIX) || hasOffsets(key);
      for (const set of [this.gets, this.sendBacks]) yield* set.keep(isThere);
      for (const set of [this.acks, this.checkPoints]) {
        yield* set.keep((key) => hasTopic(key.slice(0, key.lastIndexOf('@'))));
      }
    }
    const minutes = config.maxStatsIdleTimeInMinutes;
    if (minutes < 0) return;
    const idleMs = (minutes <= MIN_IDLE_MINUTES ? MIN_IDLE_KEPT_MINUTES : minutes) * MINUTE_MS;
    for (const set of [this.puts, this.gets, this.sendBacks]) yield* set.hideIdle(now, idleMs);
  }
}

function addTo(count: TrafficCount, bytes: number): void {
  count.messages++;
  count.bytes += bytes;
  count.requests++;
}

const joinedKey = memoizeByNames((topic, group) => `${topic}@${group}`);

function newItem(): TrafficItem {
  return new TrafficItem();
}
