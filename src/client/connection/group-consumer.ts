import type { StoredMessage } from '../../message/index.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { ConsumerData } from './heartbeat.ts';

/** A ClientInstance sees its consumers through this interface. */
export interface GroupConsumer {
  readonly group: string;
  topics(): Iterable<string>;
  heartbeatData(): ConsumerData;
  /** Takes and gives away queues. Returns false if it should be called again soon. It never rejects. */
  rebalance(): Promise<boolean>;
  /** Saves the offsets. With `confirm` it waits for the brokers' answers. It never rejects. */
  persistOffsets(confirm: boolean): Promise<void>;
  /** Called when a broker resets offsets. */
  resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void>;
  /** Returns the in-memory offsets of a topic. */
  offsets(topic: string): Array<[MessageQueue, number]>;
  /** Describes the consumer in the form of RocketMQ's ConsumerRunningInfo. */
  runningInfo(): object;
  /**
   * Calls the listener with a message that an admin tool has sent through a broker (CONSUME_MESSAGE_DIRECTLY). Resolves
   * with a ConsumeMessageDirectlyResult. Returns undefined if there is no listener.
   */
  consumeDirectly(message: StoredMessage, brokerName: string): Promise<object> | undefined;
}
