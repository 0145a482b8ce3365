// This is one gRPC call. Its handler takes the client's messages with `readWith`, and answers with `write` and `end`.

import type { Reservation } from '../../remoting/index.ts';
import { escapeStatusText, GrpcStatus, StreamFault, timeoutMs } from '../protocol/grpc-status.ts';
import { HEAD_BYTES } from '../protocol/wire-writer.ts';
import type { Headers } from './header-decoder.ts';
import { CALL_WINDOW } from './http2-protocol.ts';
import { framed, isOneMessage, MessageReader } from './message-reader.ts';

/** The other end of a connection. */
export interface GrpcPeer {
  /** Both addresses have the form `ip:port`. */
  readonly remoteAddress: string;
  readonly localAddress: string;
}

/** A call reaches its connection through this interface. */
export interface CallOutput {
  /** Whether the client has left so much unread that it should be given no more for now. */
  readonly isBackedUp: boolean;
  /** False once the connection has closed. */
  readonly isConnected: boolean;
  /** Closes the connection immediately, without a GOAWAY. */
  destroy(): void;
  probe(): () => boolean;
  /** Sends the messages in `frames[0, length)`, followed by the status if one is given. The bytes are copied. */
  send(call: GrpcCall, frames: Uint8Array, length: number, status: StatusLine | undefined): void;
}

export interface StatusLine {
  readonly status: number;
  /** The text is escaped already. It is empty if there is none. */
  readonly text: string;
}

const OK: StatusLine = { status: GrpcStatus.OK, text: '' };
const NO_FRAMES = Buffer.alloc(0);

/** Takes what the client sends on a call. Unary calls of one method share one such object. */
export interface CallReader {
  /** Gets the message `bytes[start, end)`. These bytes never change. */
  message?(call: GrpcCall, bytes: Buffer, start: number, end: number): void;
  /** If a reader has this method, the client's bytes are dropped unread, and the method is called for each piece. */
  skipped?(): void;
  /** Called when the client has sent its last message. */
  ended?(call: GrpcCall): void;
}

/** Learns when a call that is still open should end early. */
export interface CallWatcher {
  /** Called when the client has gone, or does not want the answer any more. It is not called after `end`. */
  cancelled?(): void;
  /** Called when the proxy stops. A call that is only waiting should end. */
  stopping(): void;
}

export class GrpcCall {
  readonly id: number;
  readonly headers: Headers;
  readonly peer: GrpcPeer;

  /** The length of the longest message. A handler may lower it before the first one arrives. */
  messageLimit = 0;

  // The connection keeps its state for this call in the following fields.
  /** The flow-control window: bytes that may be sent before the client's next window update. */
  window: number;
  /** The number of bytes that the client may send before our next window update. */
  credit: number = CALL_WINDOW;
  /**
   * The number of bytes of DATA frames so far, without padding. They must add up to content-length, if the request has
   * one.
   */
  received = 0;
  /** The reservation in the memory budget for its last long message. */
  reservation: Reservation | undefined;
  /** The number of bytes that are set aside for its unfinished message without a granted reservation. */
  unreserved = 0;
  hasHeaders = false;
  inputEnded = false;
  /** True once the proxy is stopping, so that the call should not begin to wait. */
  isStopping = false;
  /** Framed messages that wait for window space, and the status that follows them. */
  waiting: Buffer[] = [];
  waitingBytes = 0;
  last: StatusLine | undefined;

  readonly #output: CallOutput;
  readonly #beganAt: number;
  /** It is made only for messages that are compressed, or that don't come one to a frame. */
  #reader: MessageReader | undefined;
  #open = true;
  #input: CallReader | undefined;
  #watcher: CallWatcher | undefined;

  constructor(id: number, headers: Headers, peer: GrpcPeer, beganAt: number, window: number, output: CallOutput) {
    this.id = id;
    this.headers = headers;
    this.peer = peer;
    this.#beganAt = beganAt;
    this.window = window;
    this.#output = output;
  }

  /** The monotonic time at which the client stops waiting, or Infinity if it does not say. */
  get deadline(): number {
    return this.#beganAt + timeoutMs(this.headers['grpc-timeout']);
  }

  /** The number of buffered bytes of an incomplete message. */
  get carried(): number {
    return this.#reader?.carried ?? 0;
  }

  /** The whole length of the incomplete message, or 0 if there is none or its length is not known yet. */
  get expected(): number {
    return this.#reader?.expected ?? 0;
  }

  /** Whether the client still waits for an answer. */
  get isOpen(): boolean {
    return this.#open;
  }

  /** Whether the call's connection is still open, even if the call has ended. */
  get isConnected(): boolean {
    return this.#output.isConnected;
  }

  /** Whether the client has left so much unread that it should be given no more for now. */
  get isBackedUp(): boolean {
    return this.#output.isBackedUp;
  }

  /** Hands what the client sends from now on to `reader`. Without a reader it is dropped. */
  readWith(reader: CallReader | undefined): void {
    this.#input = reader;
  }

  /** Sets the one watcher of this call. */
  watch(watcher: CallWatcher): void {
    this.#watcher = watcher;
  }

  /** Tells the watcher that the proxy is stopping. */
  stop(): void {
    this.isStopping = true;
    this.#watcher?.stopping();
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

  /** Works like `end`, with any number of messages that already have their 5-byte prefixes: `frames[0, length)`. */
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
    this.#watcher?.cancelled?.();
  }

  /** Pings the client. The result tells whether its connection has been silent since. */
  probe(): () => boolean {
    return this.#output.probe();
  }

  /** Ends the call's connection. */
  disconnect(): void {
    this.#output.destroy();
  }

  /** Takes `bytes[start, end)`, which the client has sent. */
  input(bytes: Buffer, start: number, end: number): void {
    if (!this.#open || start === end) return;
    if (this.#input?.skipped !== undefined) {
      this.#input.skipped();
    } else if (this.carried === 0 && isOneMessage(bytes, start, end, this.messageLimit)) {
      this.#input?.message?.(this, bytes, start + HEAD_BYTES, end);
    } else {
      this.#assemble(bytes.subarray(start, end));
    }
  }

  #assemble(bytes: Buffer): void {
    this.#reader ??= new MessageReader(this.messageLimit, this.headers['grpc-encoding']);
    try {
      this.#reader.read(bytes, (message) => {
        this.reservation?.arrived();
        if (this.#open) this.#input?.message?.(this, message, 0, message.length);
      });
    } catch (error) {
      if (!(error instanceof StreamFault)) throw error;
      this.abort(error.status, error.message);
    }
  }

  /** Called when the client has sent its last byte. */
  endInput(): void {
    if (this.carried > 0) this.abort(GrpcStatus.INTERNAL, 'the request ends in the middle of a message');
    if (this.#open) this.#input?.ended?.(this);
  }

  /** Called when the client has gone. */
  cancel(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#reader = undefined;
    this.#watcher?.cancelled?.();
  }
}
