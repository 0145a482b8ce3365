// Measures how long the stages of a put take: one value for each batch, none for single messages. A batch is what one
// turn of the event loop has appended, one sync has covered, or one dispatch has caught up with.
//
//   first append ──append──► written      sync starts ──flush──► sync ends
//   visible ──dispatch──► in the queues ──wake──► pulls answered

import { type Clock, Histogram } from '../../../common/index.ts';

export class StageTimes {
  /** Measures from the first append of a turn until all its bytes are in the file. */
  readonly append: Histogram = new Histogram();
  /** Measures a sync of the log. */
  readonly flush: Histogram = new Histogram();
  /** Measures from the moment at which messages may be dispatched until all are. */
  readonly dispatch: Histogram = new Histogram();
  /** Measures from the arrival of a message in a watched queue until the pulls that waited for it have run. */
  readonly wake: Histogram = new Histogram();
  readonly #clock: Clock;
  /** Dispatch began to lag behind at this time. It is 0 while everything is dispatched. */
  #visibleAt = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Called before a dispatch. */
  beginDispatch(): void {
    if (this.#visibleAt === 0) this.#visibleAt = this.#clock.monotonic();
  }

  /** Called after a dispatch. `more` says that something is left. */
  endDispatch(more: boolean): void {
    if (more || this.#visibleAt === 0) return;
    this.dispatch.add(this.#clock.monotonic() - this.#visibleAt);
    this.#visibleAt = 0;
  }
}
