// Snapshots of all topics and all groups, shared by all visitors. On a large broker they are costly, so they are
// taken less often there.

import {
  type BrokerContext,
  type GroupSnapshot,
  groupSnapshots,
  type TopicSnapshot,
  topicSnapshots,
} from '../../broker/index.ts';
import type { Clock } from '../../common/index.ts';
import type { TopicRow } from '../api.ts';

/** A value is kept this many times as long as it took to make. */
const KEEP_FACTOR = 400;
const MAX_KEEP_MS = 10_000;

export class Snapshots {
  /** The busiest first. */
  readonly topics: Cached<TopicRow[]>;
  readonly groups: Cached<GroupSnapshot[]>;

  constructor(context: BrokerContext, clock: Clock) {
    this.groups = new Cached(clock, () => groupSnapshots(context));
    this.topics = new Cached(clock, async () => {
      const rows = (await topicSnapshots(context)).map((topic) => topicRow(context, topic));
      return rows.sort((a, b) => b.rate - a.rate || b.messages - a.messages);
    });
  }

  forget(): void {
    this.topics.forget();
    this.groups.forget();
  }
}

export function topicRow({ topics }: Pick<BrokerContext, 'topics'>, snapshot: TopicSnapshot): TopicRow {
  const { topic: name, kind, queues, messages, rateIn: rate } = snapshot;
  const type = topics.select(name)?.attributes.get('message.type') ?? 'NORMAL';
  return { name, system: kind !== 'normal', type, queues: queues.length, messages, rate };
}

export class Cached<T> {
  readonly #clock: Clock;
  readonly #make: () => Promise<T>;
  #entry: { value: Promise<T>; until: number } | undefined;

  constructor(clock: Clock, make: () => Promise<T>) {
    this.#clock = clock;
    this.#make = make;
  }

  get(): Promise<T> {
    const start = this.#clock.monotonic();
    if (this.#entry !== undefined && start < this.#entry.until) return this.#entry.value;
    const value = this.#make().finally(() => {
      const end = this.#clock.monotonic();
      entry.until = end + Math.min(MAX_KEEP_MS, KEEP_FACTOR * (end - start));
    });
    const entry = { value, until: Number.POSITIVE_INFINITY };
    this.#entry = entry;
    return value;
  }

  forget(): void {
    this.#entry = undefined;
  }
}
