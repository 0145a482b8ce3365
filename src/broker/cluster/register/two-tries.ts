// A queue of topics for work that may fail. One round at a time handles all waiting topics. Failed ones get a second
// try some seconds later, and are then dropped. At most 1000 topics wait.

import { type Clock, SLOW_RETRY_MS, type Timer } from '../../../common/index.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';

/** At most this many topics wait. Further ones are refused. */
export const MAX_WAITING = 1_000;

export class TwoTries {
  readonly #clock: Clock;
  readonly #work: (topics: readonly TopicConfig[]) => Promise<readonly TopicConfig[]>;
  /** The topics for the next round. The value is true for a second try. */
  #waiting = new Map<TopicConfig, boolean>();
  /** The topics that wait for the time of their second try. */
  #failed: TopicConfig[] = [];
  #running = false;
  #timer: Timer | undefined;
  #stopped = false;

  /** @param work returns the topics for which it has failed; must never reject */
  constructor(clock: Clock, work: (topics: readonly TopicConfig[]) => Promise<readonly TopicConfig[]>) {
    this.#clock = clock;
    this.#work = work;
  }

  get isIdle(): boolean {
    return !this.#running && this.#waiting.size === 0 && this.#failed.length === 0;
  }

  /** Adds a topic. Returns false if too many are waiting. The next round starts after this event-loop turn. */
  add(topic: TopicConfig): boolean {
    if (this.#stopped) return true;
    if (this.#waiting.size + this.#failed.length >= MAX_WAITING) return false;
    this.#waiting.set(topic, false);
    this.#start();
    return true;
  }

  /** Drops all waiting topics. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#waiting.clear();
    this.#failed = [];
  }

  #start(): void {
    if (this.#running) return;
    this.#running = true;
    this.#clock.soon(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (this.#waiting.size > 0) {
      const round = this.#waiting;
      this.#waiting = new Map();
      const failed = await this.#work([...round.keys()]);
      if (!this.#stopped) this.#failed.push(...failed.filter((topic) => round.get(topic) === false));
    }
    this.#running = false;
    if (this.#failed.length > 0) this.#timer ??= this.#clock.after(SLOW_RETRY_MS, () => this.#tryAgain());
  }

  #tryAgain(): void {
    this.#timer = undefined;
    for (const topic of this.#failed) this.#waiting.set(topic, true);
    this.#failed = [];
    this.#start();
  }
}
