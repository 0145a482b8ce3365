// Defines the message that a program sends, the result of a send, and the message that a consumer receives.

import { isUtf8 } from 'node:buffer';
import { checkArgument, errorText, GantryError, is, isRecord, type Rule } from '../../common/index.ts';
import { decompressBody, PropertyName, type StoredMessage, SysFlag, setLastError } from '../../message/index.ts';
import { InvalidBodyError } from './handler-errors.ts';
import type { MessageQueue } from './queues.ts';
import { SCHEMA, type StandardSchema, validated } from './schema.ts';
import { runInTraceContext } from './trace-context.ts';

/** A message to send. */
export interface Message {
  /** The topic to send the message to. */
  topic: string;
  /** The body needs at least one byte. A string is sent as UTF-8. */
  body: Uint8Array | string;
  /** A message has at most one tag. Consumers can filter by it. */
  tags?: string;
  /** The message can be found by these keys later. A key may not contain a blank. */
  keys?: string | readonly string[];
  /** The application's own properties. Names that RocketMQ reserves are refused. */
  properties?: Readonly<Record<string, string>>;
  /** A number for the application's own use. The default is 0. */
  flag?: number;
  /**
   * Delays the message by one of the broker's levels, counted from 1: 1s 5s 10s 30s 1m 2m ... 10m 20m 30m 1h 2h. Give
   * at most one of `delayLevel`, `delayMs`, `delaySeconds` and `deliverAt`.
   */
  delayLevel?: number;
  /** Delays the message by this many ms. It needs a RocketMQ 5 broker with a timer. */
  delayMs?: number;
  /** Delays the message by this many whole seconds. It needs a RocketMQ 5 broker with a timer. */
  delaySeconds?: number;
  /** Delivers the message at this time, in ms since the Unix epoch. It needs a RocketMQ 5 broker with a timer. */
  deliverAt?: number;
  /**
   * Messages with the same sharding key go to the same queue, even if some come from Java producers.
   * They are not retried on another broker.
   */
  shardingKey?: string;
  /**
   * A second send with this id is not stored, if it comes within the broker's window (10 minutes by default) after the
   * first. It does not matter whether the first message is finished. The topic must accept ids, and with a sharding key,
   * the id holds only within that key. Batches, transactions, requests and one-way sends cannot have one.
   */
  deduplicationId?: string;
  /**
   * Messages with a higher priority come first, and the lowest is 0. It needs a RocketMQ 5.5 broker, a topic of the
   * type PRIORITY and a group that pops. The priority determines the queue, so it has no effect together with a delay
   * or a sharding key.
   */
  priority?: number;
  /** If false, a Java broker may answer before the message is flushed or replicated. Gantry's broker ignores it. The default is true. */
  waitStoreMsgOK?: boolean;
}

/** Every status but SEND_OK means that the message is stored, but not yet as safely as the broker's settings ask. */
export type SendStatus = 'SEND_OK' | 'FLUSH_DISK_TIMEOUT' | 'FLUSH_SLAVE_TIMEOUT' | 'SLAVE_NOT_AVAILABLE';

/** Where a message was stored. */
export interface SendResult {
  /** It is SEND_OK, except in the `result` of a NotDurableError. */
  status: SendStatus;
  /**
   * The id that the client gave the message (UNIQ_KEY). This is the one to log. A batch has all its ids here, separated
   * by commas.
   */
  msgId: string;
  /**
   * The id that the broker gave the message, made of its address and the position in its log. A batch has all its ids
   * here, separated by commas.
   */
  offsetMsgId: string;
  /** The queue that the message was sent to. */
  queue: MessageQueue;
  /**
   * The position in the queue. For a batch, it is the first message's position. For a delayed message, it is the
   * position in the broker's delay topic.
   */
  queueOffset: number;
  /** The broker's name for the transaction of a half message. */
  transactionId: string | undefined;
  /** A timer message has this handle, with which `Producer.recall` takes it back. */
  recallHandle: string | undefined;
  /**
   * Whether the broker had the message already, and has not stored it again. The ids and the position are then those of
   * the first message. For a batch, it says that of at least one message.
   */
  isDuplicate: boolean;
}

export interface ReceivedFrom {
  /** The queue from which it was read. */
  queue: MessageQueue;
  /** The topic to show for a message from a retry topic. */
  topic?: string;
  /** The receipt handle, which only a popped message has. */
  handle?: string;
  /** When a popped message becomes visible again, in ms since 1970. */
  visibleAt?: number;
}

/** A received message as plain data. It can be sent again. */
export interface MessageJson
  extends Pick<
    ReceivedMessage,
    | 'topic'
    | 'tags'
    | 'keys'
    | 'flag'
    | 'queue'
    | 'queueOffset'
    | 'physicalOffset'
    | 'msgId'
    | 'offsetMsgId'
    | 'sysFlag'
    | 'bornTimestamp'
    | 'bornHost'
    | 'storeTimestamp'
    | 'storeHost'
    | 'storeSize'
    | 'reconsumeTimes'
    | 'receiptHandle'
    | 'visibleAt'
  > {
  /** The body, if it is UTF-8 text. */
  body?: string;
  /** The body in Base64, if it is not UTF-8 text. */
  bodyBase64?: string;
  /** Why the body cannot be decompressed. `body` and `bodyBase64` are missing then. */
  bodyError?: string;
  /** The properties of the message, by name. */
  properties: Record<string, string>;
}

/** A message that was received. RocketMQ calls this MessageExt. */
export class ReceivedMessage {
  /** The topic that it was first sent to, even if it was read from a retry topic. */
  readonly topic: string;
  /** The queue that it was read from. */
  readonly queue: MessageQueue;
  /** The number of the message in its queue. */
  readonly queueOffset: number;
  /** The position of the record in the broker's CommitLog. */
  readonly physicalOffset: number;
  /** The id that the producer gave it (UNIQ_KEY), or the broker's if there is none. */
  readonly msgId: string;
  /** The id that the broker gave it. */
  readonly offsetMsgId: string;
  /** The message's one tag, if it has one. */
  readonly tags: string | undefined;
  /** The keys by which the message can be found. */
  readonly keys: readonly string[];
  /**
   * The producer's properties and RocketMQ's own. MAX_OFFSET, for instance, is where the queue ended when the message
   * was pulled.
   */
  readonly properties: ReadonlyMap<string, string>;
  /** The number that the producer has set for its own use. */
  readonly flag: number;
  /** RocketMQ's own bits, which say for instance how the body is compressed. */
  readonly sysFlag: number;
  /** The time of the send, in ms since the Unix epoch, by the producer's clock. */
  readonly bornTimestamp: number;
  /** The `ip:port` of the producer. */
  readonly bornHost: string;
  /** The time at which the message was stored, in ms since the Unix epoch, by the broker's clock. */
  readonly storeTimestamp: number;
  /** The `ip:port` of the broker. */
  readonly storeHost: string;
  /** The size of the record in the broker's log, in bytes. */
  readonly storeSize: number;
  /** The body as it was stored, perhaps compressed. */
  readonly storedBody: Uint8Array;
  #reconsumeTimes: number;
  #receiptHandle: string | undefined;
  #visibleAt: number | undefined;
  #body: Uint8Array | undefined;

  /** Consumers call this with a decoded record and the queue that it came from. @throws GantryError CONFIG_VALUE */
  constructor(stored: StoredMessage, from: ReceivedFrom) {
    if (stored?.properties?.get === undefined || from?.queue === undefined) {
      throw new GantryError('CONFIG_VALUE', 'a ReceivedMessage is made of a stored message and { queue }');
    }
    const properties = stored.properties;
    this.topic = from.topic ?? stored.topic;
    this.queue = from.queue;
    this.queueOffset = stored.queueOffset;
    this.physicalOffset = stored.physicalOffset;
    this.msgId = stored.messageId;
    this.offsetMsgId = stored.offsetMessageId;
    this.tags = properties.get(PropertyName.TAGS);
    this.keys = (properties.get(PropertyName.KEYS) ?? '').split(' ').filter((key) => key !== '');
    this.properties = properties;
    this.flag = stored.flag;
    this.sysFlag = stored.sysFlag;
    this.bornTimestamp = stored.bornTimestamp;
    this.bornHost = stored.bornHost;
    this.storeTimestamp = stored.storeTimestamp;
    this.storeHost = stored.storeHost;
    this.storeSize = stored.storeSize;
    this.storedBody = stored.body;
    this.#reconsumeTimes = stored.reconsumeTimes;
    this.#receiptHandle = from.handle;
    this.#visibleAt = from.visibleAt;
    if ((stored.sysFlag & SysFlag.COMPRESSED) === 0) this.#body = stored.body;
  }

  /** How often consuming this message has failed. */
  get reconsumeTimes(): number {
    return this.#reconsumeTimes;
  }

  /**
   * What the handler threw at the last delivery of this retry or dead letter, in at most 500 characters. A Java broker
   * does not keep it.
   */
  get lastError(): string | undefined {
    return this.properties.get(PropertyName.LAST_ERROR);
  }

  /** A popped message is acknowledged with this handle (POP_CK). It changes whenever the invisible time is changed. */
  get receiptHandle(): string | undefined {
    return this.#receiptHandle;
  }

  /**
   * A popped message is delivered again at this time unless it is acknowledged. The time is in ms since the Unix epoch,
   * by the broker's clock.
   */
  get visibleAt(): number | undefined {
    return this.#visibleAt;
  }

  /**
   * The body as the producer gave it. It is decompressed at the first access.
   * @throws GantryError MESSAGE when it cannot be decompressed; the text says why.
   */
  get body(): Uint8Array {
    this.#body ??= decompressBody(this.storedBody, this.sysFlag);
    return this.#body;
  }

  /** Returns the body as UTF-8 text. @throws as `body`. */
  text(): string {
    const body = this.body;
    return Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString('utf8');
  }

  /** Parses the body as JSON. The type `T` is not checked. @throws GantryError JSON; as `body` */
  json<T = unknown>(): T {
    const text = this.text();
    try {
      return JSON.parse(text) as T;
    } catch (error) {
      throw new GantryError('JSON', `the body of message ${this.msgId} is not JSON: ${errorText(error)}`, {
        cause: error,
      });
    }
  }

  /**
   * Parses the body as JSON, and returns what the schema makes of it.
   * @throws InvalidBodyError, also for a body that is not JSON. A Worker or PushConsumer does not retry such a message.
   * @example const order = await message.parse(z.object({ id: z.number() }));
   */
  async parse<Output>(schema: StandardSchema<unknown, Output>): Promise<Output> {
    checkArgument('schema', schema, SCHEMA);
    let value: unknown;
    try {
      value = JSON.parse(this.text());
    } catch (error) {
      throw new InvalidBodyError([{ message: `it is not JSON: ${errorText(error)}`, path: '' }], this);
    }
    return validated(schema, value, this);
  }

  /** Returns the message as plain data, which is what `JSON.stringify` writes. */
  toJSON(): MessageJson {
    const { storedBody, properties, ...fields } = this as ReceivedMessage;
    const { reconsumeTimes, receiptHandle, visibleAt } = this;
    return {
      ...fields,
      ...this.#bodyJson(),
      properties: Object.fromEntries(properties),
      reconsumeTimes,
      receiptHandle,
      visibleAt,
    };
  }

  /**
   * Runs `work` in the OpenTelemetry context that the message was sent in, so that its spans and sends continue that
   * trace. A Worker or PushConsumer does this by itself.
   */
  runInTrace<T>(work: () => T): T {
    return runInTraceContext(this.properties, checkArgument('work', work, is.function));
  }

  /** @internal Gives the message a new handle. */
  renew(receiptHandle: string, visibleAt: number): void {
    this.#receiptHandle = receiptHandle;
    this.#visibleAt = visibleAt;
  }

  /** @internal Notes that a listener is given the message. */
  consumeStarts(now: number): void {
    (this.properties as Map<string, string>).set(PropertyName.CONSUME_START_TIME, String(now));
  }

  /** @internal Counts a failed try after which the message stays with this client. */
  countRetryHere(lastError?: string): void {
    setLastError(this.properties as Map<string, string>, lastError);
    this.#reconsumeTimes++;
  }

  #bodyJson(): Pick<MessageJson, 'body' | 'bodyBase64' | 'bodyError'> {
    try {
      return isUtf8(this.body) ? { body: this.text() } : { bodyBase64: Buffer.from(this.body).toString('base64') };
    } catch (error) {
      return { bodyError: errorText(error) };
    }
  }
}

/** Accepts a received message, its JSON, or the fields of it that a program has kept. */
export const RECEIVED: Rule = {
  allowed: 'a message that a consumer has received',
  passes: (value) => isRecord(value) && is.text.passes(value['topic']) && is.text.passes(value['msgId'] ?? ''),
};

/** Accepts a received message, but not a copy of one. */
export const RECEIVED_ITSELF: Rule = { ...RECEIVED, passes: is.having('', 'renew').passes };
