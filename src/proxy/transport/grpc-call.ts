// One gRPC call. What comes in goes to `onMessage`, `onEnd` and `onCancel`; what goes out is `write` and `end`.

import type { Claim } from '../../remoting/index.ts';
import { escapeStatusText, GrpcStatus, StreamFault, timeoutMs } from '../protocol/grpc-status.ts';
import { HEAD_BYTES } from '../protocol/wire-writer.ts';
import type { Headers } from './header-decoder.ts';
import { CALL_WINDOW } from './http2-protocol.ts';
import { framed, isOneMessage, MessageReader } from './message-reader.ts';

/** The other end of a connection. */
export interface GrpcPeer {
  /** `ip:port`. */
  readonly remoteAddress: string;
  readonly localAddress: string;
}

/** What a call wants of its connection. */
export interface CallOutput {
  /** Whether the client has left so much unread that it should be given no more for now. */
  readonly isBackedUp: boolean;
  /** False once the connection has closed. */
  readonly isConnected: boolean;
  /** Ends the connection without a word. */
  destroy(): void;
  /** Sends the messages in `frames[0, length)`, and behind the last ones the status. The bytes are copied. */
  send(call: GrpcCall, frames: Uint8Array, length: number, status: StatusLine | undefined): void;
}

export interface StatusLine {
  readonly status: number;
  /** Escaped; empty for none. */
  readonly text: string;
}

const OK: StatusLine = { status: GrpcStatus.OK, text: '' };
const NO_FRAMES = Buffer.alloc(0);
const ignore = (): void => {};

/** Gets the message `bytes[start, end)`. These bytes never change. */
export type MessageHandler = (call: GrpcCall, bytes: Buffer, start: number, end: number) => void;

export class GrpcCall {
  readonly id: number;
  readonly headers: Headers;
  readonly peer: GrpcPeer;
  onMessage: MessageHandler = ignore;
  /** If this is set, the client's bytes are dropped instead of being read as messages, and it hears of each piece. */
  onBytes: (() => void) | undefined;
  /** The client has sent its last message. */
  onEnd: (call: GrpcCall) => void = ignore;
  /** The client has gone, or does not want the answer any more. Not called after `end`. */
  onCancel: () => void = ignore;
  /** Called when the proxy stops. A call that is only waiting should end. */
  onStop: () => void = ignore;

  /** The length of the longest message. A handler may lower it before the first one arrives. */
  messageLimit = 0;

  // The connection's notes.
  /** The flow-control window: bytes that may be sent before the client's next window update. */
  window: number;
  /** Bytes that the client may send before our next window update. */
  credit: number = CALL_WINDOW;
  /** Bytes of DATA frames so far, without padding. They must add up to content-length, if the request has one. */
  received = 0;
  /** The claim on the memory budget for its last long message. */
  claim: Claim | undefined;
  /** Bytes that are set aside for its unfinished message without a granted claim. */
  unclaimed = 0;
  hasHeaders = false;
  inputEnded = false;
  /** Framed messages that wait for window space, and the status that follows them. */
  waiting: Buffer[] = [];
  waitingBytes = 0;
  last: StatusLine | undefined;

  readonly #output: CallOutput;
  readonly #beganAt: number;
  /** Only for messages that are compressed, or don't come one to a frame. */
  #reader: MessageReader | undefined;
  #open = true;

  constructor(id: number, headers: Headers, peer: GrpcPeer, beganAt: number, window: number, output: CallOutput) {
    this.id = id;
    this.headers = headers;
    this.peer = peer;
    this.#beganAt = beganAt;
    this.window = window;
    this.#output = output;
  }

  /** Monotonic time at which the client stops waiting; Infinity if it does not say. */
  get deadline(): number {
    return this.#beganAt + timeoutMs(this.headers['grpc-timeout']);
  }

  /** Buffered bytes of an incomplete message. */
  get carried(): number {
    return this.#reader?.carried ?? 0;
  }

  /** The whole length of that message, or 0. */
  get expected(): number {
    return this.#reader?.expected ?? 0;
  }

  /** Whether somebody waits for an answer. */
  get isOpen(): boolean {
    return this.#open;
  }

  /** Whether the connection that the call came by is still there, even if the call has ended. */
  get isConnected(): boolean {
    return this.#output.isConnected;
  }

  /** Whether the client has left so much unread that it should be given no more for now. */
  get isBackedUp(): boolean {
    return this.#output.isBackedUp;
  }

  /** From now on, drops what the client sends. */
  ignoreInput(): void {
    this.onMessage = ignore;
    this.onEnd = ignore;
  }

  /** Sends one message. */
  write(message: Uint8Array): void {
    if (this.#open) this.#output.send(this, framed(message), HEAD_BYTES + message.length, undefined);
  }

  /** Sends the last message, if there is one, and the status. */
  end(message?: Uint8Array, status: number = GrpcStatus.OK, text = ''): void {
    const line = status === GrpcStatus.OK ? OK : { status, text: escapeStatusText(text) };
    const frames = message === undefined ? NO_FRAMES : framed(message);
    this.endWith(frames, frames.length, line);
  }

  /** As `end`, with any number of messages that have their heads already: `frames[0, length)`. */
  endWith(frames: Uint8Array, length: number, status: StatusLine = OK): void {
    if (!this.#open) return;
    this.#open = false;
    this.#reader = undefined;
    this.#output.send(this, frames, length, status);
  }

  /** Ends the call with an error of the transport, and tells its handler as if the client had gone. */
  abort(status: number, text: string): void {
    if (!this.#open) return;
    this.end(undefined, status, text);
    this.onCancel();
  }

  /** Ends the connection that the call came by. */
  disconnect(): void {
    this.#output.destroy();
  }

  /** Takes `bytes[start, end)` of the client. */
  input(bytes: Buffer, start: number, end: number): void {
    if (!this.#open || start === end) return;
    if (this.onBytes !== undefined) this.onBytes();
    else if (this.carried === 0 && isOneMessage(bytes, start, end, this.messageLimit))
      this.onMessage(this, bytes, start + HEAD_BYTES, end);
    else this.#assemble(bytes.subarray(start, end));
  }

  #assemble(bytes: Buffer): void {
    this.#reader ??= new MessageReader(this.messageLimit, this.headers['grpc-encoding']);
    try {
      this.#reader.read(bytes, (message) => {
        this.claim?.arrived();
        if (this.#open) this.onMessage(this, message, 0, message.length);
      });
    } catch (error) {
      if (!(error instanceof StreamFault)) throw error;
      this.abort(error.status, error.message);
    }
  }

  /** The client has sent its last byte. */
  endInput(): void {
    if (this.carried > 0) this.abort(GrpcStatus.INTERNAL, 'the request ends in the middle of a message');
    if (this.#open) this.onEnd(this);
  }

  /** The client has gone. */
  cancel(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#reader = undefined;
    this.onCancel();
  }
}
