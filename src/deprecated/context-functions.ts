// The exported functions that take or make a context. Programs have its view, and the broker's code needs what lies
// behind it.

import * as broker from '../broker/index.ts';
import { serverReporters } from '../common/index.ts';
import { type RequestName, requestName } from '../remoting/index.ts';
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

/** No release has registered these here, so a program may have handlers of its own for them. */
const LEFT_OUT: ReadonlyArray<RequestName | undefined> = [
  'SEND_MESSAGE',
  'SEND_MESSAGE_V2',
  'SEND_BATCH_MESSAGE',
  'SEND_REPLY_MESSAGE',
  'SEND_REPLY_MESSAGE_V2',
  'END_TRANSACTION',
  'PULL_MESSAGE',
  'LITE_PULL_MESSAGE',
  'POP_MESSAGE',
  'ACK_MESSAGE',
  'BATCH_ACK_MESSAGE',
  'CHANGE_MESSAGE_INVISIBLETIME',
  'NOTIFICATION',
  'POLLING_INFO',
  'QUERY_ASSIGNMENT',
  'SET_MESSAGE_REQUEST_MODE',
  'GANTRY_GET_HANDOVER',
];

/**
 * Registers the handlers of the requests that neither store nor deliver messages.
 * @deprecated Use `Broker.start`, and `broker.server` for handlers of your own.
 */
export function registerProcessors(server: broker.HandlerRegistry, context: BrokerContext): void {
  const register: typeof server.register = (code, handler) => {
    if (!LEFT_OUT.includes(requestName(code))) server.register(code, handler);
  };
  broker.registerProcessors({ register }, internalsOf(context));
}
