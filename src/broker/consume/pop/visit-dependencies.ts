// The parts of the broker that a pop needs to read one queue.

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
  | 'purges'
  | 'store'
  | 'topics'
  | 'traffic'
  | 'unordered'
>;

/** The parts of the pop processor that QueueVisit and KeyVisit need to read queues for a pop. */
export interface VisitDependencies {
  readonly context: VisitContext;
  readonly retries: RetryRecords;
  takeResult(): GetResult;
  giveResult(result: GetResult): void;
  /** Continues a pop with its remaining queues, after it had to wait for the disk or for a lock. */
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
