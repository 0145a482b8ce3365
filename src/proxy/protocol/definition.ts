// This is the protobuf definition of apache.rocketmq.v2.MessagingService. It is parsed when the first client connects,
// and tools such as grpcurl get it by reflection. `types.ts` has the matching TypeScript types.

import { Code } from './codes.ts';

export const PACKAGE = 'apache.rocketmq.v2';
export const SERVICE_NAME = 'apache.rocketmq.v2.MessagingService';

const CODES = Object.entries(Code).map(([name, code]) => `${name} = ${code};`);

export const DEFINITION: string = `
syntax = "proto3";
package ${PACKAGE};

import "google/protobuf/duration.proto";
import "google/protobuf/timestamp.proto";

service MessagingService {
  rpc QueryRoute(QueryRouteRequest) returns (QueryRouteResponse);
  rpc QueryAssignment(QueryAssignmentRequest) returns (QueryAssignmentResponse);
  rpc SendMessage(SendMessageRequest) returns (SendMessageResponse);
  rpc EndTransaction(EndTransactionRequest) returns (EndTransactionResponse);
  rpc RecallMessage(RecallMessageRequest) returns (RecallMessageResponse);
  rpc ReceiveMessage(ReceiveMessageRequest) returns (stream ReceiveMessageResponse);
  rpc AckMessage(AckMessageRequest) returns (AckMessageResponse);
  rpc ChangeInvisibleDuration(ChangeInvisibleDurationRequest) returns (ChangeInvisibleDurationResponse);
  rpc ForwardMessageToDeadLetterQueue(ForwardMessageToDeadLetterQueueRequest)
    returns (ForwardMessageToDeadLetterQueueResponse);
  rpc PullMessage(PullMessageRequest) returns (stream PullMessageResponse);
  rpc UpdateOffset(UpdateOffsetRequest) returns (UpdateOffsetResponse);
  rpc GetOffset(GetOffsetRequest) returns (GetOffsetResponse);
  rpc QueryOffset(QueryOffsetRequest) returns (QueryOffsetResponse);
  rpc SyncLiteSubscription(SyncLiteSubscriptionRequest) returns (SyncLiteSubscriptionResponse);
  rpc Heartbeat(HeartbeatRequest) returns (HeartbeatResponse);
  rpc NotifyClientTermination(NotifyClientTerminationRequest) returns (NotifyClientTerminationResponse);
  rpc Telemetry(stream TelemetryCommand) returns (stream TelemetryCommand);
}

enum Code { CODE_UNSPECIFIED = 0; ${CODES.join(' ')} }
enum AddressScheme { ADDRESS_SCHEME_UNSPECIFIED = 0; IPv4 = 1; IPv6 = 2; DOMAIN_NAME = 3; }
enum FilterType { FILTER_TYPE_UNSPECIFIED = 0; TAG = 1; SQL = 2; }
enum Permission { PERMISSION_UNSPECIFIED = 0; NONE = 1; READ = 2; WRITE = 3; READ_WRITE = 4; }
enum MessageType {
  MESSAGE_TYPE_UNSPECIFIED = 0; NORMAL = 1; FIFO = 2; DELAY = 3; TRANSACTION = 4; LITE = 5; PRIORITY = 6;
}
enum DigestType { DIGEST_TYPE_UNSPECIFIED = 0; CRC32 = 1; MD5 = 2; SHA1 = 3; }
enum Encoding { ENCODING_UNSPECIFIED = 0; IDENTITY = 1; GZIP = 2; }
enum TransactionResolution { TRANSACTION_RESOLUTION_UNSPECIFIED = 0; COMMIT = 1; ROLLBACK = 2; }
enum TransactionSource { SOURCE_UNSPECIFIED = 0; SOURCE_CLIENT = 1; SOURCE_SERVER_CHECK = 2; }
enum QueryOffsetPolicy { BEGINNING = 0; END = 1; TIMESTAMP = 2; }
enum LiteSubscriptionAction { PARTIAL_ADD = 0; PARTIAL_REMOVE = 1; COMPLETE_ADD = 2; COMPLETE_REMOVE = 3; }
enum ClientType {
  CLIENT_TYPE_UNSPECIFIED = 0; PRODUCER = 1; PUSH_CONSUMER = 2; SIMPLE_CONSUMER = 3; PULL_CONSUMER = 4;
  LITE_PUSH_CONSUMER = 5; LITE_SIMPLE_CONSUMER = 6;
}
enum Language {
  LANGUAGE_UNSPECIFIED = 0; JAVA = 1; CPP = 2; DOT_NET = 3; GOLANG = 4; RUST = 5; PYTHON = 6; PHP = 7; NODE_JS = 8;
  RUBY = 9; OBJECTIVE_C = 10; DART = 11; KOTLIN = 12;
}

message Status { Code code = 1; string message = 2; }
message Resource { string resource_namespace = 1; string name = 2; }
message Address { string host = 1; int32 port = 2; }
message Endpoints { AddressScheme scheme = 1; repeated Address addresses = 2; }
message FilterExpression { FilterType type = 1; string expression = 2; }
message Broker { string name = 1; int32 id = 2; Endpoints endpoints = 3; }
message MessageQueue {
  Resource topic = 1;
  int32 id = 2;
  Permission permission = 3;
  Broker broker = 4;
  repeated MessageType accept_message_types = 5;
}

// Messages

message Digest { DigestType type = 1; string checksum = 2; }
message DeadLetterQueue { string topic = 1; string message_id = 2; }
message SystemProperties {
  optional string tag = 1;
  repeated string keys = 2;
  string message_id = 3;
  Digest body_digest = 4;
  Encoding body_encoding = 5;
  MessageType message_type = 6;
  google.protobuf.Timestamp born_timestamp = 7;
  string born_host = 8;
  optional google.protobuf.Timestamp store_timestamp = 9;
  string store_host = 10;
  optional google.protobuf.Timestamp delivery_timestamp = 11;
  optional string receipt_handle = 12;
  int32 queue_id = 13;
  optional int64 queue_offset = 14;
  optional google.protobuf.Duration invisible_duration = 15;
  optional int32 delivery_attempt = 16;
  optional string message_group = 17;
  optional string trace_context = 18;
  optional google.protobuf.Duration orphaned_transaction_recovery_duration = 19;
  optional DeadLetterQueue dead_letter_queue = 20;
  optional string lite_topic = 21;
  optional int32 priority = 22;
}
message Message {
  Resource topic = 1;
  map<string, string> user_properties = 2;
  SystemProperties system_properties = 3;
  bytes body = 4;
}

// Routes

message QueryRouteRequest { Resource topic = 1; Endpoints endpoints = 2; }
message QueryRouteResponse { Status status = 1; repeated MessageQueue message_queues = 2; }
message QueryAssignmentRequest { Resource topic = 1; Resource group = 2; Endpoints endpoints = 3; }
message Assignment { MessageQueue message_queue = 1; }
message QueryAssignmentResponse { Status status = 1; repeated Assignment assignments = 2; }

// Sending

message SendMessageRequest { repeated Message messages = 1; }
message SendResultEntry {
  Status status = 1;
  string message_id = 2;
  string transaction_id = 3;
  int64 offset = 4;
  string recall_handle = 5;
}
message SendMessageResponse { Status status = 1; repeated SendResultEntry entries = 2; }
message EndTransactionRequest {
  Resource topic = 1;
  string message_id = 2;
  string transaction_id = 3;
  TransactionResolution resolution = 4;
  TransactionSource source = 5;
  string trace_context = 6;
}
message EndTransactionResponse { Status status = 1; }
message RecallMessageRequest { Resource topic = 1; string recall_handle = 2; }
message RecallMessageResponse { Status status = 1; string message_id = 2; }

// Receiving

message ReceiveMessageRequest {
  Resource group = 1;
  MessageQueue message_queue = 2;
  FilterExpression filter_expression = 3;
  int32 batch_size = 4;
  optional google.protobuf.Duration invisible_duration = 5;
  bool auto_renew = 6;
  optional google.protobuf.Duration long_polling_timeout = 7;
  optional string attempt_id = 8;
}
message ReceiveMessageResponse {
  oneof content { Status status = 1; Message message = 2; google.protobuf.Timestamp delivery_timestamp = 3; }
}
message AckMessageEntry { string message_id = 1; string receipt_handle = 2; optional string lite_topic = 3; }
message AckMessageRequest { Resource group = 1; Resource topic = 2; repeated AckMessageEntry entries = 3; }
message AckMessageResultEntry { string message_id = 1; string receipt_handle = 2; Status status = 3; }
message AckMessageResponse { Status status = 1; repeated AckMessageResultEntry entries = 2; }
message ForwardMessageToDeadLetterQueueRequest {
  Resource group = 1;
  Resource topic = 2;
  string receipt_handle = 3;
  string message_id = 4;
  int32 delivery_attempt = 5;
  int32 max_delivery_attempts = 6;
  optional string lite_topic = 7;
}
message ForwardMessageToDeadLetterQueueResponse { Status status = 1; }
message ChangeInvisibleDurationRequest {
  Resource group = 1;
  Resource topic = 2;
  string receipt_handle = 3;
  google.protobuf.Duration invisible_duration = 4;
  string message_id = 5;
  optional string lite_topic = 6;
  optional bool suspend = 7;
}
message ChangeInvisibleDurationResponse { Status status = 1; string receipt_handle = 2; }

message PullMessageRequest {
  Resource group = 1;
  MessageQueue message_queue = 2;
  int64 offset = 3;
  int32 batch_size = 4;
  FilterExpression filter_expression = 5;
  google.protobuf.Duration long_polling_timeout = 6;
}
message PullMessageResponse { oneof content { Status status = 1; Message message = 2; int64 next_offset = 3; } }
message UpdateOffsetRequest { Resource group = 1; MessageQueue message_queue = 2; int64 offset = 3; }
message UpdateOffsetResponse { Status status = 1; }
message GetOffsetRequest { Resource group = 1; MessageQueue message_queue = 2; }
message GetOffsetResponse { Status status = 1; int64 offset = 2; }
message QueryOffsetRequest {
  MessageQueue message_queue = 1;
  QueryOffsetPolicy query_offset_policy = 2;
  optional google.protobuf.Timestamp timestamp = 3;
}
message QueryOffsetResponse { Status status = 1; int64 offset = 2; }

message OffsetOption {
  enum Policy { LAST = 0; MIN = 1; MAX = 2; }
  oneof offset_type { Policy policy = 1; int64 offset = 2; int64 tail_n = 3; int64 timestamp = 4; }
}
message SyncLiteSubscriptionRequest {
  LiteSubscriptionAction action = 1;
  Resource topic = 2;
  Resource group = 3;
  repeated string lite_topic_set = 4;
  optional int64 version = 5;
  optional OffsetOption offset_option = 6;
}
message SyncLiteSubscriptionResponse { Status status = 1; }

// Clients

message HeartbeatRequest { optional Resource group = 1; ClientType client_type = 2; }
message HeartbeatResponse { Status status = 1; }
message NotifyClientTerminationRequest { optional Resource group = 1; }
message NotifyClientTerminationResponse { Status status = 1; }

message ExponentialBackoff {
  google.protobuf.Duration initial = 1;
  google.protobuf.Duration max = 2;
  float multiplier = 3;
}
message CustomizedBackoff { repeated google.protobuf.Duration next = 1; }
message RetryPolicy {
  int32 max_attempts = 1;
  oneof strategy { ExponentialBackoff exponential_backoff = 2; CustomizedBackoff customized_backoff = 3; }
}
message SubscriptionEntry { Resource topic = 1; FilterExpression expression = 2; }
message Publishing { repeated Resource topics = 1; int32 max_body_size = 2; bool validate_message_type = 3; }
message Subscription {
  optional Resource group = 1;
  repeated SubscriptionEntry subscriptions = 2;
  optional bool fifo = 3;
  optional int32 receive_batch_size = 4;
  optional google.protobuf.Duration long_polling_timeout = 5;
  optional int32 lite_subscription_quota = 6;
  optional int32 max_lite_topic_size = 7;
}
message UA { Language language = 1; string version = 2; string platform = 3; string hostname = 4; }
message Metric { bool on = 1; optional Endpoints endpoints = 2; }
message Settings {
  optional ClientType client_type = 1;
  optional Endpoints access_point = 2;
  optional RetryPolicy backoff_policy = 3;
  optional google.protobuf.Duration request_timeout = 4;
  oneof pub_sub { Publishing publishing = 5; Subscription subscription = 6; }
  UA user_agent = 7;
  Metric metric = 8;
  map<string, string> client_properties = 9;
}

message ThreadStackTrace { string nonce = 1; optional string thread_stack_trace = 2; }
message VerifyMessageResult { string nonce = 1; }
message RecoverOrphanedTransactionCommand { Message message = 1; string transaction_id = 2; }
message PrintThreadStackTraceCommand { string nonce = 1; }
message VerifyMessageCommand { string nonce = 1; Message message = 2; }
message ReconnectEndpointsCommand { string nonce = 1; }
message NotifyUnsubscribeLiteCommand { string lite_topic = 1; }
message TelemetryCommand {
  optional Status status = 1;
  oneof command {
    Settings settings = 2;
    ThreadStackTrace thread_stack_trace = 3;
    VerifyMessageResult verify_message_result = 4;
    RecoverOrphanedTransactionCommand recover_orphaned_transaction_command = 5;
    PrintThreadStackTraceCommand print_thread_stack_trace_command = 6;
    VerifyMessageCommand verify_message_command = 7;
    ReconnectEndpointsCommand reconnect_endpoints_command = 8;
    NotifyUnsubscribeLiteCommand notify_unsubscribe_lite_command = 9;
  }
}
`;
