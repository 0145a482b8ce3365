import type { Broker, BrokerContext } from '../../broker/index.ts';
import type { Input } from './input.ts';
import type { RateHistory } from './rate-history.ts';
import type { Snapshots } from './snapshots.ts';
import type { Visitor } from './visitor.ts';

/** Every function of the API gets this as its argument. */
export interface Call {
  readonly input: Input;
  readonly visitor: Visitor;
  readonly broker: Pick<Broker, 'connectLoopback' | 'context' | 'server'>;
  readonly context: BrokerContext;
  readonly snapshots: Snapshots;
  readonly history: RateHistory;
}
