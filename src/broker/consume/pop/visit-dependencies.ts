// What the visit of a queue needs from the broker.

import type { GetResult } from '../../../store/index.ts';
import { reportFailure } from '../../base/longpolling/failed-request.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Pop } from './pop.ts';
import type { RetryRecords } from './retry-records.ts';

export type VisitContext = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'consumers'
  | 'delivery'
  | 'failStop'
  | 'findings'
  | 'groups'
  | 'logger'
  | 'offsets'
  | 'pop'
  | 'store'
  | 'topics'
  | 'traffic'
  | 'unordered'
>;

/** What a visit needs from the pop processor. */
export interface VisitDependencies {
  readonly context: VisitContext;
  readonly retries: RetryRecords;
  takeResult(): GetResult;
  giveResult(result: GetResult): void;
  /** Called when a visit that had to wait is finished. */
  goOn(pop: Pop): void;
}

/**
 * Reports an error that occurred while a pop read one queue. The pop continues with its other queues, unless the error
 * is a failed assertion.
 */
export function reportVisitFailure({ context }: VisitDependencies, pop: Pop, place: string, error: unknown): void {
  // A pop that finds nothing may normally run again immediately. That is prevented here, because it would only hit the
  // same error.
  pop.emptyRuns = Number.POSITIVE_INFINITY;
  reportFailure(context.logger, context.failStop, `a pop of ${pop.group} from ${place}`, error);
}
