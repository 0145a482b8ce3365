// The proxy writes these responses directly as bytes. Tests read them as objects.

import type { Message, Status, Timestamp } from './types.ts';

export interface SendResultEntry {
  status: Status;
  messageId?: string;
  transactionId?: string;
  offset?: number;
  recallHandle?: string;
}
export interface SendMessageResponse {
  status: Status;
  entries?: readonly SendResultEntry[];
}
export interface ReceiveMessageResponse {
  status?: Status;
  message?: Message;
  deliveryTimestamp?: Timestamp;
}
export interface AckMessageResponse {
  status: Status;
  entries?: ReadonlyArray<{ messageId: string; receiptHandle: string; status: Status }>;
}
export interface PullMessageResponse {
  status?: Status;
  message?: Message;
  nextOffset?: number;
}
