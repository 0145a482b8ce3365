// The exported functions that take or make a context. Programs have its view, and the broker's code needs what lies
// behind it.

import * as broker from '../broker/index.ts';
import { serverReporters } from '../common/index.ts';
import type { BrokerContext, BrokerContextOptions, SnapshotSource } from './broker-types.ts';
import { contextView, internalsOf } from './broker-views.ts';

/** Returns the state of a broker as one value. `context` is `broker.context`. */
export function brokerSnapshot(context: SnapshotSource): Promise<broker.BrokerSnapshot> {
  return broker.brokerSnapshot(internalsOf(context));
}

/** Returns the progress, lag and clients of all consumer groups, or of the group `only`. */
export function groupSnapshots(context: SnapshotSource, only?: string): Promise<broker.GroupSnapshot[]> {
  return broker.groupSnapshots(internalsOf(context), only);
}

/** Returns the queues and rates of all topics, or of the topic `only`. */
export function topicSnapshots(context: SnapshotSource, only?: string): Promise<broker.TopicSnapshot[]> {
  return broker.topicSnapshots(internalsOf(context), only);
}

/** Returns the table that mqadmin's `brokerStatus` prints. */
export function runtimeTable(
  context: SnapshotSource,
  snapshot: broker.BrokerSnapshot,
): Record<string, string | undefined> {
  return broker.runtimeTable(internalsOf(context), snapshot);
}

/**
 * Creates a broker's tables and services. Files are not read yet, and nothing runs.
 * @deprecated Use `Broker.start`.
 */
export function createBrokerContext(options: BrokerContextOptions): BrokerContext {
  return contextView(broker.createBrokerContext({ ...options, ...serverReporters(options, options.clock) }));
}

/**
 * Registers the handlers of the requests that neither store nor deliver messages.
 * @deprecated Use `Broker.start`, and `broker.server` for handlers of your own.
 */
export function registerProcessors(server: broker.HandlerRegistry, context: BrokerContext): void {
  broker.registerProcessors(server, internalsOf(context));
}
