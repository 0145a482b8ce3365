// Sends notes about sent and consumed messages to the trace topic, for tools like mqadmin queryMsgTraceById. RocketMQ
// calls this AsyncTraceDispatcher. A note is a line of fields with 0x01 between them and 0x02 at the end. A missing
// field is "null".
//
//   Pub            time region group topic msgId tags keys broker bodyLength costMs messageType offsetMsgId success
//   SubBefore      time region group requestId msgId retryTimes keys
//   SubAfter       requestId msgId costMs success keys resultCode time group
//   EndTransaction time region group topic msgId tags keys broker messageType transactionId state fromCheck

import { errorText, is, type Rules, type Timer } from '../../common/index.ts';
import { PropertyName, parseProperties } from '../../message/index.ts';
import { TRACE_TOPIC } from '../../protocol/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import { type EncodedMessage, encodeChecked } from '../message/message-encoder.ts';
import type { ReceivedMessage, SendResult } from '../message/message-types.ts';
import { SendProtocol } from './send-protocol.ts';

/** These options turn on RocketMQ's message trace, which records who has sent and consumed each message. */
export interface TraceOptions {
  /** Sends a note about each message to the trace topic. The default is false. */
  enableMsgTrace?: boolean;
  /** The trace topic. The default is RMQ_SYS_TRACE_TOPIC. */
  customizedTraceTopic?: string;
}

export const TRACE_RULES: Rules<TraceOptions> = {
  enableMsgTrace: is.boolean,
  customizedTraceTopic: is.harmless(is.text),
};

/** The numbers of RocketMQ's ConsumeReturnType. */
export const TraceResult = { SUCCESS: 0, TIME_OUT: 1, EXCEPTION: 2, RETURNNULL: 3, FAILED: 4 } as const;

export interface TracedCall {
  messages: readonly ReceivedMessage[];
  requestId: string;
  region: string;
  since: number;
}

/** The numbers of RocketMQ's MessageType. */
const MESSAGE_TYPE = { NORMAL: 0, HALF: 1, COMMIT: 2, DELAY: 3 } as const;
const DEFAULT_REGION = 'DefaultRegion';
const FLUSH_MS = 5000;
const BATCH = 10;
/** While this many trace messages await their answers, new notes are dropped, so that they can't fill the memory. */
const MAX_UNANSWERED = 2048;
const SEND_TIMEOUT_MS = 5000;
/** A trace message is sent when it has this many bytes. */
const MAX_BODY = 128_000;
const LIMITS = { maxMessageSize: 4_194_304, compressOverBytes: 4096 };
const DELAYS = [
  PropertyName.DELAY,
  PropertyName.TIMER_DELAY_MS,
  PropertyName.TIMER_DELAY_SEC,
  PropertyName.TIMER_DELIVER_MS,
];

interface Note {
  /** Notes of the same topic are sent together. */
  topic: string;
  keys: string[];
  text: string;
}

export class MessageTrace {
  readonly #client: ClientInstance;
  readonly #group: string;
  readonly #topic: string;
  readonly #protocol: SendProtocol;
  #notes: Note[] = [];
  #timer: Timer | undefined;
  readonly #sending = new Underway();

  private constructor(client: ClientInstance, group: string, kind: 'PRODUCE' | 'CONSUME', topic: string) {
    this.#client = client;
    this.#group = group;
    this.#topic = topic;
    const traceGroup = `_INNER_TRACE_PRODUCER-${group}-${kind}-1`;
    this.#protocol = new SendProtocol(client, { group: traceGroup, sendTimeoutMs: SEND_TIMEOUT_MS });
  }

  /** Returns a trace if the options ask for one. */
  static of(
    client: ClientInstance,
    group: string,
    kind: 'PRODUCE' | 'CONSUME',
    options: TraceOptions,
  ): MessageTrace | undefined {
    if (options.enableMsgTrace !== true) return undefined;
    return new MessageTrace(client, group, kind, options.customizedTraceTopic ?? TRACE_TOPIC);
  }

  /** Notes a message that was stored. `since` is the wall-clock time at which the send began. */
  sent(message: EncodedMessage, address: string, response: RemotingResponse, result: SendResult, since: number): void {
    if (message.topic.startsWith(this.#topic) || response.ext['TRACE_ON'] === 'false') return;
    const properties = parseProperties(message.properties);
    const keys = properties.get(PropertyName.KEYS);
    const type = properties.has(PropertyName.TRAN_MSG)
      ? MESSAGE_TYPE.HALF
      : DELAYS.some((name) => properties.has(name))
        ? MESSAGE_TYPE.DELAY
        : MESSAGE_TYPE.NORMAL;
    const region = response.ext['MSG_REGION'] || DEFAULT_REGION;
    const head = [
      'Pub',
      since,
      region,
      this.#group,
      message.topic,
      message.msgId,
      properties.get(PropertyName.TAGS),
      keys,
    ];
    const cost = this.#client.clock.now() - since;
    const text = line([
      ...head,
      address,
      message.body.length,
      cost,
      type,
      result.offsetMsgId,
      result.status === 'SEND_OK',
    ]);
    this.#add({ topic: message.topic, keys: allKeys(message.msgId, keys), text });
  }

  /** Notes the end of a transaction. `fromCheck` is true if a broker had asked for it. */
  ended(
    message: { topic: string; msgId: string; tags: string | undefined; keys: string | undefined },
    address: string,
    transactionId: string,
    state: string,
    fromCheck: boolean,
  ): void {
    const { topic, msgId, tags, keys } = message;
    const time = this.#client.clock.now();
    const head = ['EndTransaction', time, DEFAULT_REGION, this.#group, topic, msgId, tags, keys];
    const text = line([...head, address, MESSAGE_TYPE.COMMIT, transactionId, state, fromCheck]);
    this.#add({ topic, keys: allKeys(msgId, keys), text });
  }

  /** Notes that a listener gets messages. Returns undefined if none of them is traced. */
  before(messages: readonly ReceivedMessage[]): TracedCall | undefined {
    const traced = messages.filter(({ properties }) => properties.get(PropertyName.TRACE_ON) !== 'false');
    // As in RocketMQ, messages without a region are not traced, for instance those of batches.
    const region = traced.at(-1)?.properties.get(PropertyName.MSG_REGION);
    if (region === undefined) return undefined;
    const call = { messages: traced, requestId: this.#client.nextMessageId(), region, since: this.#client.clock.now() };
    const head = ['SubBefore', call.since, region, this.#group, call.requestId];
    this.#addAll(call, (message, keys) => line([...head, message.msgId, message.reconsumeTimes, keys]));
    return call;
  }

  /** Notes that the listener has ended. `result` is a TraceResult. */
  after(call: TracedCall, result: number): void {
    const now = this.#client.clock.now();
    const cost = Math.trunc((now - call.since) / call.messages.length);
    const tail = [result, now, this.#group];
    const success = result === TraceResult.SUCCESS;
    this.#addAll(call, (message, keys) =>
      line(['SubAfter', call.requestId, message.msgId, cost, success, keys, ...tail]),
    );
  }

  /** Sends the notes that are left. It never rejects. */
  async close(): Promise<void> {
    this.#flush();
    await this.#sending.ended();
  }

  #addAll(call: TracedCall, write: (message: ReceivedMessage, keys: string | undefined) => string): void {
    const keys = new Set<string>();
    let text = '';
    for (const message of call.messages) {
      const own = message.properties.get(PropertyName.KEYS);
      for (const key of allKeys(message.msgId, own)) keys.add(key);
      text += write(message, own);
    }
    this.#add({ topic: call.messages[0]!.topic, keys: [...keys], text });
  }

  #add(note: Note): void {
    if (this.#sending.size >= MAX_UNANSWERED) {
      const text = `${this.#group}: notes of the message trace are dropped while ${MAX_UNANSWERED} trace messages are unanswered`;
      this.#client.warn(text);
      return;
    }
    this.#notes.push(note);
    if (this.#notes.length >= BATCH) this.#flush();
    else this.#timer ??= this.#client.clock.after(FLUSH_MS, () => this.#flush());
  }

  #flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const byTopic = Map.groupBy(this.#notes, ({ topic }) => topic);
    this.#notes = [];
    for (const notes of byTopic.values()) {
      let body = '';
      let keys = new Set<string>();
      for (const note of notes) {
        body += note.text;
        for (const key of note.keys) keys.add(key);
        if (body.length < MAX_BODY) continue;
        this.#send(body, keys);
        body = '';
        keys = new Set();
      }
      if (body !== '') this.#send(body, keys);
    }
  }

  #send(body: string, keys: ReadonlySet<string>): void {
    const message = { topic: this.#topic, body, keys: [...keys] };
    const send = async (): Promise<void> => {
      try {
        const encoded = await encodeChecked(message, this.#client.nextMessageId(), LIMITS);
        await this.#protocol.send(encoded);
      } catch (error) {
        const text = `the message trace of ${this.#group} failed: ${errorText(error)}`;
        this.#client.repeated.warn(`trace ${this.#group}`, text);
      }
    };
    this.#sending.add(send());
  }
}

/** A trace message is found by these keys. */
function allKeys(msgId: string, keys: string | undefined): string[] {
  return [msgId, ...(keys ?? '').split(' ').filter((key) => key !== '')];
}

function line(fields: ReadonlyArray<string | number | boolean | undefined>): string {
  return `${fields.map((field) => (field === undefined ? 'null' : String(field))).join('\u0001')}\u0002`;
}
