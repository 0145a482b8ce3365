// Defines the arguments of the dashboard's two kinds of functions: those that work on one broker, and those of the API.

import type { Broker, BrokerContext } from '../../../broker/index.ts';
import type { ProgressLine } from '../api.ts';
import type { Brokers } from './brokers.ts';
import type { ClusterView } from './cluster-view.ts';
import type { Deployment } from './deployment.ts';
import type { Input } from './input.ts';
import type { MessageSourceCall } from './message-source.ts';
import type { RateHistory } from './rate-history.ts';
import type { Topology } from './roster.ts';
import type { Snapshots } from './snapshots.ts';
import type { User } from './user.ts';

/** A function that works on one broker gets this as its argument. It runs in that broker's process. */
export interface Call extends MessageSourceCall {
  readonly broker: Pick<Broker, 'connectLoopback' | 'internals' | 'server'>;
  readonly context: BrokerContext;
  readonly snapshots: Snapshots;
  readonly history: RateHistory;
}

/** A function of the API gets this as its argument. It asks the brokers for their parts, and joins the results. */
export interface SiteCall {
  readonly input: Input;
  readonly user: User;
  readonly deployment: Deployment;
  readonly topology: Topology;
  readonly brokers: Brokers;
  readonly cluster: ClusterView;
  /** These belong to the broker in the dashboard's process, if there is one. */
  readonly snapshots: Snapshots | undefined;
  /** Tells the page that long work goes on, so that it keeps waiting. Returns false if the client takes no such lines. */
  readonly report: (progress: ProgressLine['progress']) => boolean;
  /** It is aborted when the client has gone. */
  readonly signal: AbortSignal;
}
