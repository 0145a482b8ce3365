// Counts the broker's events by topic and group.

import type { BrokerEvents } from '../../broker/index.ts';
import { type Clock, newMap, removeInner } from '../../common/index.ts';
import type { PutMessageStatus, PutResult } from '../../store/index.ts';
import { Buckets } from './family.ts';
import { type LeftOut, OVER_THE_LIMIT } from './left-out.ts';

const SIZE_BOUNDS = [1024, 4096, 524_288, 1_048_576, 2_097_152, 4_194_304];
const FINISH_BOUNDS_S = [5, 60, 600, 3600, 43_200, 86_400];
const DELAY_BOUNDS_S = [60, 600, 3600, 43_200, 86_400, 259_200];
const SCAN_BOUNDS_MS = [1, 10, 100, 1000, 2000, 3000];
/** Clients choose some of the names, so names longer than this are not counted. No real topic or group is this long. */
const MAX_KEY_LENGTH = 1024;

type OfPop = Parameters<BrokerEvents['revived']>[0];

/** Keeps values by topic and by a second key. Beyond the limit, new pairs are not counted. */
export class Tally<Value> {
  readonly #topics = new Map<string, Map<string, Value>>();
  readonly #make: () => Value;
  readonly #refused: (why: string) => void;
  #room: number;

  constructor(limit: number, make: () => Value, refused: (why: string) => void) {
    this.#refused = refused;
    this.#room = limit;
    this.#make = make;
  }

  of(topic: string, key = ''): Value {
    return this.#topics.get(topic)?.get(key) ?? this.#add(topic, key);
  }

  #add(topic: string, key: string): Value {
    const value = this.#make();
    if (this.#room <= 0 || topic.length + key.length > MAX_KEY_LENGTH) {
      this.#refused(this.#room <= 0 ? OVER_THE_LIMIT : 'their names are too long');
      return value;
    }
    this.#room--;
    this.#topics.getOrInsertComputed(topic, newMap).set(key, value);
    return value;
  }

  /** Values may be added while this is read. */
  *entries(): Generator<[value: Value, topic: string, key: string]> {
    for (const [topic, values] of this.#topics) for (const [key, value] of values) yield [value, topic, key];
  }

  map<T>(fn: (value: Value, topic: string, key: string) => T): T[] {
    return Array.from(this.entries(), ([value, topic, key]) => fn(value, topic, key));
  }

  forgetPair(topic: string, key: string): void {
    if (this.#topics.get(topic)?.has(key)) this.#room++;
    removeInner(this.#topics, topic, key);
  }

  forget(topic: string): void {
    this.#room += this.#topics.get(topic)?.size ?? 0;
    this.#topics.delete(topic);
  }
}

/** Counts the records of the revive topic by their type. */
type ByType<Key> = Record<'CK' | 'ACK', Map<Key, number>>;

export class EventCounts implements BrokerEvents {
  /** Sends are counted by topic and message type. */
  readonly sends: Tally<{ messages: number; bytes: number; sizes: Buckets }>;
  /** Transactions are counted by topic. */
  readonly transactions: Tally<{ commits: Buckets; rollbacks: number }>;
  readonly timers: Tally<{ delays: Buckets; delivered: number }>;
  /**
   * Pops are counted by topic and group. `written` counts the records that were put into the revive topic, by the
   * status of the put. `read` counts those that were read from it, by queue.
   */
  readonly pops: Tally<{ written: ByType<PutMessageStatus>; read: ByType<number>; revived: number }>;
  readonly deadLetters: Tally<{ count: number }>;
  readonly popScans: Buckets = new Buckets(SCAN_BOUNDS_MS);
  readonly #clock: Clock;

  constructor(clock: Clock, limit: number, leftOut: LeftOut) {
    const tally = <Value>(name: string, make: () => Value): Tally<Value> => {
      const what = `the counters of ${name}`;
      return new Tally(limit, make, (why) => leftOut(what, why));
    };
    const byType = <Key>(): ByType<Key> => ({ CK: new Map(), ACK: new Map() });
    this.#clock = clock;
    this.sends = tally('sends', () => ({ messages: 0, bytes: 0, sizes: new Buckets(SIZE_BOUNDS) }));
    this.transactions = tally('transactions', () => ({ commits: new Buckets(FINISH_BOUNDS_S), rollbacks: 0 }));
    this.timers = tally('timers', () => ({ delays: new Buckets(DELAY_BOUNDS_S), delivered: 0 }));
    this.pops = tally('pops', () => ({ written: byType<PutMessageStatus>(), read: byType<number>(), revived: 0 }));
    this.deadLetters = tally('dead letters', () => ({ count: 0 }));
  }

  topicDeleted(topic: string): void {
    for (const tally of [this.sends, this.transactions, this.timers, this.pops, this.deadLetters]) tally.forget(topic);
  }

  stored(topic: string, type: string, { messageCount, wroteBytes }: PutResult): void {
    const sends = this.sends.of(topic, type);
    sends.messages += messageCount;
    sends.bytes += wroteBytes;
    sends.sizes.add((wroteBytes / messageCount) | 0);
  }

  deadLettered(topic: string, group: string): void {
    this.deadLetters.of(topic, group).count++;
  }

  committed(topic: string, bornMs: number): void {
    this.transactions.of(topic).commits.add(seconds(this.#clock.now() - bornMs));
  }

  rolledBack(topic: string): void {
    this.transactions.of(topic).rollbacks++;
  }

  timerEnqueued(topic: string, delayMs: number): void {
    this.timers.of(topic).delays.add(seconds(delayMs));
  }

  timerDelivered(topic: string): void {
    this.timers.of(topic).delivered++;
  }

  reviveWritten({ topic, group }: OfPop, type: 'CK' | 'ACK', status: PutMessageStatus): void {
    countIn(this.pops.of(topic, group).written[type], status);
  }

  reviveRead({ topic, group }: OfPop, type: 'CK' | 'ACK', queueId: number): void {
    countIn(this.pops.of(topic, group).read[type], queueId);
  }

  revived({ topic, group }: OfPop, messages: number): void {
    this.pops.of(topic, group).revived += messages;
  }

  popBufferScanned(ms: number): void {
    this.popScans.add(Math.max(0, ms));
  }
}

/** A client's clock may be ahead of ours. */
function seconds(ms: number): number {
  return Math.max(0, Math.floor(ms / 1000));
}

function countIn<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}
