// A minimal gRPC client: it costs much less than the servers that it measures.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { IdTable } from '../../src/common/index.ts';
import { codecOf } from '../../src/proxy/protocol/codec.ts';
import { Text } from '../../src/proxy/protocol/text.ts';
import { WireReader } from '../../src/proxy/protocol/wire-reader.ts';
import { WireWriter } from '../../src/proxy/protocol/wire-writer.ts';
import { HeaderEncoder } from './grpc-headers.ts';

const FRAME_HEAD = 9;
const MESSAGE_HEAD = 5;
const DATA = 0;
const HEADERS = 1;
const SETTINGS = 4;
const PING = 6;
const WINDOW_UPDATE = 8;
const END_STREAM = 1;
const END_HEADERS = 4;
const ACK = 1;
const WIDE = 2 ** 30;
const INITIAL_WINDOW_SIZE = 4;
const BLANK_HEAD = whole(Buffer.alloc(FRAME_HEAD));

/** Writes the fields of a request. */
export type Request = (out: WireWriter) => void;
/** Gets the messages of an answer. */
export type Answered = (messages: readonly WireReader[]) => void;

interface Call {
  readonly id: number;
  readonly done: Answered;
  readonly began: (() => void) | undefined;
  readonly data: Text[];
}

export class GrpcWire {
  readonly #socket: Socket;
  readonly #headers: HeaderEncoder;
  readonly #dates: NodeJS.Timeout;
  readonly #calls = new IdTable<Call>();
  readonly #out = new WireWriter();
  #rest: Buffer = Buffer.alloc(0);
  #nextId = 1;
  #received = 0;

  private constructor(socket: Socket, clientId: string) {
    this.#socket = socket;
    this.#headers = new HeaderEncoder(clientId);
    this.#dates = setInterval(() => this.#headers.renewDate(), 1000);
    socket.setNoDelay(true);
    // A broker that is killed resets its connections.
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    this.#control(SETTINGS, 0, Buffer.from([0, INITIAL_WINDOW_SIZE, ...int32(WIDE)]));
    this.#control(WINDOW_UPDATE, 0, int32(WIDE));
  }

  static async open(address: string, clientId: string): Promise<GrpcWire> {
    const colon = address.lastIndexOf(':');
    const socket = connect(Number(address.slice(colon + 1)), address.slice(0, colon));
    await once(socket, 'connect');
    return new GrpcWire(socket, clientId);
  }

  /** With `began` the call stays open, and that hears of its first answer. */
  call(method: string, request: Request, done: Answered, began?: () => void): void {
    const out = this.#out;
    const id = this.#nextId;
    this.#nextId += 2;
    this.#calls.add({ id, done, began, data: [] });
    const headers = this.#beginFrame();
    this.#headers.write(out, method, began === undefined);
    this.#endFrame(headers, HEADERS, END_HEADERS, id);
    const data = this.#beginFrame();
    const message = out.beginMessage();
    request(out);
    out.endMessage(message);
    this.#endFrame(data, DATA, began === undefined ? END_STREAM : 0, id);
  }

  /** Tells the settings of a consumer, without which RocketMQ's proxy serves none. */
  introduce(group: object, topic: object): Promise<void> {
    const subscription = { group, subscriptions: [{ topic, expression: { type: 1, expression: '*' } }] };
    const command = encoded('TelemetryCommand', {
      settings: { clientType: 3, requestTimeout: { seconds: 3 }, subscription },
    });
    return new Promise((resolve, reject) => {
      const refused = (): void => reject(new Error('the settings of a consumer were refused'));
      this.call('Telemetry', (out) => out.putText(command), refused, resolve);
    });
  }

  /** Takes no answers for a while, as a slow consumer does. */
  pause(ms: number): void {
    this.#socket.pause();
    setTimeout(() => this.#socket.resume(), ms);
  }

  close(): void {
    clearInterval(this.#dates);
    this.#socket.destroy();
  }

  #control(type: number, flags: number, payload: Buffer): void {
    const start = this.#beginFrame();
    this.#out.putText(whole(payload));
    this.#endFrame(start, type, flags, 0);
  }

  #beginFrame(): number {
    const start = this.#out.length;
    if (start === 0) process.nextTick(() => this.#flush());
    this.#out.putText(BLANK_HEAD);
    return start;
  }

  #endFrame(start: number, type: number, flags: number, id: number): void {
    const { bytes, length } = this.#out;
    bytes.writeUInt32BE(((length - start - FRAME_HEAD) << 8) | type, start);
    bytes[start + 4] = flags;
    bytes.writeUInt32BE(id, start + 5);
  }

  #flush(): void {
    if (!this.#socket.destroyed) this.#socket.write(Buffer.from(this.#out.view()));
    this.#out.clear();
  }

  #onData(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (at + FRAME_HEAD <= bytes.length) {
      const end = at + FRAME_HEAD + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      this.#frame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), new Text(bytes, at + FRAME_HEAD, end));
      at = end;
    }
    this.#rest = bytes.subarray(at);
    if (this.#received < WIDE / 2) return;
    this.#control(WINDOW_UPDATE, 0, int32(this.#received));
    this.#received = 0;
  }

  #frame(type: number, flags: number, id: number, payload: Text): void {
    if ((type === SETTINGS || type === PING) && (flags & ACK) === 0) {
      this.#control(type, ACK, type === PING ? bytesOf(payload) : Buffer.alloc(0));
      return;
    }
    const call = this.#calls.get(id);
    if (call === undefined || (type !== DATA && type !== HEADERS)) return;
    if (type === DATA) {
      this.#received += payload.length;
      call.data.push(payload);
      call.began?.();
    }
    if ((flags & END_STREAM) === 0) return;
    this.#calls.delete(id);
    call.done(messagesIn(call.data));
  }
}

export function encoded(type: string, message: object): Text {
  return whole(Buffer.from(codecOf(type).encode(message)));
}

function messagesIn(data: readonly Text[]): WireReader[] {
  const { bytes, end, start } = data.length === 1 ? data[0]! : whole(Buffer.concat(data.map(bytesOf)));
  const messages: WireReader[] = [];
  for (let at = start; at < end;) {
    const next = at + MESSAGE_HEAD + bytes.readUInt32BE(at + 1);
    messages.push(new WireReader(bytes, at + MESSAGE_HEAD, next));
    at = next;
  }
  return messages;
}

function whole(bytes: Buffer): Text {
  return new Text(bytes, 0, bytes.length);
}

function bytesOf({ bytes, end, start }: Text): Buffer {
  return bytes.subarray(start, end);
}

function int32(value: number): Buffer {
  return Buffer.from([value >>> 24, value >>> 16, value >>> 8, value]);
}
