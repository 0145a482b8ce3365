// The rows of the contract beside our consumers on Gantry. The suites run them, and the manual's table is made from them.

import { PULL_CONSUMER, PULLING_PUSH_CONSUMER, SIMPLE_CONSUMER, WORKER } from './our-consumers.ts';
import type { ConsumerKind, Order } from './stage.ts';

export const ROUTES = ['direct', 'own proxy', "another broker's proxy", 'a separate proxy with ACL'] as const;

const PULLS = { commitsOffsets: true, lacks: 'last error', reported: { key: 'order-not-in-force' } } as const;

export const STOCK_ROWS: Record<'java' | 'go' | 'grpc', Omit<ConsumerKind, 'start'>> = {
  java: { ...PULLS, name: 'Java push consumer, remoting' },
  go: { ...PULLS, name: 'Go push consumer, remoting' },
  grpc: { name: 'Java push consumer, gRPC', lacks: 'last error' },
};

/** A Java broker keeps no error, and its offsets don't show what a pop without order has left unfinished. */
const ON_JAVA = [WORKER, PULLING_PUSH_CONSUMER, SIMPLE_CONSUMER, PULL_CONSUMER].map(
  (kind): ConsumerKind => ({ lacks: 'last error', ...kind, hidesPopped: !kind.commitsOffsets }),
);

export const JAVA_ROWS: Record<'5.1.0' | '5.5.0', readonly ConsumerKind[]> = { '5.1.0': ON_JAVA, '5.5.0': ON_JAVA };

export const GRPC_SIMPLE_ROW: Omit<ConsumerKind, 'start'> = {
  name: 'Java simple consumer, gRPC',
  lacks: 'last error',
  holdsFailures: true,
};

/** In order by queue, a gRPC push consumer retries inside the client, so its failed job counts as running. */
export const GRPC_PUSH_ACTION_ORDERS: readonly Order[] = ['none', 'key'];

/** What happens to a broker while jobs run and wait for their retries. */
export const FAULTS = ['nothing', 'a restart', 'a kill', 'a failover'] as const;

/** What happens to a simulated broker around the actions on waiting jobs. */
export const ACTION_FAULTS = ['a restart', 'a failover'] as const;
