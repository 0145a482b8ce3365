// Ties a topic to the schema of its bodies, so that producers and handlers share one type and one check.

import { checkArgument, is } from '../common/index.ts';
import type { ConsumeContext } from './consumer/consume-service.ts';
import type { MessageHandler } from './consumer/push-consumer.ts';
import type { ReceivedMessage, SendResult } from './message/message-types.ts';
import { jsonText, type MessageContent, type OutgoingMessage } from './message/outgoing.ts';
import { SCHEMA, type StandardSchema, validated } from './message/schema.ts';
import { checkTopic } from './message/validators.ts';
import type { Producer, SendOptions } from './producer/producer.ts';

/** The fields of a message beside its topic and its body. */
export type MessageFields = Omit<MessageContent, 'body' | 'json' | 'bodyBase64'>;

/**
 * A topic whose bodies are JSON that matches a schema.
 *
 * @example
 * const orders = new TypedTopic('orders', z.object({ id: z.number() }));
 * await orders.send(producer, { id: 17 }, { keys: 'order-17' });
 * const consumer = new PushConsumer({ group: 'GID_billing', handler: orders.handler((order) => bill(order.id)) });
 * consumer.subscribe(orders.name);
 */
export class TypedTopic<Input, Output = Input> {
  /** The name of the topic. */
  readonly name: string;
  /** The schema that bodies must match. */
  readonly schema: StandardSchema<Input, Output>;

  /** @throws GantryError MESSAGE (illegal name), CONFIG_VALUE */
  constructor(name: string, schema: StandardSchema<Input, Output>) {
    checkTopic(name);
    this.name = name;
    this.schema = checkArgument('schema', schema, SCHEMA);
  }

  /**
   * Returns a message for any kind of send. The value is checked as consumers will see it, after its way through JSON,
   * and is sent without the schema's transformations.
   * @throws InvalidBodyError; GantryError MESSAGE for a value that JSON cannot hold
   */
  async message(value: Input, fields: MessageFields = {}): Promise<OutgoingMessage> {
    const message = { ...checkArgument('fields', fields, is.object), topic: this.name, body: jsonText(value) };
    await validated(this.schema, JSON.parse(message.body));
    return message;
  }

  /** Checks a value, and sends it. @throws as `message` and `Producer.send` */
  async send(
    producer: Pick<Producer, 'send'>,
    value: Input,
    fields: MessageFields = {},
    options: SendOptions = {},
  ): Promise<SendResult> {
    checkArgument('producer', producer, is.having('a Producer', 'send'));
    return producer.send(await this.message(value, fields), options);
  }

  /** Returns a handler that calls `handle` with each checked body. An invalid one becomes a dead letter at once. */
  handler<Context = ConsumeContext>(
    handle: (value: Output, message: ReceivedMessage, context: Context) => unknown,
  ): MessageHandler<Context> {
    checkArgument('handle', handle, is.function);
    return async (message, context) => await handle(await message.parse(this.schema), message, context);
  }
}
