// Copies a log's records into the other layout, and compares the copy with the original.

import { dirname } from 'node:path';
import { GantryError, viewOf } from '../common/index.ts';
import { type FileHandle, type FileSystem, makeDirectoryDurably } from '../io/index.ts';
import {
  BLANK_BYTES,
  CRC_PROPERTY_BYTES,
  ENTRY_HEAD_BYTES,
  PHYSICAL_OFFSET_AT,
  placeRecord,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
  writeEntryHead,
  writeFiller,
} from '../message/index.ts';
import { MAX_ENTRY_BYTES, segmentName } from '../store/index.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { LogCursor, refuseDamage } from './verify/index.ts';

const BUFFER_BYTES = 1024 * 1024;

/** A record that gets a new physical offset, and the queue offset and store time that are given here. */
export interface MovedRecord extends Pick<RecordView, 'physicalOffset' | 'queueOffset' | 'storeTimestamp'> {
  readonly bytes: Buffer;
  readonly bornHostBytes: number;
  /** Whether it ends with a property CRC, which must be computed again. */
  readonly hasCrc: boolean;
}

export function movedRecord({ record, recordBytes: bytes }: Pick<LogCursor, 'record' | 'recordBytes'>): MovedRecord {
  const { physicalOffset, queueOffset, storeTimestamp, bornHostStart, bornHostEnd } = record;
  const bornHostBytes = bornHostEnd - bornHostStart;
  return { physicalOffset, queueOffset, storeTimestamp, bytes, bornHostBytes, hasCrc: hasPropertyCrc(bytes) };
}

/** Sets the offsets and the time in the record's bytes at `target[at]`. */
export function placeMoved(
  record: MovedRecord,
  target: Uint8Array,
  at: number,
  position: number,
  view: DataView = viewOf(target),
): void {
  const { bytes, bornHostBytes, hasCrc, queueOffset, storeTimestamp } = record;
  placeRecord(target, view, at, bytes.length, bornHostBytes, hasCrc, queueOffset, position, storeTimestamp);
}

/**
 * The new log begins past the end of the old one. So a message id that contains an old offset finds nothing, rather
 * than the wrong message.
 * Returns the number of records. @throws GantryError STORE_DAMAGED, MESSAGE, IO, DISK_FULL
 */
export function copyLog(store: StoreDirectory, folder: string, hasEntries: boolean, progress?: Progress): number {
  makeDirectoryDurably(store.writableFs, folder);
  const pathOf = (base: number): string => `${folder}/${segmentName(base)}`;
  const writer = new LogWriter(store.writableFs, pathOf, store.log.limit, store.log.fileBytes, hasEntries);
  try {
    for (const cursor of recordsOf(store, progress)) writer.add(movedRecord(cursor));
    writer.finish();
  } finally {
    writer.close();
  }
  return writer.records;
}

/**
 * Reads both logs again. Only a record's physical offset, and the CRC that covers it, may differ. @throws GantryError
 */
export function compareLogs(store: StoreDirectory, copy: StoreDirectory, progress?: Progress): void {
  const copies = recordsOf(copy, undefined);
  for (const { recordBytes: a, record } of recordsOf(store, progress)) {
    const next = copies.next().value;
    const b = next?.recordBytes;
    const isSame = (start: number, end: number) => a.compare(b!, start, end, start, end) === 0;
    const end = a.length - (hasPropertyCrc(a) ? CRC_PROPERTY_BYTES : 0);
    if (a.length === b?.length && isSame(0, PHYSICAL_OFFSET_AT) && isSame(PHYSICAL_OFFSET_AT + 8, end)) continue;
    throw new GantryError('IO', `the copy of the record at ${record.physicalOffset} differs from it`);
  }
}

/** Leaves out the records of deleted topics. */
function* recordsOf({ log, marks }: StoreDirectory, progress: Progress | undefined): Generator<LogCursor, undefined> {
  const cursor = new LogCursor(log, log.start, { onDamage: (damage) => refuseDamage(log, damage) });
  for (let count = 0; cursor.next(); count++) {
    if (count % 1024 === 0) progress?.(cursor.position - log.start, log.limit - log.start);
    if (marks.deleted.isEmpty || cursor.record.physicalOffset >= marks.deleted.endOf(cursor.topic)) yield cursor;
  }
}

function hasPropertyCrc(record: Buffer): boolean {
  if (!record.includes('__CRC32', -CRC_PROPERTY_BYTES)) return false;
  return (
    readRecord(record, viewOf(record), 0, record.length, Verify.PROPERTY_CRC, new RecordView()) === RecordOutcome.RECORD
  );
}

/** Writes new files of a log, in either layout. */
export class LogWriter {
  records = 0;
  readonly #fs: FileSystem;
  readonly #pathOf: (base: number) => string;
  #path = '';
  readonly #fileBytes: number;
  readonly #headBytes: number;
  #file: FileHandle | undefined;
  #base: number;
  /** How many bytes of the current file are written, and how many more are waiting in the buffer. */
  #written = 0;
  #buffered = 0;
  #buffer = new Uint8Array(BUFFER_BYTES);
  #view = viewOf(this.#buffer);

  /** `pathOf` is called once for each file, before it is opened. */
  constructor(fs: FileSystem, pathOf: (base: number) => string, base: number, fileBytes: number, hasEntries: boolean) {
    this.#fs = fs;
    this.#pathOf = pathOf;
    this.#base = base;
    this.#fileBytes = fileBytes;
    this.#headBytes = hasEntries ? ENTRY_HEAD_BYTES : 0;
  }

  get end(): number {
    return this.#base + this.#written + this.#buffered;
  }

  /** Returns the record's new physical offset. */
  add(record: MovedRecord): number {
    const { bytes, physicalOffset } = record;
    const totalSize = bytes.length;
    const head = this.#headBytes;
    const size = head + totalSize;
    if (head > 0 && size > Math.min(MAX_ENTRY_BYTES, this.#fileBytes - BLANK_BYTES)) {
      throw new GantryError('MESSAGE', `the record at ${physicalOffset} has ${totalSize} bytes, too many for an entry`);
    }
    if (this.#written + this.#buffered + size + BLANK_BYTES > this.#fileBytes) this.nextFile();
    const at = this.#reserve(size);
    const pos = this.#base + this.#written + at;
    if (head > 0) writeEntryHead(this.#view, at, this.records, 0, pos, size);
    this.#buffer.set(bytes, at + head);
    placeMoved(record, this.#buffer, at + head, pos + head, this.#view);
    this.records++;
    return pos + head;
  }

  /** Makes the current file durable. */
  finish(): void {
    const file = this.#write();
    file.truncateSync(this.#fileBytes);
    file.syncSync();
    this.#fs.syncDirectory(dirname(this.#path));
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  /** Ends the current file with a filler, and makes it durable. */
  nextFile(): void {
    const at = this.#reserve(BLANK_BYTES);
    writeFiller(this.#view, at, this.#fileBytes - this.#written - at, this.#headBytes > 0);
    this.finish();
    this.close();
    this.#base += this.#fileBytes;
    this.#written = 0;
  }

  #reserve(size: number): number {
    if (this.#buffered + size > this.#buffer.length) this.#write();
    if (size > this.#buffer.length) {
      this.#buffer = new Uint8Array(size);
      this.#view = viewOf(this.#buffer);
    }
    this.#buffered += size;
    return this.#buffered - size;
  }

  #write(): FileHandle {
    if (this.#file === undefined) {
      this.#path = this.#pathOf(this.#base);
      this.#file = this.#fs.open(this.#path, 'create');
    }
    this.#file.writeSync(this.#buffer, 0, this.#buffered, this.#written);
    this.#written += this.#buffered;
    this.#buffered = 0;
    return this.#file;
  }
}
