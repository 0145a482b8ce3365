import type { StoredMessage } from '../../message/index.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { ConsumerData } from './heartbeat.ts';

/** A consumer as its ClientInstance sees it. */
export interface GroupConsumer {
  readonly group: string;
  topics(): Iterable<string>;
  heartbeatData(): ConsumerData;
  /** Takes and gives away queues. False: try again soon. Never rejects. */
  rebalance(): Promise<boolean>;
  /** Never rejects. */
  persistOffsets(confirm: boolean): Promise<void>;
  /** Called when a broker resets offsets. */
  resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void>;
  /** The offsets of a topic in memory. */
  offsets(topic: string): Array<[MessageQueue, number]>;
  /** A ConsumerRunningInfo. */
  runningInfo(): object;
  /**
   * Consumes a message that a broker handed over. Resolves with a ConsumeMessageDirectlyResult.
   * Undefined if there is no listener.
   */
  consumeDirectly(message: StoredMessage, brokerName: string): Promise<object> | undefined;
}
