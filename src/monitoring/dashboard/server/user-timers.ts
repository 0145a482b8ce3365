// Finds the newest records of the timer's topic that are not check points or acknowledgements of pops. A busy Worker
// stores millions of those, so each record is looked at once, and a long search goes on at the next request.

import { selectLater } from '../../../broker/index.ts';
import type { Clock } from '../../../common/index.ts';
import { nextTurn, SharedRun } from '../../../common/index.ts';
import { PropertyBytes, PropertyTable } from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { RETRY_GROUP_TOPIC_PREFIX, REVIVE_TOPIC_PREFIX, TIMER_TOPIC } from '../../../protocol/index.ts';
import type { MessageStore, TagFilter } from '../../../store/index.ts';

const MAX_USER_TIMERS = 200;
const WINDOW = 4096;
const MAX_WAIT_MS = 500;
const properties = new PropertyTable();
const filterWithout = (prefixes: readonly string[]): TagFilter => ({
  ...MATCH_ALL,
  record: {
    mayMatch: () => true,
    matches(bytes, start, end) {
      properties.read(bytes, start, end);
      const topic = properties.get(PropertyBytes.REAL_TOPIC) ?? '';
      return !prefixes.some((prefix) => topic.startsWith(prefix));
    },
  },
});

export class UserTimers {
  readonly #clock: Clock;
  readonly #store: MessageStore;
  readonly #filter: TagFilter;
  readonly #search = new SharedRun<void>();
  /** The records from `from` up to `to` have been looked at. The offsets descend. */
  #known: { from: number; to: number; offsets: number[] } | undefined;

  constructor(clock: Clock, store: MessageStore, withoutRetries = false) {
    this.#filter = filterWithout([REVIVE_TOPIC_PREFIX, ...(withoutRetries ? [RETRY_GROUP_TOPIC_PREFIX] : [])]);
    this.#clock = clock;
    this.#store = store;
    store.watchLog({
      cut: () => {
        this.#known = undefined;
      },
    });
  }

  /** Returns the queue offsets that have been found so far, the newest first. */
  async newest(): Promise<readonly number[]> {
    await this.#search.run(() => this.#extend(this.#clock.monotonic() + MAX_WAIT_MS));
    return this.#known?.offsets ?? [];
  }

  async #extend(until: number): Promise<void> {
    const min = this.#store.minOffsetInQueue(TIMER_TOPIC, 0);
    const end = this.#store.maxOffsetInQueue(TIMER_TOPIC, 0);
    // After a long pause, the newest records matter more than those that were found.
    if (this.#known === undefined || end - this.#known.to > 100 * WINDOW) {
      this.#known = { from: end, to: end, offsets: [] };
    }
    const known = this.#known;
    while (this.#clock.monotonic() < until) {
      const isAhead = known.to < end;
      if (!isAhead && (known.from <= min || known.offsets.length >= MAX_USER_TIMERS)) return;
      const [from, to] = isAhead
        ? [known.to, Math.min(end, known.to + WINDOW)]
        : [Math.max(min, known.from - WINDOW), known.from];
      known.offsets = [...known.offsets, ...(await this.#between(from, to))]
        .sort((a, b) => b - a)
        .slice(0, MAX_USER_TIMERS);
      [known.from, known.to] = [Math.min(known.from, from), Math.max(known.to, to)];
    }
  }

  async #between(from: number, to: number): Promise<number[]> {
    const offsets: number[] = [];
    for (let at = from; at < to; await nextTurn(this.#clock)) {
      const { count, nextBeginOffset, queueOffsets } = await selectLater(
        this.#store,
        TIMER_TOPIC,
        0,
        at,
        256,
        2 ** 20,
        this.#filter,
      );
      offsets.push(...queueOffsets.subarray(0, count).filter((offset) => offset < to));
      at = nextBeginOffset > at ? nextBeginOffset : to;
    }
    return offsets;
  }
}
