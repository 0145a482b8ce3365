// A gRPC client on the simulated network. Node's HTTP/2 needs the real event loop, so this one writes its own frames. It
// is for short messages: it does not look at the server's windows.

import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { within } from '../../../src/common/index.ts';
import { codecOf } from '../../../src/proxy/protocol/codec.ts';
import { Code, MessageType } from '../../../src/proxy/protocol/codes.ts';
import { SERVICE_NAME } from '../../../src/proxy/protocol/definition.ts';
import type { ReceiveMessageResponse } from '../../../src/proxy/protocol/responses.test.support.ts';
import type { Message, StatusResponse } from '../../../src/proxy/protocol/types.ts';
import { callHeaders, frame, GREETING, header, int32 } from '../../../src/proxy/transport/http2-peer.test.support.ts';
import { Flag, FRAME_HEAD, FrameType } from '../../../src/proxy/transport/http2-protocol.ts';
import { framed, MessageReader } from '../../../src/proxy/transport/message-reader.ts';
import type { Credentials } from '../../../src/remoting/index.ts';
import { signed } from '../../security/configured-cluster.ts';
import type { Machine, ProcessDependencies } from './machine.ts';
import { POLL_MS, PROXY_PORT } from './proxy.ts';
import { BROKER_NAME } from './set-up.ts';

const CALL_MS = 3000;
const MAX_BYTES = 2 ** 30;

class Connection {
  readonly socket: Socket;
  readonly #calls = new Map<number, { readonly data: Buffer[]; end(): void }>();
  #input = Buffer.alloc(0);
  #lastId = -1;

  constructor({ network }: ProcessDependencies, host: string) {
    this.socket = network.dial({ host, port: PROXY_PORT }, undefined, () => {});
    this.socket.on('data', (chunk: Buffer) => this.#read(chunk));
    for (const event of ['error', 'end']) this.socket.on(event, () => this.socket.destroy());
    this.socket.on('close', () => {
      for (const call of this.#calls.values()) call.end();
    });
    this.socket.write(Buffer.concat([GREETING, frame(FrameType.WINDOW_UPDATE, 0, 0, int32(MAX_BYTES))]));
  }

  /** Resolves with what has arrived when the stream or the connection ends. */
  call(headers: Buffer[], message: Buffer): Promise<Buffer> {
    this.#lastId += 2;
    const id = this.#lastId;
    const data: Buffer[] = [];
    this.socket.write(frame(FrameType.HEADERS, Flag.END_HEADERS, id, ...headers));
    this.socket.write(frame(FrameType.DATA, Flag.END_STREAM, id, message));
    return new Promise((resolve) => this.#calls.set(id, { data, end: () => resolve(Buffer.concat(data)) }));
  }

  #read(chunk: Buffer): void {
    this.#input = Buffer.concat([this.#input, chunk]);
    while (this.#input.length >= FRAME_HEAD) {
      const bytes = this.#input;
      const end = FRAME_HEAD + bytes.readUIntBE(0, 3);
      if (bytes.length < end) return;
      this.#input = bytes.subarray(end);
      this.#onFrame(bytes[3]!, bytes[4]!, bytes.readUInt32BE(5), bytes.subarray(FRAME_HEAD, end));
    }
  }

  #onFrame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === FrameType.PING) this.socket.write(frame(type, Flag.ACK, 0, payload));
    else if (type === FrameType.GOAWAY) assert.equal(payload.readUInt32BE(4), 0, `GOAWAY: ${payload.subarray(8)}`);
    else if (type === FrameType.DATA) this.#calls.get(id)?.data.push(payload);
    else if (type === FrameType.RST_STREAM || (type === FrameType.HEADERS && flags & Flag.END_STREAM)) {
      this.#calls.get(id)?.end();
      this.#calls.delete(id);
    }
  }
}

export class GrpcClient {
  /** How many connections it has opened. Each goes to the next proxy of its list. */
  connections = 0;
  readonly #name: string;
  readonly #deps: ProcessDependencies;
  readonly #proxies: readonly Machine[];
  readonly #credentials: Credentials | undefined;
  #connection: Connection | undefined;

  /** Starts a new process on `machine`. */
  constructor(machine: Machine, proxies: readonly Machine[], credentials?: Credentials) {
    this.#name = machine.name;
    this.#deps = machine.boot();
    this.#proxies = proxies;
    this.#credentials = credentials;
  }

  /** Returns whether the message was acknowledged. */
  send(topic: string, body: string): Promise<boolean> {
    const systemProperties = { messageId: `id-${body}`, messageType: MessageType.NORMAL };
    return this.#succeeds('SendMessage', {
      messages: [{ topic: { name: topic }, systemProperties, body: Buffer.from(body) }],
    });
  }

  async receive(group: string, topic: string, invisibleMs: number): Promise<Message[]> {
    const answers = await this.call<ReceiveMessageResponse>('ReceiveMessage', {
      group: { name: group },
      messageQueue: { topic: { name: topic }, id: -1, broker: { name: BROKER_NAME } },
      batchSize: 32,
      invisibleDuration: { seconds: invisibleMs / 1000 },
      longPollingTimeout: { nanos: POLL_MS * 1e6 },
    });
    return answers.flatMap(({ message }) => message ?? []);
  }

  ack(group: string, { systemProperties, topic }: Message): Promise<boolean> {
    return this.#succeeds('AckMessage', { topic, group: { name: group }, entries: [systemProperties] });
  }

  /** Returns the answers. There are none after a time-out, which leaves the connection open, as stock clients do. */
  async call<T extends Partial<Pick<ReceiveMessageResponse, 'status'>>>(method: string, request: object): Promise<T[]> {
    const { clock, logger } = this.#deps;
    if (this.#connection?.socket.destroyed !== false) {
      this.#connection = new Connection(this.#deps, this.#proxies[this.connections++ % this.#proxies.length]!.ip);
    }
    const metadata = { 'x-mq-client-id': this.#name, ...(this.#credentials && signed(this.#credentials, clock.now())) };
    const headers = [
      callHeaders(`/${SERVICE_NAME}/${method}`),
      ...Object.entries(metadata).map((one) => header(...one)),
    ];
    const called = this.#connection.call(headers, framed(codecOf(`${method}Request`).encode(request)));
    const bytes = await within(clock, CALL_MS, called, Buffer.alloc(0));
    const answers: T[] = [];
    new MessageReader(MAX_BYTES, undefined).read(bytes, (one) =>
      answers.push(codecOf<T>(`${method}Response`).decode(one)),
    );
    logger.info(`${method}: ${answers[0]?.status?.message ?? 'no answer'}`);
    return answers;
  }

  async #succeeds(method: string, request: object): Promise<boolean> {
    return (await this.call<StatusResponse>(method, request))[0]?.status.code === Code.OK;
  }
}
