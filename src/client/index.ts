export { ErrorCode, GantryError, type Logger, silentLogger } from '../common/index.ts';
export {
  AdminClient,
  type AdminClientOptions,
  type QueryOptions,
  type Target,
  type TopicSettings,
} from './admin/admin-client.ts';
export type {
  ClusterInfo,
  ConsumerConnection,
  ConsumerProgress,
  QueueProgress,
  QueueStats,
} from './admin/admin-types.ts';
export { deadLetterCopy, type ReplayOptions, replayDeadLetters } from './admin/dead-letters.ts';
export type { Abortable, AbortSignalLike } from './connection/abort.ts';
export { BrokerError } from './connection/client-errors.ts';
export { ClientInstance } from './connection/client-instance.ts';
export type { ClientOptions } from './connection/client-options.ts';
export { clientSecurity, type SecurityOptions } from './connection/client-security.ts';
export type { ConsumeFromWhere, MessageModel } from './connection/heartbeat.ts';
export type { BrokerData, QueueData, TopicRoute } from './connection/route.ts';
export type { ConsumeContext, ConsumeStatus, MessageListener } from './consumer/consume-service.ts';
export type { OrderlyContext, OrderlyListener, OrderlyStatus } from './consumer/orderly-service.ts';
export type { PopLimits } from './consumer/pop-service.ts';
export { type PollOptions, PullConsumer, type PullConsumerOptions } from './consumer/pull-consumer.ts';
export { type MessageHandler, PushConsumer, type PushConsumerOptions } from './consumer/push-consumer.ts';
export { deadLetterTopic } from './consumer/send-back.ts';
export { type ReceiveOptions, SimpleConsumer, type SimpleConsumerOptions } from './consumer/simple-consumer.ts';
export type { PullLimits } from './fetch/pull-loop.ts';
export { decompressBody } from './message/compression.ts';
export { type EncodedMessage, encodeMessage, sendHeader } from './message/message-encoder.ts';
export {
  type Message,
  type MessageJson,
  ReceivedMessage,
  type SendResult,
  type SendStatus,
} from './message/message-types.ts';
export type { MessageContent, OutgoingMessage } from './message/outgoing.ts';
export type { MessageQueue } from './message/queues.ts';
export { MessageSelector } from './message/subscription.ts';
export type { Boundary } from './offsets/initial-offset.ts';
export type { TraceOptions } from './producer/message-trace.ts';
export {
  type BatchSendResult,
  Producer,
  type ProducerOptions,
  type Reply,
  type SendOptions,
  selectByShardingKey,
} from './producer/producer.ts';
export { parseRecallHandle, type RecallHandle } from './producer/recall-handle.ts';
export {
  type HalfMessage,
  type LocalTransaction,
  type LocalTransactionState,
  type TransactionChecker,
  TransactionProducer,
  type TransactionProducerOptions,
  type TransactionSendResult,
} from './producer/transaction-producer.ts';
export { allocateAveragely } from './rebalance/allocate-averagely.ts';
export { stderrLogger } from './stderr-logger.ts';
