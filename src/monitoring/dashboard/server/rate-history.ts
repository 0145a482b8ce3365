import type { BrokerContext } from '../../../broker/index.ts';
import type { Clock, Timer } from '../../../common/index.ts';
import type { Sample } from '../api.ts';

const SAMPLE_MS = 2000;
const KEPT_SAMPLES = 450;

/** Keeps the traffic of the last 15 minutes, so that a page that was just opened has a plot. */
export class RateHistory {
  readonly #samples: Sample[] = [];
  readonly #timer: Timer;

  constructor(stats: BrokerContext['stats'], clock: Clock) {
    const read = (): Sample => [clock.monotonic(), stats.putMessages, stats.getMessages, stats.putBytes];
    let before = read();
    this.#timer = clock.every(SAMPLE_MS, () => {
      const after = read();
      const rate = (i: 1 | 2 | 3): number =>
        Math.round((10_000 * (after[i] - before[i])) / Math.max(1, after[0] - before[0])) / 10;
      // A plot needs increasing times, so the history is cleared if the clock was set back.
      if (clock.now() < (this.#samples.at(-1)?.[0] ?? 0)) this.#samples.length = 0;
      if (this.#samples.push([clock.now(), rate(1), rate(2), rate(3)]) > KEPT_SAMPLES) this.#samples.shift();
      before = after;
    });
  }

  since(time: number): Sample[] {
    return this.#samples.filter((sample) => sample[0] > time);
  }

  stop(): void {
    this.#timer.cancel();
  }
}
