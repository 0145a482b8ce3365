// A gRPC client for tests that care about what becomes of messages, and not about the fields of each call.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { RawClient } from './grpc-client.test.support.ts';
import { ClientType, Code, MessageType } from './protocol/codes.ts';
import type { ReceiveMessageResponse } from './protocol/responses.test.support.ts';
import type { Message, QueryRouteResponse, Status, StatusResponse, TelemetryCommand } from './protocol/types.ts';

export interface ReceiveOptions {
  readonly group?: string;
  readonly brokerName?: string;
  readonly id?: number;
  /** A tag expression. */
  readonly expression?: string;
  /** True for a push consumer. */
  readonly autoRenew?: boolean;
}

export const GROUP = 'readers';

export function bodiesOf(messages: readonly Message[]): string[] {
  return messages.map(({ body }) => Buffer.from(body).toString());
}

export class TestCaller extends RawClient {
  constructor(t: TestContext, port: number, clientId = 'raw') {
    super(`127.0.0.1:${port}`, clientId);
    t.after(() => this.shutdown());
  }

  /** The first response of a call. */
  async ask<T extends StatusResponse>(method: string, request: object): Promise<T> {
    return (await this.call<T>(method, request)).messages[0]!;
  }

  route(topic: string): Promise<QueryRouteResponse> {
    return this.ask('QueryRoute', { topic: { name: topic } });
  }

  async put(topic: string, body: string, messageGroup?: string): Promise<Status> {
    const messageType = messageGroup === undefined ? MessageType.NORMAL : MessageType.FIFO;
    const systemProperties = { messageId: `id-${body}`, messageType, messageGroup };
    const messages = [{ topic: { name: topic }, systemProperties, body: Buffer.from(body) }];
    return (await this.ask('SendMessage', { messages })).status;
  }

  /** Joins the group as a simple consumer of a topic, and returns the proxy's answer. */
  join(topic: string): Promise<TelemetryCommand> {
    const subscriptions = [{ topic: { name: topic }, expression: { type: 1, expression: '*' } }];
    return this.tell({
      clientType: ClientType.SIMPLE_CONSUMER,
      subscription: { group: { name: GROUP }, subscriptions },
    });
  }

  async receive(topic: string, options: ReceiveOptions = {}): Promise<{ status: Status; messages: Message[] }> {
    const { autoRenew = false, brokerName = 'broker-a', group = GROUP, id = -1 } = options;
    const { messages } = await this.call<ReceiveMessageResponse>('ReceiveMessage', {
      group: { name: group },
      messageQueue: { topic: { name: topic }, id, broker: { name: brokerName } },
      filterExpression: options.expression && { type: 1, expression: options.expression },
      batchSize: 32,
      invisibleDuration: { seconds: 600 },
      longPollingTimeout: { seconds: 20 },
      autoRenew,
    });
    return { status: messages[0]!.status!, messages: messages.flatMap(({ message }) => message ?? []) };
  }

  /** Acknowledges a message in the topic that it names, as real clients do. */
  async ack({ systemProperties, topic }: Message): Promise<void> {
    const { status } = await this.ask('AckMessage', { topic, group: { name: GROUP }, entries: [systemProperties] });
    assert.equal(status.code, Code.OK, status.message);
  }
}
