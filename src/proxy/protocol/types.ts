// Defines the protocol's messages as objects. After decoding, absent numbers, strings and lists are 0, '' and [].
// Absent messages and optional fields are null. For encoding, fields may be left out.

export interface Timestamp {
  seconds: number;
  nanos?: number;
}
export type Duration = Timestamp;

export interface Status {
  code: number;
  message: string;
}
export interface Resource {
  resourceNamespace?: string;
  name: string;
}
export interface Endpoints {
  scheme: number;
  addresses: ReadonlyArray<{ host: string; port: number }>;
}
export interface FilterExpression {
  type: number;
  expression: string;
}
export interface MessageQueue {
  topic: Resource | null;
  id: number;
  permission?: number;
  broker: { name: string; id?: number; endpoints?: Endpoints } | null;
  acceptMessageTypes?: readonly number[];
}

export interface SystemProperties {
  tag?: string | null;
  keys?: readonly string[];
  messageId: string;
  bodyDigest?: { type: number; checksum: string } | null;
  bodyEncoding: number;
  messageType: number;
  bornTimestamp: Timestamp | null;
  bornHost: string;
  storeTimestamp?: Timestamp | null;
  storeHost?: string;
  deliveryTimestamp?: Timestamp | null;
  receiptHandle?: string | null;
  queueId?: number;
  queueOffset?: number | null;
  deliveryAttempt?: number | null;
  messageGroup?: string | null;
  traceContext?: string | null;
  orphanedTransactionRecoveryDuration?: Duration | null;
  deadLetterQueue?: { topic: string; messageId: string } | null;
  liteTopic?: string | null;
  priority?: number | null;
}
export interface Message {
  topic: Resource | null;
  userProperties: Readonly<Record<string, string>>;
  systemProperties: SystemProperties | null;
  body: Uint8Array;
}

export interface QueryRouteRequest {
  topic: Resource | null;
  endpoints: Endpoints | null;
}
export interface QueryRouteResponse extends StatusResponse {
  messageQueues?: readonly MessageQueue[];
}
export interface QueryAssignmentRequest extends QueryRouteRequest {
  group: Resource | null;
}
export interface QueryAssignmentResponse extends StatusResponse {
  assignments?: ReadonlyArray<{ messageQueue: MessageQueue }>;
}

export interface EndTransactionRequest {
  topic: Resource | null;
  messageId: string;
  transactionId: string;
  resolution: number;
  source: number;
}
export interface RecallMessageRequest {
  topic: Resource | null;
  recallHandle: string;
}
export interface RecallMessageResponse extends StatusResponse {
  messageId?: string;
}

export interface ReceiveMessageRequest extends GetOffsetRequest {
  filterExpression: FilterExpression | null;
  batchSize: number;
  invisibleDuration: Duration | null;
  autoRenew: boolean;
  longPollingTimeout: Duration | null;
  attemptId: string | null;
}
export interface AckMessageEntry {
  messageId: string;
  receiptHandle: string;
  liteTopic: string | null;
}
export interface ForwardMessageToDeadLetterQueueRequest extends AckMessageEntry {
  group: Resource | null;
  topic: Resource | null;
}
export interface ChangeInvisibleDurationRequest extends ForwardMessageToDeadLetterQueueRequest {
  invisibleDuration: Duration | null;
  suspend: boolean | null;
}
export interface ChangeInvisibleDurationResponse extends StatusResponse {
  receiptHandle?: string;
}

export interface PullMessageRequest extends GetOffsetRequest {
  offset: number;
  batchSize: number;
  filterExpression: FilterExpression | null;
  longPollingTimeout: Duration | null;
}
export interface UpdateOffsetRequest extends GetOffsetRequest {
  offset: number;
}
export interface GetOffsetRequest {
  group: Resource | null;
  messageQueue: MessageQueue | null;
}
export interface OffsetResponse extends StatusResponse {
  offset?: number;
}
export interface QueryOffsetRequest {
  messageQueue: MessageQueue | null;
  queryOffsetPolicy: number;
  timestamp: Timestamp | null;
}

export interface OffsetOption {
  offsetType?: 'policy' | 'offset' | 'tailN' | 'timestamp';
  policy: number;
  offset: number;
  tailN: number;
  timestamp: number;
}
export interface SyncLiteSubscriptionRequest {
  action: number;
  topic: Resource | null;
  group: Resource | null;
  liteTopicSet: readonly string[];
  version: number | null;
  offsetOption: OffsetOption | null;
}

export interface HeartbeatRequest {
  group: Resource | null;
  clientType: number;
}
/** A response that has only a status. */
export interface StatusResponse {
  status: Status;
}

export interface RetryPolicy {
  maxAttempts: number;
  exponentialBackoff?: { initial: Duration; max: Duration; multiplier: number } | null;
  customizedBackoff?: { next: readonly Duration[] } | null;
}
export interface SubscriptionEntry {
  topic: Resource | null;
  expression: FilterExpression | null;
}
export interface Publishing {
  topics: readonly Resource[];
  maxBodySize: number;
  validateMessageType: boolean;
}
export interface Subscription {
  group: Resource | null;
  subscriptions: readonly SubscriptionEntry[];
  fifo: boolean | null;
  receiveBatchSize: number | null;
  longPollingTimeout: Duration | null;
  liteSubscriptionQuota: number | null;
  maxLiteTopicSize: number | null;
}
export interface Settings {
  clientType: number | null;
  accessPoint: Endpoints | null;
  backoffPolicy: RetryPolicy | null;
  requestTimeout: Duration | null;
  publishing?: Publishing | null;
  subscription?: Subscription | null;
  userAgent: { language: number; version: string; platform: string; hostname: string } | null;
  metric: { on: boolean; endpoints?: Endpoints | null } | null;
  clientProperties?: Readonly<Record<string, string>>;
}

/** At most one of the commands is set. */
export interface TelemetryCommand {
  status?: Status | null;
  settings?: Settings | null;
  threadStackTrace?: { nonce: string; threadStackTrace: string | null } | null;
  verifyMessageResult?: { nonce: string } | null;
  recoverOrphanedTransactionCommand?: { message: Message; transactionId: string } | null;
  printThreadStackTraceCommand?: { nonce: string } | null;
  verifyMessageCommand?: { nonce: string; message?: Message | null } | null;
  reconnectEndpointsCommand?: { nonce: string } | null;
  notifyUnsubscribeLiteCommand?: { liteTopic: string } | null;
}
