// Waits for messages at empty sources without taking any. A long poll can't be cancelled, so one at each source would
// take messages after another source has ended the call. A NOTIFICATION only says that there is something to pop.
//
// It is merely a hint: however a watch ends, the source is popped again, and that pop reports errors. Pops take turns,
// so those of idle sources would delay a message. A watch therefore repeats its notification while a call is open.
//
// When messages arrive, a Java broker notifies only one member of a group. If that member is busy, the other members
// find the messages by polling. That takes at most 1 s, or 50 ms for each pair of topic and broker if that is longer.

import type { Clock } from '../../common/index.ts';
import type { PopSource, PopSourcesOptions } from './pop-sources.ts';

/**
 * A Java broker notifies only one member of a group. If that member is busy, the others find the message within this
 * time.
 */
const NOTIFICATION_MS = 1000;
/** A source whose server refuses notifications is polled at this interval. */
const POLL_INTERVAL_MS = 200;
/**
 * The two intervals above are at least this many ms times the number of sources, which bounds the request rate of an
 * idle consumer.
 */
const MS_PER_SOURCE = 50;
/** A broker may announce messages that a pop can't take. Such watches begin at least this far apart. */
const MIN_INTERVAL_MS = 50;
/** An idle source is still popped as often as by long polls, since brokers know a group's members by their pops. */
const MAX_WATCH_MS = 15_000;

interface Options extends Pick<PopSourcesOptions, 'protocol' | 'subscription' | 'waiter'> {
  hasOpenCall(): boolean;
}

export class SourceWatches {
  readonly #clock: Clock;
  readonly #options: Options;
  readonly #onEnd: () => void;
  readonly #watched = new Set<PopSource>();
  /** The earliest monotonic time for the next watch of each source that has had no message since its last one. */
  readonly #notBefore = new WeakMap<PopSource, number>();

  constructor(clock: Clock, options: Options, onEnd: () => void) {
    this.#clock = clock;
    this.#options = options;
    this.#onEnd = onEnd;
  }

  has(source: PopSource): boolean {
    return this.#watched.has(source);
  }

  /** Does nothing if the source is being watched. */
  begin(source: PopSource, inOrder: boolean, sourceCount: number): void {
    if (this.has(source)) return;
    this.#watched.add(source);
    void this.#watch(source, inOrder, sourceCount * MS_PER_SOURCE).then(() => {
      this.#watched.delete(source);
      this.#onEnd();
    });
  }

  noteMessages(source: PopSource): void {
    this.#notBefore.delete(source);
  }

  async #watch(source: PopSource, inOrder: boolean, minMs: number): Promise<void> {
    const endsAt = this.#clock.monotonic() + MAX_WATCH_MS;
    while (await this.#staysEmpty(source, inOrder, minMs)) {
      if (!this.#options.hasOpenCall() || this.#clock.monotonic() >= endsAt) return;
    }
  }

  async #staysEmpty(source: PopSource, inOrder: boolean, minMs: number): Promise<boolean> {
    const { protocol, waiter } = this.#options;
    const { queue } = source;
    const earlyMs = (this.#notBefore.get(source) ?? 0) - this.#clock.monotonic();
    if (earlyMs > 0) await waiter.sleep(earlyMs);
    const subscription = this.#options.subscription(queue.topic);
    if (source.dropped || subscription === undefined) return false;
    this.#notBefore.set(source, this.#clock.monotonic() + MIN_INTERVAL_MS);
    const pollMs = Math.max(NOTIFICATION_MS, minMs);
    const outcome = await protocol.notification({ queue, subscription, inOrder, pollMs }).catch(() => 'refused');
    if (outcome === 'refused' && !source.dropped) await waiter.sleep(Math.max(POLL_INTERVAL_MS, minMs));
    return outcome === 'empty';
  }
}
