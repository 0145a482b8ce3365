// Runs a master's end of the connection to one slave: sends the log, and reads the slave's reports of how much it has.
// RocketMQ calls this DefaultHAConnection and AutoSwitchHAConnection.
//
// One read of the log or one write to the socket runs at a time, so a slow slave holds a single buffer.
//
// What has left the master's disk comes from the bucket, one read at a time, and is sent in the same frames. If the
// bucket fails, the connection ends, and the slave connects again until it gets its bytes.

import {
  type BaseDependencies,
  errorText,
  type FailStop,
  GantryError,
  isSlaveRole,
  reportBroken,
  viewOf,
} from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { EpochFile } from './epoch-file.ts';
import { FlowMonitor } from './flow-monitor.ts';
import {
  decodeHello,
  decodeReport,
  encodeWelcome,
  Gatherer,
  HELLO_BYTES,
  type Hello,
  headerBytes,
  reportBytes,
  writeHeader,
} from './frames.ts';
import type { HAReceiver, HASocket } from './network.ts';

/** These two limit one write. */
const WRITE_BYTES = 1024 * 1024;
const WRITE_FRAMES = 32;
/** `#credit` grows no further than this. */
const MAX_CREDIT_BYTES = 64 * 1024 * 1024;

/**
 * Returns one or more bytes of the master's log that have left its disk. They begin at `offset` and lie in one file.
 * The result is undefined if any byte between `offset` and the log on disk is gone for good. It rejects if the bytes
 * cannot be read now.
 */
export type ReadOlder = (offset: number) => Promise<Uint8Array | undefined>;

export interface FeedOptions extends BaseDependencies {
  readonly failStop: FailStop;
  store: MessageStore;
  readOlder?: ReadOlder | undefined;
  /** This exists only with elections. */
  epochs: EpochFile | undefined;
  /** Called when the transfer begins, and for each report. */
  onReport(feed: SlaveFeed, isFirst: boolean): void;
  /** `isRefused` says that the slave has asked for something impossible. */
  onClosed(feed: SlaveFeed, reason: string, isRefused: boolean): void;
}

export class SlaveFeed implements HAReceiver {
  readonly address: string;
  readonly flow: FlowMonitor;
  hello: Hello | undefined;
  /** The offset of the next byte to send; -1 before the slave's first report. */
  next = -1;
  /** The slave's highest report. */
  reported = 0;
  /**
   * The slave has this master's log up to here. The first report only asks for a starting offset, and proves nothing.
   */
  acked = 0;
  /** Whether the slave has acknowledged anything, or lacked nothing when it connected. */
  hasAcknowledged = false;
  /** When the slave last acknowledged more, or lacked nothing. */
  #movedAt: number;
  readonly #options: FeedOptions;
  readonly #socket: HASocket;
  readonly #elected: boolean;
  #input: Gatherer;
  #buffer = new Uint8Array(0);
  #view = viewOf(this.#buffer);
  /** The value that haTransferBatchSize had when the bytes in the buffer were read. */
  #frameBytes = 0;
  /** The bytes from `next` on that `readOlder` has returned, and that are not sent yet. */
  #older: Uint8Array | undefined;
  #isBusy = false;
  #isClosed = false;
  #readAt: number;
  #wroteAt = Number.NEGATIVE_INFINITY;
  #sentConfirmOffset = 0;
  /**
   * This many bytes may be read without the rate limit for old messages. It grows by as much as the log does, so that a
   * slave catches up however fast messages arrive.
   */
  #credit = 0;
  #creditedTo: number;

  constructor(options: FeedOptions, socket: HASocket) {
    this.#options = options;
    this.#socket = socket;
    this.address = socket.address;
    this.flow = new FlowMonitor(options.clock);
    this.#elected = options.epochs !== undefined;
    this.#input = new Gatherer(this.#elected ? HELLO_BYTES : reportBytes(false));
    this.#readAt = options.clock.monotonic();
    this.#movedAt = this.#readAt;
    this.#creditedTo = options.store.watermarks.committed;
  }

  /** Whether the slave lacks bytes, and has acknowledged none for haMaxTimeSlaveNotCatchup. */
  get isStalled(): boolean {
    const { clock, store } = this.#options;
    return clock.monotonic() - this.#movedAt > store.config.haMaxTimeSlaveNotCatchup;
  }

  received(bytes: Uint8Array): void {
    try {
      for (let at = 0; at < bytes.length && !this.#isClosed;) {
        at += this.#input.take(bytes.subarray(at));
        if (!this.#input.isWhole) return;
        this.#readAt = this.#options.clock.monotonic();
        if (this.#elected && this.hello === undefined) this.#welcome();
        else this.#report(decodeReport(this.#input.view, this.#elected));
      }
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.closed(error.message, true);
    }
  }

  /** Returns whether the slave has sent this token and nothing else (master-proof.ts). Its first frame may then follow. */
  takeToken(token: Uint8Array): boolean {
    return this.next < 0 && this.hello === undefined && this.#input.drop(token);
  }

  closed(reason: string, isRefused = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
    this.#options.onClosed(this, reason, isRefused);
  }

  /** Notices a silent slave, and sends what is due. */
  tick(): void {
    const { clock, store } = this.#options;
    const { haHousekeepingInterval, haSendHeartbeatInterval } = store.config;
    const now = clock.monotonic();
    if (now - this.#readAt >= haHousekeepingInterval) {
      return this.closed(`it was silent for haHousekeepingInterval, ${haHousekeepingInterval} ms`);
    }
    if (this.reported >= store.watermarks.committed) this.#movedAt = now;
    this.send();
    if (this.#isBusy || this.next < 0) return;
    const hasNews = this.#elected && store.watermarks.confirmed > this.#sentConfirmOffset;
    if (hasNews || now - this.#wroteAt >= haSendHeartbeatInterval) this.#heartbeat(this.next, this.#written);
  }

  #welcome(): void {
    const { epochs, store } = this.#options;
    this.hello = decodeHello(this.#input.view);
    this.#input = new Gatherer(reportBytes(true));
    this.#socket.write(encodeWelcome(epochs!.epochs, store.watermarks.committed));
  }

  #report(offset: number): void {
    const { committed } = this.#options.store.watermarks;
    if (this.next < 0) return this.#begin(offset);
    if (offset > committed) return this.closed(divergedText(offset, committed), true);
    if (offset > this.reported) this.#movedAt = this.#readAt;
    this.acked = Math.max(this.acked, offset);
    this.hasAcknowledged ||= offset > 0;
    this.reported = Math.max(this.reported, offset);
    this.#options.onReport(this, false);
  }

  #begin(offset: number): void {
    const { store, readOlder } = this.#options;
    const { minimum, committed } = store.watermarks;
    if (this.#isBusy) return;
    if (offset > committed) return this.#refuse(offset, divergedText(offset, committed));
    if (offset === 0 || offset >= minimum) return this.#accept(offset);
    if (readOlder === undefined) return this.#refuse(offset, this.#behindText(offset));
    this.#isBusy = true;
    this.#beginOlder(readOlder, offset).catch((error: unknown) => this.#failedOlder(offset, error));
  }

  /**
   * Nothing is sent before the bucket has answered, not even a heartbeat. The slave would take that for a refusal, and
   * conclude that the bytes are gone.
   */
  async #beginOlder(readOlder: ReadOlder, offset: number): Promise<void> {
    const older = await readOlder(offset);
    if (this.#isClosed) return;
    if (older === undefined) return this.#refuse(offset, this.#behindText(offset));
    this.#older = older;
    this.#isBusy = false;
    this.#accept(offset);
  }

  #failedOlder(offset: number, error: unknown): void {
    reportBroken(this.#options.failStop, error);
    this.closed(`it must wait for the log from ${offset} on, which only the bucket has: ${errorText(error)}`, true);
  }

  #behindText(offset: number): string {
    const { store, readOlder } = this.#options;
    const text = `it is too far behind: it asks for ${offset}, and this log begins at ${store.watermarks.minimum}`;
    return readOlder === undefined ? text : `${text}; the bucket does not have all that lies between`;
  }

  #accept(offset: number): void {
    const { config, watermarks } = this.#options.store;
    const { minimum, committed } = watermarks;
    const lastFile = committed - (committed % config.mappedFileSizeCommitLog);
    // As in RocketMQ, a slave that names no place gets the last file. But if this broker is a slave itself, the peer is a master that
    // copies its log back, and it gets the whole log.
    const first = (this.hello?.syncFromLastFile ?? !isSlaveRole(config.brokerRole)) ? lastFile : minimum;
    this.next = offset === 0 ? first : offset;
    this.reported = offset;
    this.hasAcknowledged = offset === committed;
    // With elections, a first report at the end of the log counts as an acknowledgement, because the slave has compared
    // its epochs with ours. Otherwise sends would wait for a Java slave until its next heartbeat.
    if (this.#elected && offset === committed) this.acked = offset;
    const maxBytes = Math.min(WRITE_BYTES, WRITE_FRAMES * config.haTransferBatchSize);
    this.#buffer = new Uint8Array(this.#headroom + maxBytes);
    this.#view = viewOf(this.#buffer);
    this.#options.onReport(this, true);
    this.tick();
  }

  /**
   * The protocol has no frame for a refusal. A heartbeat tells the slave that the bytes it has asked for are not here.
   */
  #refuse(offset: number, reason: string): void {
    this.#heartbeat(offset, () => this.closed(reason, true));
  }

  /** Log bytes are read into the buffer from this position on, which leaves room for the headers. */
  get #headroom(): number {
    return WRITE_FRAMES * headerBytes(this.#elected);
  }

  /** Sends what is new in the log, unless a read or a write is running. */
  send(): void {
    if (this.#isBusy || this.#isClosed || this.next < 0) return;
    const { store, epochs, readOlder } = this.#options;
    const { minimum, committed } = store.watermarks;
    const { haFlowControlEnable, maxHaTransferByteInSecond } = store.config;
    this.#frameBytes = store.config.haTransferBatchSize;
    let length = Math.min(committed - this.next, this.#buffer.length - this.#headroom, WRITE_FRAMES * this.#frameBytes);
    if (epochs !== undefined) length = Math.min(length, epochs.nextStart(this.next) - this.next);
    if (haFlowControlEnable) length = Math.min(length, maxHaTransferByteInSecond - this.flow.thisSecond);
    if (length <= 0) return;
    this.#credit = Math.min(MAX_CREDIT_BYTES, this.#credit + committed - this.#creditedTo);
    this.#creditedTo = committed;
    const isPaced = this.#credit < length && committed - this.next > MAX_CREDIT_BYTES;
    if (this.#credit >= length) this.#credit -= length;
    this.#isBusy = true;
    const target = this.#buffer.subarray(this.#headroom, this.#headroom + length);
    if (this.next < minimum && readOlder !== undefined) {
      this.#sendOlder(readOlder, target, isPaced).catch((error: unknown) => this.#failedOlder(this.next, error));
      return;
    }
    const copied = store.readRaw(this.next, target, this.#read, isPaced);
    if (copied >= 0) this.#writeFrames(copied);
  }

  async #sendOlder(readOlder: ReadOlder, target: Uint8Array, isPaced: boolean): Promise<void> {
    const older = this.#older ?? (await readOlder(this.next));
    if (older === undefined) return this.closed(this.#behindText(this.next), true);
    const length = Math.min(target.length, older.length);
    target.set(older.subarray(0, length));
    this.#older = length < older.length ? older.subarray(length) : undefined;
    if (isPaced) await this.#options.store.older.pace(length);
    if (!this.#isClosed) this.#writeFrames(length);
  }

  readonly #read = (error: GantryError | undefined, length: number): void => {
    // Damaged bytes are not passed on. A slave would build its queues from them, so one wrong queue offset could
    // corrupt a whole queue on a replica that may be elected.
    if (error?.code === 'STORE_DAMAGED') this.closed(`${error.message}, and it gets nothing from there on`, true);
    else if (error !== undefined) this.closed(error.message, true);
    else if (!this.#isClosed) this.#writeFrames(length);
  };

  readonly #written = (): void => {
    this.#isBusy = false;
    this.send();
  };

  /** Splits the bytes in the buffer into frames. The last one stays where it is, and the others move to the front. */
  #writeFrames(length: number): void {
    const { store, epochs } = this.#options;
    const maxBytes = this.#frameBytes;
    const fileSize = store.config.mappedFileSizeCommitLog;
    // A Java slave cannot take a frame that runs over the end of a file.
    const total = Math.min(length, fileSize - (this.next % fileSize));
    const header = headerBytes(this.#elected);
    const epoch = epochs?.at(this.next);
    const confirmOffset = store.watermarks.confirmed;
    const start = this.#headroom - Math.ceil(total / maxBytes) * header;
    for (let done = 0, at = start; done < total; done += maxBytes, at += header + maxBytes) {
      const size = Math.min(maxBytes, total - done);
      const from = this.#headroom + done;
      writeHeader(this.#view, at, { offset: this.next + done, size, epoch, confirmOffset });
      if (from > at + header) this.#buffer.copyWithin(at + header, from, from + size);
    }
    this.next += total;
    this.flow.add(total);
    this.#write(this.#buffer.subarray(start, this.#headroom + total), confirmOffset, this.#written);
  }

  #heartbeat(offset: number, done: () => void): void {
    const { store, epochs } = this.#options;
    const bytes = new Uint8Array(headerBytes(this.#elected));
    const confirmOffset = store.watermarks.confirmed;
    // The heartbeat names the epoch of the last byte: a Java slave that knows an empty epoch would ignore the next one.
    writeHeader(viewOf(bytes), 0, { offset, size: 0, epoch: epochs?.at(Math.max(0, offset - 1)), confirmOffset });
    this.#write(bytes, confirmOffset, done);
  }

  #write(bytes: Uint8Array, confirmOffset: number, done: () => void): void {
    this.#isBusy = true;
    this.#sentConfirmOffset = confirmOffset;
    this.#wroteAt = this.#options.clock.monotonic();
    this.#socket.write(bytes, done);
  }
}

function divergedText(offset: number, end: number): string {
  return `it has diverged: it reports ${offset}, and this log ends at ${end}`;
}
