// What the visit of a queue needs from the broker.

import type { GetResult } from '../../../store/index.ts';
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
  | 'traffic'
>;

/** What a visit needs from the pop processor. */
export interface VisitDependencies {
  readonly context: VisitContext;
  readonly retries: RetryRecords;
  takeResult(): GetResult;
  giveResult(result: GetResult): void;
  /** Is called when a visit that had to wait is finished. */
  goOn(pop: Pop): void;
}
