// Records spans and metrics by OpenTelemetry's semantic conventions for messaging, with the providers that the program
// has registered. Without a provider, each call costs one look-up.

import type { Attributes, Context, Counter, Histogram, Link, MeterProvider, Span } from '@opentelemetry/api';
import { BUILD, type Clock, errorText } from '../../common/index.ts';
import { PropertyName } from '../../message/index.ts';
import { keysText } from './message-encoder.ts';
import type { Message, ReceivedMessage, SendResult } from './message-types.ts';
import { activeContext, type Registry, registry, runIn, spanIn, withSpan } from './open-telemetry.ts';
import type { MessageQueue } from './queues.ts';
import { contextIn, contextOfHandler, propertiesOf, runAsHandler } from './trace-context.ts';

/** The values of OpenTelemetry's SpanKind and SpanStatusCode. */
const KINDS = { send: 3, process: 4, receive: 2, settle: 2 } as const;
const STATUS_ERROR = 2;
const SCOPE = 'gantry';
/** The conventions recommend these bounds, in seconds. */
const DURATION = {
  unit: 's',
  advice: { explicitBucketBoundaries: [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10] },
};
const COUNT = { unit: '{message}' };

type OperationType = keyof typeof KINDS;

interface Instruments {
  readonly provider: MeterProvider;
  readonly operations: Histogram;
  readonly processing: Histogram;
  readonly sent: Counter;
  readonly consumed: Counter;
}

interface Beginning {
  readonly type: OperationType;
  readonly topic: string | undefined;
  readonly count: number;
  readonly parent: Context;
  /** Only the span gets these attributes, since they would make too many series of metrics. */
  readonly details: Attributes;
  readonly links?: Link[];
  readonly queue?: MessageQueue | undefined;
  /** The operation has begun this many ms ago. */
  readonly elapsedMs?: number;
}

interface Operation {
  readonly span: Span | undefined;
  /** The context in which the operation's work runs. */
  readonly context: Context;
  /** `failure` is the value of `error.type`. */
  end(failure?: string, error?: unknown): void;
}

export interface TelemetryOwner {
  readonly clock: Clock;
  readonly clientId: string;
  readonly isRunning: boolean;
  readonly routes: { readAddress(queue: MessageQueue, brokerId: number): string | undefined };
}

export class Telemetry {
  readonly #owner: TelemetryOwner;
  readonly #isEnabled: boolean;
  readonly #consumerGroup: string | undefined;
  #instruments: Instruments | undefined;

  constructor(owner: TelemetryOwner, options: { telemetry?: boolean }, consumerGroup?: string) {
    this.#owner = owner;
    this.#isEnabled = options.telemetry ?? true;
    this.#consumerGroup = consumerGroup;
  }

  /** Runs `send` in a span. The messages, which must be our own copies, get that span as their trace context. */
  send<T extends SendResult | undefined>(
    messages: readonly Message[],
    isTransaction: boolean,
    send: () => Promise<T>,
  ): Promise<T> {
    const otel = this.#registry();
    if (otel === undefined) return send();
    const parent = activeContext(otel);
    const details = messages.length === 1 ? sendDetails(messages[0]!, isTransaction, this.#owner.clock.now()) : {};
    const operation = this.#begin(otel, {
      type: 'send',
      topic: messages[0]?.topic,
      count: messages.length,
      parent,
      details,
    });
    const active = propertiesOf(otel, parent);
    const own = propertiesOf(otel, operation.context);
    for (const message of messages) {
      // A context that the program has put into the message stays.
      const given = message.properties?.['traceparent'];
      if (own && (given === undefined || given === active?.['traceparent'])) {
        message.properties = { ...message.properties, ...own };
      }
    }
    return finish(operation, send(), (result) => {
      if (result === undefined) return undefined;
      operation.span?.setAttribute('messaging.destination.partition.id', String(result.queue.queueId));
      for (const [name, value] of Object.entries(this.#serverOf(result.queue))) {
        operation.span?.setAttribute(name, value!);
      }
      if (messages.length === 1) operation.span?.setAttribute('messaging.message.id', result.msgId);
      return result.status === 'SEND_OK' ? undefined : result.status;
    });
  }

  /**
   * Runs a listener in a span. For a single message, that span continues the trace of its send. `failureOf` names what
   * has gone wrong if the listener returns a failure instead of throwing.
   */
  process<T>(
    messages: readonly ReceivedMessage[],
    call: () => Promise<T>,
    failureOf: (result: T) => string | undefined,
  ): Promise<T> {
    const otel = this.#registry();
    if (otel === undefined) return messages.length === 1 ? runAsHandler(messages[0]!, call) : call();
    const parent = contextOfHandler(otel, messages.length === 1 ? messages[0]!.properties : new Map());
    const operation = this.#begin(otel, { type: 'process', parent, ...describe(otel, messages) });
    return finish(operation, runIn(otel, operation.context, call), failureOf);
  }

  /** Records a call that hands messages to the program. One that finds none is left out, since loops make many. */
  receive(receive: () => Promise<ReceivedMessage[]>): Promise<ReceivedMessage[]> {
    const otel = this.#registry();
    if (otel === undefined) return receive();
    const parent = activeContext(otel);
    const began = this.#owner.clock.monotonic();
    const begin = (messages: readonly ReceivedMessage[]): Operation => {
      const elapsedMs = this.#owner.clock.monotonic() - began;
      return this.#begin(otel, { type: 'receive', parent, elapsedMs, ...describe(otel, messages) });
    };
    return receive().then(
      (messages) => {
        if (messages.length > 0) begin(messages).end();
        return messages;
      },
      (error: unknown) => {
        begin([]).end(errorType(error), error);
        throw error;
      },
    );
  }

  /** Runs an acknowledgement in a span. */
  ack(messages: readonly ReceivedMessage[], ack: () => Promise<void>): Promise<void> {
    const otel = this.#registry();
    if (otel === undefined) return ack();
    const operation = this.#begin(otel, { type: 'settle', parent: activeContext(otel), ...describe(otel, messages) });
    return finish(operation, ack(), () => undefined);
  }

  #serverOf(queue: MessageQueue | undefined): Attributes {
    const address = queue && this.#owner.isRunning ? this.#owner.routes.readAddress(queue, 0) : undefined;
    const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(address ?? '') ?? [];
    return host === undefined ? {} : { 'server.address': host, 'server.port': Number(port) };
  }

  #registry(): Registry | undefined {
    const otel = this.#isEnabled ? registry() : undefined;
    return otel?.trace === undefined && otel?.metrics === undefined ? undefined : otel;
  }

  #begin(
    otel: Registry,
    { type, topic, count, parent, details, queue, links = [], elapsedMs = 0 }: Beginning,
  ): Operation {
    const { clock, clientId } = this.#owner;
    const name = type === 'settle' ? 'ack' : type;
    const shared = defined({
      'messaging.system': 'rocketmq',
      'messaging.operation.name': name,
      'messaging.operation.type': type,
      'messaging.destination.name': topic,
      'messaging.consumer.group.name': this.#consumerGroup,
    });
    const attributes = defined({
      ...shared,
      ...details,
      ...this.#serverOf(queue),
      // RocketMQ's clients write a namespace before a resource's name. The conventions want the attribute even without one.
      'messaging.rocketmq.namespace': /^(?:%RETRY%|%DLQ%)?([^%]+)%/.exec(topic ?? '')?.[1] ?? '',
      'messaging.client.id': clientId,
      'messaging.batch.message_count': count > 1 ? count : undefined,
    });
    const options = {
      kind: KINDS[type],
      attributes,
      links,
      ...(elapsedMs > 0 && { startTime: clock.now() - elapsedMs }),
    };
    const span = otel.trace
      ?.getTracer(SCOPE, BUILD.version)
      .startSpan(topic ? `${name} ${topic}` : name, options, parent);
    const began = clock.monotonic() - elapsedMs;
    const end: Operation['end'] = (failure, error) => {
      if (failure !== undefined) {
        span?.setAttribute('error.type', failure);
        span?.setStatus({ code: STATUS_ERROR, message: error === undefined ? failure : errorText(error) });
        if (error !== undefined) span?.recordException(error instanceof Error ? error : errorText(error));
      }
      span?.end();
      if (otel.metrics === undefined) return;
      const { operations, processing, sent, consumed } = this.#instrumentsOf(otel.metrics);
      const labels = failure === undefined ? shared : { ...shared, 'error.type': failure };
      (type === 'process' ? processing : operations).record((clock.monotonic() - began) / 1000, labels);
      if (type !== 'settle' && count > 0) (type === 'send' ? sent : consumed).add(count, labels);
    };
    return { span, context: span === undefined ? parent : withSpan(parent, span), end };
  }

  /** A program may register its provider after it has made the client. */
  #instrumentsOf(provider: MeterProvider): Instruments {
    if (this.#instruments?.provider === provider) return this.#instruments;
    const meter = provider.getMeter(SCOPE, BUILD.version);
    this.#instruments = {
      provider,
      operations: meter.createHistogram('messaging.client.operation.duration', DURATION),
      processing: meter.createHistogram('messaging.process.duration', DURATION),
      sent: meter.createCounter('messaging.client.sent.messages', COUNT),
      consumed: meter.createCounter('messaging.client.consumed.messages', COUNT),
    };
    return this.#instruments;
  }
}

async function finish<T>(
  operation: Operation,
  work: Promise<T>,
  failureOf: (result: T) => string | undefined,
): Promise<T> {
  let result: T;
  try {
    result = await work;
  } catch (error) {
    operation.end(errorType(error), error);
    throw error;
  }
  operation.end(failureOf(result));
  return result;
}

/** Returns the code of one of our errors, or else the name of the error's class. */
function errorType(error: unknown): string {
  const { name, code } = (error ?? {}) as { name?: unknown; code?: unknown };
  const type = name === 'GantryError' || name === 'BrokerError' ? code : name;
  return typeof type === 'string' ? type : '_OTHER';
}

function sendDetails(message: Message, isTransaction: boolean, now: number): Attributes {
  const { body, tags, keys, shardingKey, delayLevel, deliverAt, delayMs, delaySeconds } = message;
  const afterMs = delaySeconds === undefined ? delayMs : delaySeconds * 1000;
  const dueAt = afterMs === undefined ? deliverAt : now + afterMs;
  const isDelayed = Boolean(delayLevel) || dueAt !== undefined;
  const type = isTransaction ? 'transaction' : isDelayed ? 'delay' : shardingKey === undefined ? 'normal' : 'fifo';
  return {
    'messaging.message.body.size': Buffer.byteLength(body),
    'messaging.rocketmq.message.type': type,
    'messaging.rocketmq.message.tag': tags,
    'messaging.rocketmq.message.keys': keys && keysText(keys).split(' '),
    'messaging.rocketmq.message.group': shardingKey,
    'messaging.rocketmq.message.delay_time_level': delayLevel,
    'messaging.rocketmq.message.delivery_timestamp': dueAt,
  };
}

/** An acknowledgement may be given the JSON of a message, which lacks most of what is described here. */
function describe(
  otel: Registry,
  messages: readonly ReceivedMessage[],
): Pick<Beginning, 'topic' | 'count' | 'details' | 'links' | 'queue'> {
  const [first] = messages;
  const whole = messages.filter(({ properties }) => typeof properties?.get === 'function');
  const links = whole.flatMap(({ msgId, properties }) => {
    const context = spanIn(contextIn(otel, properties));
    return context === undefined ? [] : { context, attributes: { 'messaging.message.id': msgId } };
  });
  const only = messages.length === 1 ? whole[0] : undefined;
  const details = only && {
    'messaging.message.id': only.msgId,
    'messaging.destination.partition.id': String(only.queue.queueId),
    'messaging.rocketmq.message.tag': only.tags,
    'messaging.rocketmq.message.keys': only.keys.length === 0 ? undefined : [...only.keys],
    'messaging.rocketmq.message.group': only.properties.get(PropertyName.SHARDING_KEY),
  };
  const topic = messages.every((one) => one.topic === first!.topic) ? first?.topic : undefined;
  return { topic, count: messages.length, details: details ?? {}, links, queue: whole[0]?.queue };
}

function defined(attributes: Attributes): Attributes {
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value !== undefined));
}
