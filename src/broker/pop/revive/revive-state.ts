// What all parts of reviving share: the running state, counters and warnings. Reviving makes messages available again
// that were popped but not acknowledged in time.

import { SeldomWarning } from '../../../common/index.ts';
import type { PopCheckPoint } from '../../../message/index.ts';
import type { BrokerEvents } from '../../broker-events.ts';
import { EarlierCopies } from './earlier-copies.ts';
import { ReviveCounts, type ReviveDependencies } from './revive-dependencies.ts';

/** Messages that can't be revived are logged one by one up to this number, and only counted afterwards. */
const MAX_TOLD = 1000;

export class ReviveState {
  events: BrokerEvents | undefined;
  readonly parts: ReviveDependencies;
  readonly topic: string;
  readonly counts: ReviveCounts = new ReviveCounts();
  readonly seldom: SeldomWarning;
  earlier: EarlierCopies;
  running = false;
  #told = 0;

  constructor(parts: ReviveDependencies, topic: string) {
    this.parts = parts;
    this.topic = topic;
    this.earlier = new EarlierCopies(parts);
    this.seldom = new SeldomWarning(parts.clock, parts.logger);
  }

  /** Counts one message of a pop as no longer in flight, because it is revived or no longer exists. */
  landed(ck: PopCheckPoint): void {
    this.parts.queues.landed(ck.topic, ck.group, ck.queueId, ck.popTime, 1);
  }

  /** Logs something that is given up. */
  tell(text: string): void {
    if (++this.#told <= MAX_TOLD) this.parts.logger.warn(`revive: ${text}`);
    else if (this.#told === MAX_TOLD + 1) this.parts.logger.warn('revive: more of this is counted and not told');
  }
}
