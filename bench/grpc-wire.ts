// A minimal gRPC client: requests are encoded once, and responses are only split into messages.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { codecOf } from '../src/proxy/protocol/codec.ts';
import { SERVICE_NAME } from '../src/proxy/protocol/definition.ts';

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
const INDEXED = 0x80;
const JOINS_TABLE = 0x40;
const FIRST_INDEX = 62;
/** Real clients send a new one with each call, so it is never in the table. */
const REQUEST_ID = literal(0, 'x-mq-request-id', '5f0c1d6e-8a57-4b1e-9c3d-2e7f6a4b8c90');

type Headers = Readonly<Record<string, string>>;

/** Gets the messages of an answer. */
export type Answered = (messages: readonly Buffer[]) => void;

export class GrpcWire {
  readonly #socket: Socket;
  readonly #calls = new Map<number, { done: Answered; data: Buffer[]; began?: () => void }>();
  #rest: Buffer = Buffer.alloc(0);
  /** The HPACK table, newest first. It never fills up. */
  readonly #table: string[] = [];
  readonly #blocks = new Map<Headers, Buffer>();
  #nextId = 1;
  #output: Buffer[] = [];

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    const settings = Buffer.alloc(6);
    settings.writeUInt16BE(4, 0);
    settings.writeUInt32BE(WIDE, 2);
    const window = Buffer.alloc(4);
    window.writeUInt32BE(WIDE, 0);
    const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    socket.write(Buffer.concat([preface, frame(SETTINGS, 0, 0, settings), frame(WINDOW_UPDATE, 0, 0, window)]));
  }

  static async open(address: string): Promise<GrpcWire> {
    const colon = address.lastIndexOf(':');
    const socket = connect(Number(address.slice(colon + 1)), address.slice(0, colon));
    await once(socket, 'connect');
    return new GrpcWire(socket);
  }

  call(headers: Headers, message: Uint8Array, done: Answered): void {
    this.#begin(headers, message, END_STREAM, done);
  }

  #begin(headers: Headers, message: Uint8Array, flags: number, done: Answered): number {
    const id = this.#nextId;
    this.#nextId += 2;
    this.#calls.set(id, { done, data: [] });
    const head = Buffer.alloc(MESSAGE_HEAD);
    head.writeUInt32BE(message.length, 1);
    if (this.#output.length === 0) setImmediate(() => this.#flush());
    this.#output.push(
      frame(HEADERS, END_HEADERS, id, this.#encode(headers), REQUEST_ID),
      frame(DATA, flags, id, head, message),
    );
    return id;
  }

  /** Like a real client: sends each header once as text, and then as its index in the table. */
  #encode(headers: Headers): Buffer {
    const known = this.#blocks.get(headers);
    if (known !== undefined) return known;
    const size = this.#table.length;
    const fields = Object.entries(headers).map(([name, value]) => {
      const index = this.#table.indexOf(`${name} ${value}`);
      if (index >= 0) return Buffer.from([INDEXED | (FIRST_INDEX + index)]);
      this.#table.unshift(`${name} ${value}`);
      return literal(JOINS_TABLE, name, value);
    });
    const block = Buffer.concat(fields);
    if (this.#table.length === size) this.#blocks.set(headers, block);
    else this.#blocks.clear();
    return block;
  }

  /** Tells the settings of a consumer, without which RocketMQ's proxy serves none. The stream for them stays open. */
  introduce(clientId: string, group: object, topic: object): Promise<void> {
    const subscription = { group, subscriptions: [{ topic, expression: { type: 1, expression: '*' } }] };
    const settings = { clientType: 3, requestTimeout: { seconds: 3 }, subscription };
    const message = codecOf('TelemetryCommand').encode({ settings });
    return new Promise((resolve, reject) => {
      const refused = (): void => reject(new Error(`the settings of ${clientId} were refused`));
      const id = this.#begin(headersOf(`/${SERVICE_NAME}/Telemetry`, clientId), message, 0, refused);
      this.#calls.get(id)!.began = resolve;
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    const output = this.#output;
    this.#output = [];
    if (!this.#socket.destroyed) this.#socket.write(Buffer.concat(output));
  }

  #onData(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (at + FRAME_HEAD <= bytes.length) {
      const end = at + FRAME_HEAD + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      this.#frame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), bytes.subarray(at + FRAME_HEAD, end));
      at = end;
    }
    this.#rest = bytes.subarray(at);
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    if ((type === SETTINGS || type === PING) && (flags & ACK) === 0) {
      this.#socket.write(frame(type, ACK, 0, type === PING ? payload : Buffer.alloc(0)));
      return;
    }
    const call = this.#calls.get(id);
    if (call === undefined || (type !== DATA && type !== HEADERS)) return;
    if (type === DATA) {
      call.data.push(payload);
      call.began?.();
    }
    if ((flags & END_STREAM) === 0) return;
    this.#calls.delete(id);
    call.done(messagesIn(call.data));
  }
}

function messagesIn(data: readonly Buffer[]): Buffer[] {
  const bytes = data.length === 1 ? data[0]! : Buffer.concat(data);
  const messages: Buffer[] = [];
  for (let at = 0; at < bytes.length; ) {
    const end = at + MESSAGE_HEAD + bytes.readUInt32BE(at + 1);
    messages.push(bytes.subarray(at + MESSAGE_HEAD, end));
    at = end;
  }
  return messages;
}

function frame(type: number, flags: number, id: number, ...parts: Uint8Array[]): Buffer {
  const head = Buffer.alloc(FRAME_HEAD);
  head.writeUIntBE(
    parts.reduce((sum, { length }) => sum + length, 0),
    0,
    3,
  );
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(id, 5);
  return Buffer.concat([head, ...parts]);
}

export function headersOf(path: string, clientId: string): Headers {
  return {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    ':authority': 'bench',
    'content-type': 'application/grpc',
    te: 'trailers',
    'grpc-timeout': '30S',
    'x-mq-client-id': clientId,
    'x-mq-language': 'JAVA',
    'x-mq-client-version': '5.0.8',
    'x-mq-protocol': 'v2',
  };
}

function literal(kind: number, name: string, value: string): Buffer {
  return Buffer.from([kind, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]);
}
