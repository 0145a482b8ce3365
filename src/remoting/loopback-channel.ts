// This is a connection without a socket, for a client in the same process, such as the proxy. Requests are passed as
// fields and never encoded. They reach the same handlers as requests from the network, so no rule is implemented twice.

import { bufferOf, IdTable, promised, SlabPool } from '../common/index.ts';
import type { AnswerBody, AnswerMemory } from './answer-memory.ts';
import { COPY_LIMIT } from './channel-output.ts';
import { LANGUAGE_NAMES } from './codes.ts';
import type { ConnectionHub } from './connection-hub.ts';
import type { FrameHandler, ServedChannel } from './dispatcher.ts';
import { FrameWriter } from './frame-writer.ts';
import type { HeaderView } from './header-view.ts';
import { KeptBody } from './kept-body.ts';
import { PendingCalls } from './pending-calls.ts';
import type { AnswerWriter, ExtFields, LocalFields, RemotingResponse, ResponseCallback, Traffic } from './types.ts';

/** Describes the client at the other end. */
export interface LoopbackPeer {
  readonly remoteAddress: string;
  /** The peer's address in the form of `Channel.remoteHost`. */
  readonly remoteHost: Uint8Array;
  readonly localAddress: string;
  readonly languageCode: number;
  readonly version: number;
  /** All connections of the peer add the bodies of requests and answers to this. */
  readonly traffic?: Traffic;
  /** Handles a request from the server; undefined means no response. It must not call the server before it returns. */
  asked(code: number, ext: Record<string, string>, body: Uint8Array): Promise<RemotingResponse> | undefined;
  /** Called when the server drops the connection during a request, as it would drop a socket. */
  dropped?(): void;
}

/**
 * Gets the outcome of a request exactly once, perhaps before `call` has returned. It runs in the middle of the server's
 * work, so it must neither throw nor call the server.
 */
export interface AnswerListener {
  answered(code: number, remark: string | undefined, ext: ExtFields, body: Uint8Array): void;
  failed(error: unknown): void;
}

/** A request of the peer that the server has not answered yet. */
interface Question {
  /** The opaque of the request. */
  readonly id: number;
  readonly code: number;
  readonly listener: AnswerListener;
}

interface WrittenHeader extends Pick<RemotingResponse, 'code' | 'remark'> {
  readonly opaque: number;
  readonly extFields?: Record<string, string>;
}

const NOTHING = Buffer.alloc(0);
/** This pool keeps nothing, so all channels can share it. */
const NO_POOL = new SlabPool(0);
const NO_FIELDS: ExtFields = Object.freeze({});

/** Lets a part of this process send requests to a server without a socket. `connectLoopback` opens one. */
export class LoopbackChannel implements ServedChannel, AnswerWriter {
  readonly local: AnswerWriter = this;
  readonly id: number;
  readonly slabs: SlabPool = NO_POOL;
  inFlight = 0;
  languageCode: number;
  version: number;
  readonly traffic: Traffic;
  readonly #hub: ConnectionHub;
  readonly #handler: FrameHandler;
  readonly #peer: LoopbackPeer;
  readonly #questions = new IdTable<Question>();
  readonly #asked: PendingCalls;
  readonly #closeListeners: Array<() => void> = [];
  #writer: FrameWriter | undefined;
  #hasOutput = false;
  #open = true;
  #opaque = 0;
  /**
   * The turn of the last response. Over a socket, that response would be lost if the server closed the connection in
   * the same turn, so `close` then tells the peer that it was dropped.
   */
  #answeredIn = -1;

  constructor(hub: ConnectionHub, handler: FrameHandler, peer: LoopbackPeer) {
    this.#hub = hub;
    this.#handler = handler;
    this.#peer = peer;
    this.traffic = peer.traffic ?? { bytesIn: 0, bytesOut: 0 };
    this.id = hub.nextId();
    this.languageCode = peer.languageCode;
    this.version = peer.version;
    this.#asked = new PendingCalls(hub.clock, () => peer.remoteAddress);
  }

  get remoteAddress(): string {
    return this.#peer.remoteAddress;
  }

  get remoteHost(): Uint8Array {
    return this.#peer.remoteHost;
  }

  get localAddress(): string {
    return this.#peer.localAddress;
  }

  get isOpen(): boolean {
    return this.#open;
  }

  get language(): string {
    return LANGUAGE_NAMES[this.languageCode] ?? 'OTHER';
  }

  get unsentBytes(): number {
    return 0;
  }

  get memory(): AnswerMemory | undefined {
    return this.#hub.budget?.unsent;
  }

  get now(): number {
    return this.#hub.clock.now();
  }

  // Requests of the peer

  /**
   * Sends a request. `body` must not change until the answer arrives. Handlers must not call this. Rejects with
   * GantryError REMOTING_CLOSED if the channel closes first.
   */
  ask(code: number, ext: LocalFields, body: Uint8Array = NOTHING, flag = 0): Promise<RemotingResponse> {
    return new Promise((resolve, failed) => {
      const answered: AnswerListener['answered'] = (code, remark, ext, body) =>
        resolve({ code, remark, ext: textsOf(ext), body, version: 0 });
      this.call(code, ext, body, { answered, failed }, flag);
    });
  }

  /**
   * Works like `ask` without a promise, for callers that send thousands a second. A Buffer among the fields may be
   * reused as soon as this method returns.
   */
  call(code: number, ext: LocalFields, body: Uint8Array | undefined, listener: AnswerListener, flag = 0): void {
    if (!this.#open) {
      listener.failed(this.#asked.closedError(code));
      return;
    }
    this.#opaque = (this.#opaque + 1) | 0;
    this.#questions.add({ id: this.#opaque, code, listener });
    this.#hand(code, this.#opaque, flag, ext, body ?? NOTHING);
  }

  #hand(code: number, opaque: number, flag: number, ext: LocalFields, body: Uint8Array): void {
    const { header } = this.#hub;
    header.reset(NOTHING);
    header.code = code;
    header.opaque = opaque;
    header.flag = flag;
    header.languageCode = this.languageCode;
    header.version = this.version;
    header.count = -1;
    header.parsed = ext;
    // This schedules the end of the turn, which is when the broker writes what the request has appended to its log.
    this.#hub.wake();
    const bytes = bufferOf(body);
    this.traffic.bytesIn += bytes.length;
    this.#handler(this, header, bytes, 0, bytes.length);
    header.release();
  }

  // Answers

  respond(
    code: number,
    opaque: number,
    remark?: string | null,
    ext?: ExtFields | null,
    body?: Uint8Array | null,
  ): void {
    const question = this.#questions.get(opaque);
    if (question === undefined) return;
    this.#questions.delete(opaque);
    this.#answeredIn = this.#hub.turn;
    this.traffic.bytesOut += body?.length ?? 0;
    question.listener.answered(code, remark ?? undefined, ext ?? NO_FIELDS, body ?? NOTHING);
  }

  response(
    code: number,
    opaque: number,
    remark?: string | null,
    ext?: ExtFields | null,
    body?: Uint8Array | null,
  ): void {
    this.inFlight--;
    this.respond(code, opaque, remark, ext, body);
  }

  /** Returns a writer for whole frames, which are read back at the end of the turn. */
  get output(): FrameWriter {
    this.#writer ??= new FrameWriter();
    if (!this.#hasOutput) {
      this.#hasOutput = true;
      this.#hub.queueOutput(this);
    }
    return this.#writer;
  }

  flush(): void {
    this.#hasOutput = false;
    if (this.#writer!.length > 0) this.#read(this.#writer!.take().bytes, false);
  }

  send(bytes: Uint8Array, answered = 0, slab?: Buffer): void {
    this.inFlight -= answered;
    // A slab is handed over for good, and long frames never change. Only short frames without a slab are in memory that
    // the caller will reuse, so their bodies are copied.
    this.#read(bufferOf(bytes), slab === undefined && bytes.length <= COPY_LIMIT);
  }

  sendAll(writer: FrameWriter, answered: number): void {
    const { bytes, slab } = writer.take();
    this.send(bytes, answered, slab);
  }

  sendWithBody(head: Uint8Array, body: AnswerBody): void {
    this.memory?.add(body.bytes.length);
    this.memory?.releaseSoon(body.bytes.length);
    this.inFlight--;
    this.#read(Buffer.concat([head, body.bytes]), false);
  }

  #read(frames: Buffer, copyBodies: boolean): void {
    for (let at = 0; at < frames.length;) {
      const end = at + 4 + frames.readInt32BE(at);
      const bodyStart = at + 8 + frames.readInt32BE(at + 4);
      // FrameWriter wrote this header, so it is valid JSON.
      const header = JSON.parse(frames.toString('utf8', at + 8, bodyStart)) as WrittenHeader;
      const body = bodyStart === end ? NOTHING : frames.subarray(bodyStart, end);
      this.respond(header.code, header.opaque, header.remark, header.extFields, copyBodies ? Buffer.from(body) : body);
      at = end;
    }
  }

  drop(count: number): void {
    this.inFlight -= count;
  }

  // Handlers need these methods. Most do nothing here, because this connection has no input that could be paused.

  keepBody(buffer: Buffer, start: number, end: number): KeptBody {
    return new KeptBody(buffer.subarray(start, end));
  }

  holdRequest(): void {}
  releaseRequest(): void {
    this.#hub.wake();
  }
  holdInput(): void {}
  resumeInput(): void {}
  continueInput(): void {}
  sweep(): void {}

  // Requests of the server

  sendOneway(code: number, ext?: ExtFields | null, body?: Uint8Array | null): void {
    if (this.#open) void this.#peer.asked(code, textsOf(ext ?? {}), body ?? NOTHING)?.catch(() => {});
  }

  invoke(code: number, ext: ExtFields | null, body: Uint8Array | null, timeoutMs: number): Promise<RemotingResponse> {
    return promised((done) => this.request(code, ext, body, timeoutMs, done));
  }

  request(
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    timeoutMs: number,
    done: ResponseCallback,
  ): void {
    if (!this.#open) {
      done(this.#asked.closedError(code), undefined);
      return;
    }
    const opaque = this.#asked.add(code, timeoutMs, done);
    this.#peer.asked(code, textsOf(ext ?? {}), body ?? NOTHING)?.then(
      (response) => this.#asked.settle(opaque, response),
      // If the peer fails, the request times out, as it would without an answer.
      () => {},
    );
  }

  // The end

  /** Closes the channel. A server gives a `reason` when it ends the connection. */
  close(reason?: string): void {
    if (!this.#open) return;
    this.#open = false;
    const isAsked = this.#questions.size > 0 || this.#answeredIn === this.#hub.turn;
    if (reason !== undefined && isAsked) this.#peer.dropped?.();
    for (const { code, listener } of this.#questions.values()) listener.failed(this.#asked.closedError(code));
    this.#questions.clear();
    this.#asked.fail();
    for (const fn of this.#closeListeners.splice(0)) fn();
  }

  onClose(fn: () => void): void {
    if (this.#open) this.#closeListeners.push(fn);
    else fn();
  }
}

/** Converts the fields to strings, as in a header from the network. */
export function textsOf(ext: LocalFields): Record<string, string> {
  const texts: Record<string, string> = {};
  for (const name of Object.keys(ext)) {
    const value = ext[name];
    if (value !== undefined && value !== null) texts[name] = String(value);
  }
  return texts;
}

/** Encodes a request as a frame, starting at the header word. Held requests are stored in this form. */
export function frameOf(header: HeaderView, body: Uint8Array): Buffer {
  const writer = new FrameWriter();
  writer.begin(header.code, header.opaque, header.flag);
  writer.fields(header.toObject());
  writer.endHeader();
  writer.body(body);
  writer.endFrame();
  return writer.take().bytes.subarray(4);
}
