// Sends messages over one connection, with a window of requests in flight.

import { encodeBatch, PropertyName, propertiesText } from '../../message/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, LIGHT_QUEUE_PREFIX } from '../../protocol/index.ts';
import { type Credentials, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { Connection, type FrameHandler } from './connection.ts';
import type { LoadRun } from './load-run.ts';
import { type Peer, type SendShape, TAG, TOPIC_DIGITS } from './shapes.ts';
import {
  encodeTemplate,
  fillDecimal,
  type Hole,
  OPAQUE_BASE,
  ResponseScanner,
  remarkOf,
  signatureFields,
  signFrame,
} from './wire.ts';

/**
 * A connection may pause its reading (see `Connection`) only if its window has at least MIN_WINDOW_TO_PAUSE requests,
 * and all windows together have at least MIN_IN_FLIGHT_TO_PAUSE. With fewer, the broker could run out of work.
 */
const MIN_WINDOW_TO_PAUSE = 32;
const MIN_IN_FLIGHT_TO_PAUSE = 256;
/** In each message of a batch, the body comes after five fields: size, magic, CRC, flag and body length. */
const MEMBER_BODY_AT = 20;
const TIME_ORIGIN = performance.timeOrigin;

/** Makes the requests of all senders of a load, so that keys are unique and the queues take turns. */
export class SendRequests {
  readonly shape: SendShape;
  /** Every request has this length. `fill` turns a copy of these bytes into a request. */
  readonly template: Buffer;
  readonly #credentials: Credentials | undefined;
  readonly #holes: Record<'opaque' | 'born' | 'queue', Hole> &
    Partial<Record<'topic' | 'light' | 'key' | 'uniq' | 'signature', Hole>>;
  readonly #stampAt: number;
  #made = 0;

  constructor(shape: SendShape, credentials: Credentials | undefined) {
    const { topic, topics, queues, batch, keys, tags, light } = shape;
    const isBatch = batch > 1;
    const properties = new Map<string, string>();
    if (keys && !isBatch) {
      properties.set(PropertyName.KEYS, 'K{key:12}');
      properties.set(PropertyName.UNIQ_KEY, 'AC1100010001{uniq:20}').set(PropertyName.WAIT, 'true');
    }
    if (tags) properties.set(PropertyName.TAGS, TAG);
    if (light) properties.set(PropertyName.INNER_MULTI_DISPATCH, `${LIGHT_QUEUE_PREFIX}bench{light:6}`);
    const text = propertiesText(properties);
    const one = Buffer.alloc(shape.size, 'The quick brown fox jumps over the lazy dog. ');
    const member = { flag: 0, body: one, properties: Buffer.from(text) };
    const body = isBatch ? Buffer.from(encodeBatch(Array(batch).fill(member))) : one;
    const fields = {
      a: 'PID_bench',
      b: topics > 1 ? `${topic}{topic:${TOPIC_DIGITS}}` : topic,
      c: AUTO_CREATE_TOPIC_KEY_TOPIC,
      d: String(queues),
      e: `{queue:${String(queues - 1).length}}`,
      f: '0',
      g: '{born:13}',
      h: '0',
      i: isBatch ? '' : text,
      j: '0',
      k: 'false',
      m: String(isBatch),
      ...signatureFields(credentials),
    };
    const code = isBatch ? RequestCode.SEND_BATCH_MESSAGE : RequestCode.SEND_MESSAGE_V2;
    const { bytes, holes } = encodeTemplate(code, fields, body);
    this.shape = shape;
    this.template = bytes;
    this.#credentials = credentials;
    const needed = { opaque: holes.get('opaque')!, born: holes.get('born')!, queue: holes.get('queue')! };
    this.#holes = { ...Object.fromEntries(holes), ...needed };
    this.#stampAt = bytes.length - body.length + (isBatch ? MEMBER_BODY_AT : 0);
  }

  /** Turns a copy of the template into the next request. `sentAt` is a time of `performance.now()`. */
  fill(frame: Buffer, slot: number, sender: number, sentAt: number, isNew: boolean): void {
    const { topics, queues, mixQueues, repeats } = this.shape;
    const { opaque, born, queue, topic, light, key, uniq, signature } = this.#holes;
    const number = this.#made++;
    fillDecimal(frame, opaque, OPAQUE_BASE + slot);
    if (repeats && !isNew) return;
    fillDecimal(frame, born, Math.floor(TIME_ORIGIN + sentAt));
    fillDecimal(frame, queue, (mixQueues ? Math.floor(number / topics) : sender) % queues);
    if (topic !== undefined) fillDecimal(frame, topic, number % topics);
    if (light !== undefined) fillDecimal(frame, light, number % this.shape.light!);
    if (key !== undefined) fillDecimal(frame, key, number);
    if (uniq !== undefined) fillDecimal(frame, uniq, number);
    frame.writeDoubleBE(sentAt, this.#stampAt);
    if (signature !== undefined) signFrame(frame, signature, this.#credentials!);
  }
}

export interface SenderDependencies {
  requests: SendRequests;
  run: LoadRun;
  connected(): void;
  failed(error: Error): void;
}

export class Sender implements FrameHandler {
  readonly #deps: SenderDependencies;
  readonly #shape: SendShape;
  readonly #index: number;
  readonly #senders: number;
  readonly #connection: Connection;
  readonly #scanner = new ResponseScanner();
  /** Holds the time of the request in each slot of the window, and NaN for a free slot. */
  readonly #sentAt: Float64Array;
  readonly #freeSlots: number[];
  /**
   * This ring has room for the requests of one window. Each place holds a copy of the template, in which only the holes
   * are filled again, so no body is copied for a send. Reusing the oldest place is safe. A request is made only when the
   * window has a free slot, so the requests that the socket has not written yet can't fill the ring, and they occupy
   * its newest places.
   */
  readonly #ring: Buffer;
  readonly #frames: Buffer[] = [];
  #nextFrame = 0;
  #sent = 0;
  #startedAt = 0;
  #readAt = 0;
  #isSending = false;
  /** With a rate, this says that requests are due for which the window had no room. */
  #isBehind = false;

  /** This is sender number `index` of `senders`. */
  constructor(peer: Peer, index: number, senders: number, deps: SenderDependencies) {
    const { shape, template } = deps.requests;
    const { window } = shape;
    this.#deps = deps;
    this.#shape = shape;
    this.#index = index;
    this.#senders = senders;
    this.#sentAt = new Float64Array(window).fill(Number.NaN);
    this.#freeSlots = Array.from({ length: window }, (_, slot) => slot);
    this.#ring = Buffer.allocUnsafeSlow(window * template.length);
    const isDeep = window >= MIN_WINDOW_TO_PAUSE && window * shape.conns >= MIN_IN_FLIGHT_TO_PAUSE;
    const pauseBelow = isDeep && shape.rate === undefined ? window / 4 : 0;
    this.#connection = new Connection(peer.address, this, pauseBelow, deps.connected, peer.tls);
  }

  get inFlight(): number {
    return this.#shape.window - this.#freeSlots.length;
  }

  start(now: number): void {
    this.#startedAt = now;
    this.#isSending = true;
    this.send(now);
  }

  /** Sends no more, but still takes the answers. */
  stop(): void {
    this.#isSending = false;
  }

  end(): void {
    this.#connection.end();
  }

  frame(bytes: Buffer, headerStart: number, headerEnd: number): void {
    if (this.#readAt === 0) this.#readAt = performance.now();
    this.#scanner.scan(bytes, headerStart, headerEnd);
    const { code, slot } = this.#scanner;
    const { run } = this.#deps;
    const sentAt = this.#sentAt[slot] ?? Number.NaN;
    if (Number.isNaN(sentAt)) throw new Error('an answer belongs to no request');
    if (code === ResponseCode.SUCCESS) {
      run.accepted += this.#shape.batch;
      run.took(this.#shape.batch, this.#readAt - sentAt);
    } else {
      run.failed(code);
      run.remarks[code] ??= remarkOf(bytes, headerStart, headerEnd);
    }
    this.#sentAt[slot] = Number.NaN;
    this.#freeSlots.push(slot);
  }

  chunk(): void {
    const { rate, window } = this.#shape;
    // A few free slots of a large window are not worth a write of their own.
    if (rate === undefined ? this.#freeSlots.length * 4 >= window : this.#isBehind) this.send(this.#readAt);
    this.#readAt = 0;
  }

  closed(error: Error): void {
    this.#deps.failed(error);
  }

  /**
   * Sends requests until the window is full. With a rate, it sends only those that are due, and their latency is
   * measured from the time at which they were due. Otherwise a stall of the broker would go unseen, because the
   * requests that it holds back would start their clocks late.
   */
  send(now: number): void {
    const { rate, window, count: enough = Number.POSITIVE_INFINITY } = this.#shape;
    const { requests, run } = this.#deps;
    if (!this.#isSending || run.accepted >= enough) return;
    let count = this.#freeSlots.length;
    if (rate !== undefined) {
      const planned = ((now - this.#startedAt) * rate) / 1000;
      const due = Math.floor((planned - this.#index) / this.#senders) + 1 - this.#sent;
      this.#isBehind = due > count;
      count = Math.min(count, due);
    }
    if (count <= 0) return;
    if (this.#connection.isFlushed) this.#nextFrame = 0;
    let first = this.#nextFrame;
    while (count-- > 0) {
      const slot = this.#freeSlots.pop()!;
      const turn = this.#sent++ * this.#senders + this.#index;
      const sentAt = rate === undefined ? now : this.#startedAt + (1000 * turn) / rate;
      this.#sentAt[slot] = sentAt;
      const frame = this.#frames[this.#nextFrame];
      requests.fill(frame ?? this.#addFrame(), slot, this.#index, sentAt, frame === undefined);
      if (++this.#nextFrame === window || count === 0) {
        this.#write(first, this.#nextFrame);
        this.#nextFrame %= window;
        first = this.#nextFrame;
      }
    }
  }

  #write(from: number, to: number): void {
    const size = this.#deps.requests.template.length;
    this.#connection.write(to - from === 1 ? this.#frames[from]! : this.#ring.subarray(from * size, to * size));
  }

  #addFrame(): Buffer {
    const { template } = this.#deps.requests;
    const at = this.#frames.length * template.length;
    const frame = this.#ring.subarray(at, at + template.length);
    frame.set(template);
    this.#frames.push(frame);
    return frame;
  }
}
