// Runs a slave's end of one connection to its master: the socket, its frames, and the reports. follower.ts decides what
// the bytes mean.
//
// At first the follower awaits one piece after the other. Once the slave's log is known to match, `stream` hands the
// follower the rest straight from the socket's buffer.

import { type Clock, GantryError } from '../../../common/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { Epoch } from '../../../store/log/history/index.ts';
import { FlowMonitor } from './flow-monitor.ts';
import {
  decodeEpochs,
  decodeHeader,
  decodeWelcomeHead,
  encodeHello,
  encodeReport,
  Gatherer,
  type Header,
  type Hello,
  headerBytes,
  WELCOME_HEAD_BYTES,
} from './frames.ts';
import type { HANetwork, HAReceiver, HASocket } from './network.ts';

/** While a master may be reading from its bucket, it has four times haHousekeepingInterval, but at most this long. */
const MAX_BUCKET_SILENCE_MS = 20_000;
/**
 * A slave that is far behind gets megabytes in one turn of the event loop. It lets other work run whenever it has
 * appended for this long, and looks at the time after each piece.
 */
const MAX_BUSY_MS = 15;
const MAX_PIECE_BYTES = 256 * 1024;
const NOTHING: Uint8Array = new Uint8Array(0);

/** Some bytes of the master's log, with the header of their frame. A heartbeat has no bytes. */
export interface Piece {
  offset: number;
  bytes: Uint8Array;
  header: Header;
}

export interface PieceSink {
  /** The bytes are reused after the call. A GantryError ends the connection. */
  take(piece: Piece): void;
  /** Called after all pieces of one read from the socket. */
  endRead(): void;
}

export interface LinkOptions {
  network: HANetwork;
  clock: Clock;
  config: MessageStoreConfig;
  elected: boolean;
}

export class MasterLink implements HAReceiver {
  readonly flow: FlowMonitor;
  /** These times are on the monotonic clock. */
  readAt: number;
  wroteAt: number;
  readonly #options: LinkOptions;
  readonly #socket: HASocket;
  readonly #headerInput: Gatherer;
  #unread = NOTHING;
  /** The time spent on input since the last rest. While it rests, the socket is paused. */
  #busyMs = 0;
  #isResting = false;
  #header: Header | undefined;
  /** The offset of the next byte of the log. */
  #position = 0;
  /** This is -1 until the slave has asked for an offset. */
  #acked = -1;
  #sink: PieceSink | undefined;
  #failure: GantryError | undefined;
  #isPaused = false;
  /** When this slave last resumed reading. The time before that is not the master's silence. */
  #resumedAt = 0;
  /** Where the master's last file began at the handshake. Older bytes may come from its bucket. */
  #lastFileAt = 0;
  #wake: () => void = () => {};

  /** @throws GantryError ADDRESS. */
  constructor(options: LinkOptions, address: string) {
    this.#options = options;
    this.flow = new FlowMonitor(options.clock);
    this.readAt = options.clock.monotonic();
    this.wroteAt = this.readAt;
    this.#headerInput = new Gatherer(headerBytes(options.elected));
    this.#socket = options.network.connect(address, this);
  }

  received(bytes: Uint8Array): void {
    if (this.#failure !== undefined) return;
    this.readAt = this.#options.clock.monotonic();
    this.flow.add(bytes.length);
    if (this.#sink !== undefined && !this.#isResting) {
      this.#unread = bytes;
      return this.#drain(this.#sink);
    }
    this.#unread = Buffer.concat([this.#unread, bytes]);
    if (this.#isResting) return;
    this.pause(true);
    this.#wake();
  }

  closed(reason: string): void {
    this.#fail(new GantryError('REMOTING_CLOSED', reason));
  }

  #fail(error: GantryError): void {
    this.#failure ??= error;
    this.#socket.close();
    this.#wake();
  }

  pause(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket.pause();
    else if (!this.#isResting) this.#socket.resume();
    this.#resumedAt = this.#options.clock.monotonic();
  }

  /** Notices a silent master, and sends a heartbeat if one is due. */
  tick(): void {
    const { haHousekeepingInterval, haSendHeartbeatInterval } = this.#options.config;
    const now = this.#options.clock.monotonic();
    const silentMs = this.#isPaused ? 0 : now - Math.max(this.readAt, this.#resumedAt);
    const bucketMs =
      this.#position < this.#lastFileAt ? Math.min(4 * haHousekeepingInterval, MAX_BUCKET_SILENCE_MS) : 0;
    if (silentMs >= Math.max(haHousekeepingInterval, bucketMs)) {
      this.closed(`it was silent for haHousekeepingInterval, ${haHousekeepingInterval} ms`);
    } else if (this.#acked >= 0 && now - this.wroteAt >= haSendHeartbeatInterval) this.#report(this.#acked);
  }

  sendToken(token: Uint8Array): void {
    this.#socket.write(token);
  }

  /** Waits for `work`, unless the connection ends first. */
  async whileOpen<T>(work: Promise<T>): Promise<T> {
    let isOver = false;
    const end = (): void => {
      isOver = true;
      this.#wake();
    };
    work.then(end, end);
    while (!isOver) await this.#moreInput();
    if (this.#failure !== undefined) throw this.#failure;
    return await work;
  }

  /** Returns the master's epochs and the end of its log. Like all waits here, it rejects when the connection ends. */
  async handshake(hello: Hello): Promise<{ epochs: Epoch[]; end: number }> {
    this.#socket.write(encodeHello(hello));
    const { size, end } = decodeWelcomeHead(await this.#gather(WELCOME_HEAD_BYTES));
    this.#lastFileAt = end - (end % this.#options.config.mappedFileSizeCommitLog);
    return { epochs: decodeEpochs(await this.#gather(size)), end };
  }

  /** Asks for the log from `offset` on. 0 lets the master choose the start of a file. */
  ask(offset: number): void {
    this.#acked = 0;
    this.#report(offset);
  }

  acknowledge(offset: number): void {
    if (offset <= this.#acked) return;
    this.#acked = offset;
    this.#report(offset);
  }

  async next(): Promise<Piece> {
    for (;;) {
      const piece = this.#parse();
      if (piece !== undefined) return piece;
      await this.#moreInput();
    }
  }

  /** Hands all further pieces to `sink`, until the connection ends. */
  async stream(sink: PieceSink): Promise<never> {
    this.#sink = sink;
    this.#drain(sink);
    for (;;) await this.#moreInput();
  }

  #report(offset: number): void {
    if (this.#failure !== undefined) return;
    this.wroteAt = this.#options.clock.monotonic();
    this.#socket.write(encodeReport(offset, this.#options.elected));
  }

  #drain(sink: PieceSink): void {
    const { clock } = this.#options;
    const beganMs = clock.monotonic() - this.#busyMs;
    try {
      for (let piece = this.#parse(); piece !== undefined; piece = this.#parse()) {
        sink.take(piece);
        if (this.#unread.length > 0 && clock.monotonic() - beganMs > MAX_BUSY_MS) break;
      }
      sink.endRead();
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      return this.#fail(error);
    }
    this.#busyMs = clock.monotonic() - beganMs;
    if (this.#busyMs > MAX_BUSY_MS) this.#rest(sink);
  }

  #rest(sink: PieceSink): void {
    this.#isResting = true;
    this.#socket.pause();
    // The socket's buffer is used again, and TLS delivers what it has decrypted even after a pause.
    this.#unread = Buffer.from(this.#unread);
    const goOn = (): void => {
      this.#isResting = false;
      this.#busyMs = 0;
      if (this.#failure === undefined) this.#drain(sink);
      if (this.#failure === undefined && !this.#isResting && !this.#isPaused) this.#socket.resume();
    };
    // After a read from the socket, a single `soon` would still run before the timers, and so would not let them run.
    const { clock } = this.#options;
    clock.soon(() => clock.soon(goOn));
  }

  #parse(): Piece | undefined {
    if (this.#unread.length === 0) return undefined;
    let header = this.#header;
    if (header === undefined || this.#position === header.offset + header.size) {
      this.#unread = this.#unread.subarray(this.#headerInput.take(this.#unread));
      if (!this.#headerInput.isWhole) return undefined;
      header = decodeHeader(this.#headerInput.view, this.#options.elected);
      if (this.#header !== undefined && header.offset !== this.#position) {
        throw new GantryError(
          'FRAME',
          `a frame begins at ${header.offset}, and the last one ended at ${this.#position}`,
        );
      }
      this.#header = header;
      this.#position = header.offset;
      if (header.size > 0 && this.#unread.length === 0) return undefined;
    }
    const offset = this.#position;
    const bytes = this.#unread.subarray(0, Math.min(MAX_PIECE_BYTES, header.offset + header.size - offset));
    this.#unread = this.#unread.subarray(bytes.length);
    this.#position += bytes.length;
    return { offset, bytes, header };
  }

  async #gather(length: number): Promise<DataView> {
    const input = new Gatherer(length);
    for (;;) {
      this.#unread = this.#unread.subarray(input.take(this.#unread));
      if (input.isWhole) return input.view;
      await this.#moreInput();
    }
  }

  #moreInput(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.pause(false);
    });
  }
}
