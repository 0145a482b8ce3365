// The filter of a pop, which comes from the expression in its request. Subscriptions in heartbeats don't matter here,
// and SQL92 works without `enablePropertyFilter`. RocketMQ does this in PopMessageProcessor.

import type { Clock } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { TagFilter } from '../../../store/index.ts';
import { restAfter } from '../../state/filter/heavy-expressions.ts';
import { KeptFilters } from '../../state/filter/kept-filters.ts';

export class PopFilters {
  readonly #clock: Clock;
  readonly #kept = new KeptFilters();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the filter, or undefined if the expression is invalid. After compiling a long expression, it pauses the
   * connection for a moment, so that one client can't keep the broker busy.
   */
  of(topic: string, expression: string | undefined, type: string | undefined, channel: Channel): TagFilter | undefined {
    if (expression === undefined || expression === '') return MATCH_ALL;
    try {
      return this.#kept.of(topic, expression, type);
    } catch {
      return undefined;
    } finally {
      restAfter(channel, this.#clock, this.#kept.compiledChars);
    }
  }
}
