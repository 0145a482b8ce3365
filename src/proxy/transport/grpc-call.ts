// One gRPC call. What comes in goes to `onMessage`, `onEnd` and `onCancel`; what goes out is `write` and `end`.

import { escapeStatusText, GrpcStatus } from './grpc-status.ts';
import type { Headers } from './header-decoder.ts';
import { type MessageReader, StreamFault } from './message-reader.ts';

/** The other end of a connection. */
export interface GrpcPeer {
  /** `ip:port`. */
  readonly remoteAddress: string;
  readonly localAddress: string;
}

/** What a call wants of its connection. */
export interface CallOutput {
  /** Bytes that the client has not read yet, across all its calls. */
  readonly unsentBytes: number;
  /** Ends the connection without a word. */
  destroy(): void;
  /** Sends a message, and behind the last one the status. */
  send(call: GrpcCall, message: Uint8Array | undefined, status: StatusLine | undefined): void;
}

export interface StatusLine {
  readonly status: number;
  /** Escaped; empty for none. */
  readonly text: string;
}

const OK: StatusLine = { status: GrpcStatus.OK, text: '' };

export class GrpcCall {
  readonly id: number;
  readonly headers: Headers;
  readonly peer: GrpcPeer;
  /** Monotonic time at which the client stops waiting; Infinity if it does not say. */
  readonly deadline: number;
  onMessage: (message: Buffer) => void = () => {};
  /** The client has sent its last message. */
  onEnd: () => void = () => {};
  /** The client has gone, or does not want the answer any more. Not called after `end`. */
  onCancel: () => void = () => {};
  /** Called when the proxy stops. A call that is only waiting should end. */
  onStop: () => void = () => {};

  // The connection's notes.
  readonly reader: MessageReader;
  /** The flow-control window: bytes that may be sent before the client's next window update. */
  window: number;
  /** Bytes received since we said so. */
  received = 0;
  hasHeaders = false;
  inputEnded = false;
  /** Framed messages that wait for window space, and the status that follows them. */
  waiting: Buffer[] = [];
  waitingBytes = 0;
  last: StatusLine | undefined;

  readonly #output: CallOutput;
  #open = true;

  constructor(
    id: number,
    headers: Headers,
    peer: GrpcPeer,
    deadline: number,
    reader: MessageReader,
    window: number,
    output: CallOutput,
  ) {
    this.id = id;
    this.headers = headers;
    this.peer = peer;
    this.deadline = deadline;
    this.reader = reader;
    this.window = window;
    this.#output = output;
  }

  /** Whether somebody waits for an answer. */
  get isOpen(): boolean {
    return this.#open;
  }

  /** Bytes that the client has not read yet, across all calls of its connection. */
  get unsentBytes(): number {
    return this.#output.unsentBytes;
  }

  /** Sends one message. */
  write(message: Uint8Array): void {
    if (this.#open) this.#output.send(this, message, undefined);
  }

  /** Sends the last message, if there is one, and the status. */
  end(message?: Uint8Array, status: number = GrpcStatus.OK, text = ''): void {
    if (!this.#open) return;
    this.#open = false;
    this.#output.send(this, message, status === GrpcStatus.OK ? OK : { status, text: escapeStatusText(text) });
  }

  /** Ends the connection that the call came by. */
  disconnect(): void {
    this.#output.destroy();
  }

  /** Takes bytes of the client. */
  input(bytes: Buffer): void {
    if (!this.#open) return;
    try {
      this.reader.read(bytes, (message) => this.onMessage(message));
    } catch (error) {
      if (!(error instanceof StreamFault)) throw error;
      this.end(undefined, error.status, error.message);
    }
  }

  endInput(): void {
    this.inputEnded = true;
    if (this.#open) this.onEnd();
  }

  /** The client has gone. */
  cancel(): void {
    if (!this.#open) return;
    this.#open = false;
    this.onCancel();
  }
}
