// Defines the messages of the ordinary day. They follow from a seed, so every broker gets the same ones.

import { SeededRandom } from '../../src/common/index.ts';

export const TOPICS: readonly string[] = Array.from({ length: 50 }, (_, i) => `BenchDay${i}`);
export const QUEUES = 4;
/** This group reads the busiest topic a minute behind the others. */
export const LATE_GROUP = 'GID-late';
/** The filtering groups subscribe to the first. */
export const TAGS = ['paid', 'created', 'shipped', 'closed'] as const;
export const MAX_BODY_BYTES = 16_384;
const MIN_BODY_BYTES = 200;
const DELAYED_SHARE = 0.1;
const FAILING_SHARE = 0.01;
const PROPERTIES = ['region', 'tenant', 'traceparent', 'contentType', 'schemaVersion'];

/** By Zipf's law, the nth topic has 1/n of the first one's traffic. */
export const BUSIEST_SHARE: number = 1 / TOPICS.reduce((sum, _, i) => sum + 1 / (i + 1), 0);

export interface Message {
  id: number;
  topic: string;
  queueId: number;
  bodyBytes: number;
  /** They are escaped for a JSON header. */
  properties: string;
  passesFilter: boolean;
  isDelayed: boolean;
  /** Each group that gets it fails on the first attempt. */
  failsOnce: boolean;
}

const property = (name: string, value: string | number): string => `${name}\\u0001${value}\\u0002`;

export function uniqueKey(id: number): string {
  return `7F000001131F4E0E2F2A${String(id).padStart(12, '0')}`;
}

export class Traffic {
  readonly #random = new SeededRandom(1);
  #count = 0;

  next(): Message {
    const random = this.#random;
    const id = this.#count++;
    const tag = random.int(TAGS.length);
    const isDelayed = random.fraction() < DELAYED_SHARE;
    let properties = property('KEYS', `order-${id}`);
    for (const name of PROPERTIES) {
      if (random.int(2) === 0) properties += property(name, random.int(1 << random.int(30)));
    }
    properties += property('UNIQ_KEY', uniqueKey(id)) + property('WAIT', 'true') + property('TAGS', TAGS[tag]!);
    if (isDelayed) properties += id % 2 === 0 ? property('DELAY', 1) : property('TIMER_DELAY_MS', 3000);
    return {
      id,
      topic: this.#topic(),
      queueId: random.int(QUEUES),
      bodyBytes: Math.round(MIN_BODY_BYTES * (MAX_BODY_BYTES / MIN_BODY_BYTES) ** random.fraction()),
      properties,
      passesFilter: tag === 0,
      isDelayed,
      failsOnce: random.fraction() < FAILING_SHARE,
    };
  }

  #topic(): string {
    let rank = 1;
    for (let left = this.#random.fraction() / BUSIEST_SHARE; left > 1 / rank; rank++) left -= 1 / rank;
    return TOPICS[Math.min(rank, TOPICS.length) - 1]!;
  }
}
