// A broker as the uploader sees it: a log of real records with its watermarks, and tables. It is a model, so that a
// history can give it any state that a real store may be in, and costs next to nothing.

import type { TableSource } from '../../../src/bucket/backup/index.ts';
import { crc32, GantryError, viewOf } from '../../../src/common/index.ts';
import { ENTRY_HEAD_BYTES, MAGIC_V1, writeEntryHead, writeFiller } from '../../../src/message/index.ts';
import type { LogWatcher, MessageStoreConfig, RawRead, Watermarks } from '../../../src/store/index.ts';
import { smallConfig } from '../engine.ts';

export const FILE_BYTES = 4096;
export const QUEUES = 2;

/** A record, or the filler of a file. Replicas share the frames that they have in common. */
export interface Frame {
  readonly start: number;
  readonly end: number;
  readonly bytes: Buffer;
  /** A filler has none of these. */
  readonly message?: { readonly id: number; readonly queueId: number; readonly timeMs: number };
}

/** Where a record belongs, if not at the end of a queue of the topic T. */
export interface Address {
  readonly topic: string;
  readonly queueOffset: number;
  /** The properties, as they are stored. */
  readonly properties: string;
}

export interface Surroundings {
  now(): number;
  /** Runs `fn` when the disk has done something. */
  later(fn: () => void): void;
}

export class Replica {
  readonly config: MessageStoreConfig;
  readonly hasEntries: boolean;
  /** These are all frames from offset 0 on, also those that retention has removed. */
  frames: readonly Frame[] = [];
  minimum = 0;
  flushed = 0;
  confirmed = 0;
  /** The group has consumed all messages of so many frames. */
  consumed = 0;
  /** It rises with each change of the topics. */
  topicsVersion = 0;
  #watchers: LogWatcher[] = [];
  #cuts = 0;
  readonly #world: Surroundings;

  constructor(world: Surroundings, root: string, hasEntries: boolean, fileBytes: number = FILE_BYTES) {
    this.#world = world;
    this.hasEntries = hasEntries;
    this.config = smallConfig({ storePathRootDir: root, mappedFileSizeCommitLog: fileBytes });
  }

  get end(): number {
    return this.frames.at(-1)?.end ?? 0;
  }

  get watermarks(): Watermarks {
    const { minimum, end, flushed, confirmed } = this;
    return { minimum, wrote: end, committed: end, flushed, confirmed, dispatched: confirmed, indexed: confirmed };
  }

  append(id: number, queueId: number, bodyBytes: number, address?: Address): void {
    const { topic = 'T', queueOffset = countsOf(this.frames)[queueId]!, properties = '' } = address ?? {};
    const head = this.hasEntries ? ENTRY_HEAD_BYTES : 0;
    const size = 91 + bodyBytes + topic.length + properties.length;
    const left = this.#fileEnd(this.end) - this.end;
    if (head + size + 8 > left) {
      const filler = Buffer.alloc(left);
      writeFiller(viewOf(filler), 0, left, this.hasEntries);
      this.#add(filler);
    }
    const timeMs = this.#world.now();
    const bytes = Buffer.alloc(head + size);
    const record = bytes.subarray(head);
    if (this.hasEntries) writeEntryHead(viewOf(bytes), 0, this.frames.length, 1, this.end, bytes.length);
    record.fill(`${id} `, 88, 88 + bodyBytes);
    const ints = [size, MAGIC_V1 | 0, crc32(record, 88, 88 + bodyBytes), queueId, id];
    for (const [i, value] of ints.entries()) record.writeInt32BE(value, 4 * i);
    const longs = { 20: queueOffset, 28: this.end + head, 40: timeMs, 56: timeMs };
    for (const [at, value] of Object.entries(longs)) record.writeBigInt64BE(BigInt(value), Number(at));
    record.writeInt32BE(bodyBytes, 84);
    const topicAt = record.writeUInt8(topic.length, 88 + bodyBytes);
    record.write(properties, record.writeUInt16BE(properties.length, topicAt + record.write(topic, topicAt)));
    this.#add(bytes, { id, queueId, timeMs });
  }

  /** Drops the frames that end behind `offset`. */
  cut(offset: number): void {
    this.frames = this.frames.filter(({ end }) => end <= offset);
    this.flushed = Math.min(this.flushed, this.end);
    this.confirmed = Math.min(this.confirmed, this.end);
    this.consumed = Math.min(this.consumed, this.frames.length);
    this.#cuts++;
    for (const watcher of this.#watchers) watcher.truncated?.(this.end, 'simulated');
  }

  /** Forgets the listeners of a process that has ended. */
  restart(): void {
    this.#watchers = [];
  }

  watchLog(watcher: LogWatcher): void {
    this.#watchers.push(watcher);
  }

  readRaw(offset: number, target: Uint8Array, done: RawRead): number {
    const cuts = this.#cuts;
    const end = Math.min(offset + target.length, this.end, this.#fileEnd(offset));
    if (end <= offset) return 0;
    this.#world.later(() => {
      if (offset < this.minimum || cuts !== this.#cuts) return done(new GantryError('REMOVED', 'it is gone'), 0);
      target.set(bytesOf(this.frames, offset, end));
      done(undefined, end - offset);
    });
    return -1;
  }

  flushLog(): Promise<void> {
    const { end } = this;
    const cuts = this.#cuts;
    return new Promise((resolve, reject) =>
      this.#world.later(() => {
        if (cuts !== this.#cuts) return reject(new GantryError('IO', 'the log was cut'));
        this.flushed = Math.max(this.flushed, end);
        resolve();
      }),
    );
  }

  /** A table is read a little later than it is listed, as a broker reads it between other work. */
  *tables(): Generator<TableSource> {
    const slowly = (json: () => unknown) => () =>
      new Promise<Uint8Array>((resolve) => this.#world.later(() => resolve(Buffer.from(JSON.stringify(json())))));
    const consumed = () => this.frames.slice(0, this.consumed);
    // The last consumed message tells the progress of one history from that of another.
    const offsets = () => ({ offsetTable: { 'T@G': { ...countsOf(consumed()) } }, lastId: lastIdOf(consumed()) });
    yield { name: 'config/consumerOffset.json', isProgress: true, read: slowly(offsets) };
    yield { name: 'queue-ends', isProgress: true, read: slowly(() => ({ T: { ...countsOf(this.frames) } })) };
    const topics = () => ({ topicConfigTable: { T: { topicName: 'T' } }, version: this.topicsVersion });
    yield { name: 'config/topics.json', isProgress: false, version: this.topicsVersion, read: slowly(topics) };
  }

  #fileEnd(offset: number): number {
    const fileBytes = this.config.mappedFileSizeCommitLog;
    return offset - (offset % fileBytes) + fileBytes;
  }

  #add(bytes: Buffer, message?: Frame['message']): void {
    this.frames = [
      ...this.frames,
      { start: this.end, end: this.end + bytes.length, bytes, ...(message && { message }) },
    ];
  }
}

export function bytesOf(frames: readonly Frame[], from: number, to: number): Buffer {
  const touched = frames.filter(({ start, end }) => end > from && start < to);
  const first = touched[0]?.start ?? from;
  return Buffer.concat(touched.map(({ bytes }) => bytes)).subarray(from - first, to - first);
}

/** Returns the number of messages in each queue. */
export function countsOf(frames: readonly Frame[]): number[] {
  const counts = new Array<number>(QUEUES).fill(0);
  for (const { message } of frames) if (message !== undefined) counts[message.queueId]!++;
  return counts;
}

export function lastIdOf(frames: readonly Frame[]): number {
  return frames.findLast(({ message }) => message !== undefined)?.message?.id ?? 0;
}
