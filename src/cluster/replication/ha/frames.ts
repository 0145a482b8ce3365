// The bytes of both replication streams (docs/formats/replication.md). `elected` chooses the stream with epochs.

import { GantryError, peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import type { Epoch } from '../../../store/log/history/index.ts';

/** The states of a connection. RocketMQ calls them HAConnectionState. */
const HANDSHAKE = 1;
const TRANSFER = 2;
const EPOCH_BYTES = 12;
const MAX_EPOCHS = 100_000;

export const HELLO_BYTES = 16;
export const WELCOME_HEAD_BYTES = 20;
export const reportBytes = (elected: boolean): number => (elected ? 12 : 8);
export const headerBytes = (elected: boolean): number => (elected ? 36 : 12);

/** A slave's half of the handshake. */
export interface Hello {
  brokerId: number;
  syncFromLastFile: boolean;
  asyncLearner: boolean;
}

/** The header that precedes each piece of the log. A size of 0 means a heartbeat. */
export interface Header {
  offset: number;
  size: number;
  /** This exists only with elections. */
  epoch: Epoch | undefined;
  confirmOffset: number;
}

/** Collects a given number of bytes from reads that may end anywhere. */
export class Gatherer {
  readonly view: DataView;
  /** Whether the last `take` has collected all the bytes. The next `take` then begins again. */
  isWhole = false;
  readonly #bytes: Uint8Array;
  #length = 0;

  constructor(length: number) {
    this.#bytes = new Uint8Array(length);
    this.view = viewOf(this.#bytes);
  }

  /** Returns the number of bytes taken. */
  take(bytes: Uint8Array): number {
    const count = Math.min(bytes.length, this.#bytes.length - this.#length);
    for (let i = 0; i < count; i++) this.#bytes[this.#length++] = bytes[i]!;
    this.isWhole = this.#length === this.#bytes.length;
    if (this.isWhole) this.#length = 0;
    return count;
  }

  /** Begins again if exactly these bytes have been collected, and returns whether it did. */
  drop(bytes: Uint8Array): boolean {
    if (this.#length === 0 || Buffer.compare(this.#bytes.subarray(0, this.#length), bytes) !== 0) return false;
    this.#length = 0;
    return true;
  }
}

export function encodeHello({ brokerId, syncFromLastFile, asyncLearner }: Hello): Uint8Array {
  const bytes = new Uint8Array(HELLO_BYTES);
  const view = viewOf(bytes);
  view.setInt32(0, HANDSHAKE);
  view.setInt16(4, Number(syncFromLastFile));
  view.setInt16(6, Number(asyncLearner));
  writeI64(view, 8, brokerId);
  return bytes;
}

/** @throws GantryError FRAME, as all decoders here do. */
export function decodeHello(view: DataView): Hello {
  expectState(view, HANDSHAKE);
  return {
    brokerId: inRange('broker id', peekI64(view, 8), 0),
    syncFromLastFile: view.getInt16(4) === 1,
    asyncLearner: view.getInt16(6) === 1,
  };
}

/** Encodes a master's half of the handshake. */
export function encodeWelcome(epochs: readonly Epoch[], end: number): Uint8Array {
  const bytes = new Uint8Array(WELCOME_HEAD_BYTES + epochs.length * EPOCH_BYTES);
  const view = viewOf(bytes);
  view.setInt32(0, HANDSHAKE);
  view.setInt32(4, epochs.length * EPOCH_BYTES);
  writeI64(view, 8, end);
  view.setInt32(16, epochs.at(-1)?.epoch ?? -1);
  for (const [i, { epoch, startOffset }] of epochs.entries()) {
    view.setInt32(WELCOME_HEAD_BYTES + i * EPOCH_BYTES, epoch);
    writeI64(view, WELCOME_HEAD_BYTES + i * EPOCH_BYTES + 4, startOffset);
  }
  return bytes;
}

/** `size` is the length of the list of epochs that follows. */
export function decodeWelcomeHead(view: DataView): { size: number; end: number } {
  expectState(view, HANDSHAKE);
  const size = inRange('length of the epoch list', view.getInt32(4), EPOCH_BYTES, MAX_EPOCHS * EPOCH_BYTES);
  return { size, end: inRange('end of the log', peekI64(view, 8), 0) };
}

export function decodeEpochs(view: DataView): Epoch[] {
  const epochs: Epoch[] = [];
  for (let at = 0; at + EPOCH_BYTES <= view.byteLength; at += EPOCH_BYTES) {
    epochs.push(decodeEpoch(view, at, epochs.at(-1)));
  }
  return epochs;
}

function decodeEpoch(view: DataView, at: number, before?: Epoch): Epoch {
  return {
    epoch: inRange('epoch', view.getInt32(at), (before?.epoch ?? -1) + 1),
    startOffset: inRange('start of an epoch', peekI64(view, at + 4), before?.startOffset ?? 0),
  };
}

export function encodeReport(offset: number, elected: boolean): Uint8Array {
  const bytes = Buffer.allocUnsafe(reportBytes(elected));
  if (elected) bytes.writeInt32BE(TRANSFER);
  writeI64(viewOf(bytes), bytes.length - 8, offset);
  return bytes;
}

export function decodeReport(view: DataView, elected: boolean): number {
  if (elected) expectState(view, TRANSFER);
  return inRange('reported offset', peekI64(view, elected ? 4 : 0), 0);
}

export function writeHeader(view: DataView, at: number, { offset, size, epoch, confirmOffset }: Header): void {
  if (epoch === undefined) {
    writeI64(view, at, offset);
    view.setInt32(at + 8, size);
    return;
  }
  view.setInt32(at, TRANSFER);
  view.setInt32(at + 4, size);
  writeI64(view, at + 8, offset);
  view.setInt32(at + 16, epoch.epoch);
  writeI64(view, at + 20, epoch.startOffset);
  writeI64(view, at + 28, confirmOffset);
}

export function decodeHeader(view: DataView, elected: boolean): Header {
  if (elected) expectState(view, TRANSFER);
  const size = inRange('frame size', view.getInt32(elected ? 4 : 8), 0);
  // A Java master without a log file sends heartbeats with the offset -1.
  const offset = Math.max(0, inRange('frame offset', peekI64(view, elected ? 8 : 0), size === 0 ? -1 : 0));
  if (!elected) return { offset, size, epoch: undefined, confirmOffset: 0 };
  return { offset, size, epoch: decodeEpoch(view, 16), confirmOffset: peekI64(view, 28) };
}

function expectState(view: DataView, state: number): void {
  if (view.getInt32(0) === state) return;
  const hint = 'both brokers need the same enableControllerMode';
  throw new GantryError('FRAME', `a frame has the state ${view.getInt32(0)} instead of ${state}; ${hint}`);
}

function inRange(what: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (value >= min && value <= max) return value;
  throw new GantryError('FRAME', `the ${what} is ${value}, and must be from ${min} to ${max}`);
}
