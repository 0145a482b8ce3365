// A gRPC client that sends whatever a test wants, on HTTP/2 as Node has it.

import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { codecOf } from './protocol/codec.ts';
import { SERVICE_NAME } from './protocol/definition.ts';
import type { TelemetryCommand } from './protocol/types.ts';
import { framed, MessageReader } from './transport/message-reader.ts';

/** What came of a call. */
export interface Outcome<T> {
  /** Of gRPC itself; -1 if the stream ended without one. */
  readonly grpcStatus: number;
  readonly grpcMessage: string;
  readonly messages: T[];
}

const MAX_BYTES = 256 * 1024 * 1024;

export class RawClient {
  readonly session: ClientHttp2Session;
  readonly clientId: string;

  constructor(endpoints: string, clientId = 'raw', options: { tls?: boolean; window?: number; first?: string } = {}) {
    this.clientId = clientId;
    this.session = connect(`${options.tls === true ? 'https' : 'http'}://${endpoints}`, {
      ...(options.first === undefined
        ? {}
        : { createConnection: () => this.#behind(endpoints, options.first!, options.tls) }),
      rejectUnauthorized: false,
      settings: { initialWindowSize: options.window ?? 4 * 1024 * 1024 },
    });
    this.session.on('error', () => {});
  }

  /** A connection that begins with these bytes, before anything else. */
  #behind(endpoints: string, first: string, tls = false): Duplex {
    const socket = connectSocket(Number(endpoints.split(':')[1]), '127.0.0.1');
    socket.write(first);
    return tls ? connectTls({ socket, rejectUnauthorized: false, ALPNProtocols: ['h2'] }) : socket;
  }

  open(method: string, headers: Record<string, string> = {}): ClientHttp2Stream {
    const stream = this.session.request({
      ':method': 'POST',
      ':path': `/${SERVICE_NAME}/${method}`,
      'content-type': 'application/grpc',
      te: 'trailers',
      'x-mq-client-id': this.clientId,
      'x-mq-language': 'HTTP',
      'x-mq-client-version': '5.1.0',
      ...headers,
    });
    stream.on('error', () => {});
    return stream;
  }

  /** Sends one message, encoded as the method's request. */
  call<T>(method: string, request: object, headers: Record<string, string> = {}): Promise<Outcome<T>> {
    return this.send(method, framed(codecOf(`${method}Request`).encode(request)), headers);
  }

  /** Sends bytes as they are. */
  send<T>(method: string, bytes: Uint8Array, headers: Record<string, string> = {}): Promise<Outcome<T>> {
    const stream = this.open(method, headers);
    const outcome = outcomeOf<T>(stream, method);
    stream.end(bytes);
    return outcome;
  }

  /** Sends settings on a stream of their own; the first answer. */
  tell(settings: object, headers: Record<string, string> = {}): Promise<TelemetryCommand> {
    const codec = codecOf<TelemetryCommand>('TelemetryCommand');
    const stream = this.open('Telemetry', headers);
    const reader = new MessageReader(MAX_BYTES, undefined);
    stream.write(framed(codec.encode({ settings } as TelemetryCommand)));
    return new Promise((resolve) => {
      stream.on('data', (chunk: Buffer) => reader.read(chunk, (message) => resolve(codec.decode(message))));
    });
  }

  async shutdown(): Promise<void> {
    this.session.destroy();
  }
}

export function outcomeOf<T>(stream: ClientHttp2Stream, method: string): Promise<Outcome<T>> {
  const reader = new MessageReader(MAX_BYTES, undefined);
  const messages: T[] = [];
  let grpcStatus = -1;
  let grpcMessage = '';
  const note = (headers: Record<string, unknown>): void => {
    if (headers['grpc-status'] !== undefined) grpcStatus = Number(headers['grpc-status']);
    if (headers['grpc-message'] !== undefined) grpcMessage = decodeURIComponent(String(headers['grpc-message']));
  };
  stream.on('response', note);
  stream.on('trailers', note);
  stream.on('data', (chunk: Buffer) => {
    reader.read(chunk, (message) => void messages.push(codecOf<T>(`${method}Response`).decode(message)));
  });
  return new Promise((resolve) => stream.once('close', () => resolve({ grpcStatus, grpcMessage, messages })));
}
