// A message log in one file and about a hundred lines. It shows the idea of `src/store` with everything else left out.
// Read it before the store. Each part names the file of the store that does the same.
//
//   node dist/examples/tiny-log.js [file]
//
// The file is a row of records:     length u32 | CRC-32 of the payload u32 | payload
// Messages are numbered 0, 1, 2, … in the order of the file. Their positions are not stored anywhere.

import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';

const HEAD_BYTES = 8;
/** The index holds the position of every 16th message. */
const INDEX_EVERY = 16;
/** The largest payload. A greater length in the file means damage. */
const MAX_BYTES = 1024 * 1024;

// The CRC tells a whole record from one that a crash left half written. See src/common/crc32.ts, which is faster.
const TABLE = Uint32Array.from({ length: 256 }, (_, n) => {
  let c = n;
  for (let bit = 0; bit < 8; bit++) c = c & 1 ? (c >>> 1) ^ 0xedb88320 : c >>> 1;
  return c >>> 0;
});

export function crc32(bytes: Uint8Array): number {
  let c = 0xffffffff;
  for (const byte of bytes) c = TABLE[(c ^ byte) & 0xff]! ^ (c >>> 8);
  return (c ^ 0xffffffff) >>> 0;
}

export class TinyLog {
  readonly #fd: number;
  /**
   * Positions of the messages 0, 16, 32, … See src/store/derived/consume-queue/, which has an entry for each message of
   * a queue.
   */
  readonly #index: number[] = [];
  #count = 0;
  #end = 0;

  /** Opens a log, or creates it. A record that a crash left half written is cut off. */
  constructor(path: string) {
    const made = !fs.existsSync(path);
    this.#fd = fs.openSync(path, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o644);
    // After a power cut a new file may be missing unless its folder was synced too. See makeDirectoryDurably in src/io.
    if (made) syncFolderOf(path);
    this.#recover();
  }

  /** Number of messages; the next one gets this number. */
  get count(): number {
    return this.#count;
  }

  /**
   * Adds a message and returns its number. It survives a crash of the process, but not yet one of the machine
   * (ASYNC_FLUSH). See src/store/write/put/message-appender.ts and src/store/log/commit-log/commit-log.ts, which write
   * many messages at once.
   */
  append(payload: Uint8Array): number {
    if (payload.length === 0 || payload.length > MAX_BYTES) throw new RangeError(`1 to ${MAX_BYTES} bytes, please`);
    const record = Buffer.alloc(HEAD_BYTES + payload.length);
    record.writeUInt32BE(payload.length, 0);
    record.writeUInt32BE(crc32(payload), 4);
    record.set(payload, HEAD_BYTES);
    for (let done = 0; done < record.length;) {
      done += fs.writeSync(this.#fd, record, done, record.length - done, this.#end + done);
    }
    return this.#add(record.length);
  }

  /**
   * After this, all messages so far survive a power cut (SYNC_FLUSH). See src/store/write/pipeline/, where many messages
   * share a sync. If it fails, stop writing: a later sync may succeed although the data of the first one is lost.
   */
  sync(): void {
    fs.fdatasyncSync(this.#fd);
  }

  /**
   * The message with this number, if there is one. Starts at the nearest position in the index. See src/store/read/.
   */
  read(number: number): Buffer | undefined {
    if (!Number.isInteger(number) || number < 0 || number >= this.#count) return undefined;
    let at = this.#index[Math.floor(number / INDEX_EVERY)]!;
    for (let n = number - (number % INDEX_EVERY); n < number; n++) at += HEAD_BYTES + this.#head(at)!.length;
    return this.#payload(at);
  }

  close(): void {
    fs.closeSync(this.#fd);
  }

  /**
   * Reads the whole log to find its end and to build the index.
   * See src/store/recovery/startup/, where a checkpoint says from where on it must read.
   */
  #recover(): void {
    for (;;) {
      const payload = this.#payload(this.#end);
      if (payload === undefined) break;
      this.#add(HEAD_BYTES + payload.length);
    }
    // Old records behind the end must go, or they would count again once new ones reach them. See scan-log.ts,
    // save-truncated.ts.
    if (fs.fstatSync(this.#fd).size === this.#end) return;
    fs.ftruncateSync(this.#fd, this.#end);
    fs.fdatasyncSync(this.#fd);
  }

  #add(bytes: number): number {
    if (this.#count % INDEX_EVERY === 0) this.#index.push(this.#end);
    this.#end += bytes;
    return this.#count++;
  }

  /** Length and CRC of the record at a position; undefined at the end of the file. */
  #head(at: number): { length: number; crc: number } | undefined {
    const head = Buffer.alloc(HEAD_BYTES);
    if (fs.readSync(this.#fd, head, 0, HEAD_BYTES, at) < HEAD_BYTES) return undefined;
    return { length: head.readUInt32BE(0), crc: head.readUInt32BE(4) };
  }

  /** The payload of the record at a position; undefined if it is not whole. See src/message/record-reader.ts. */
  #payload(at: number): Buffer | undefined {
    const head = this.#head(at);
    if (head === undefined || head.length > MAX_BYTES) return undefined;
    const payload = Buffer.alloc(head.length);
    if (fs.readSync(this.#fd, payload, 0, head.length, at + HEAD_BYTES) < head.length) return undefined;
    // A page that never reached the disk is all zeros, which would look like an empty record with the right CRC.
    return crc32(payload) === head.crc && head.length > 0 ? payload : undefined;
  }
}

function syncFolderOf(path: string): void {
  if (process.platform === 'win32') return;
  const fd = fs.openSync(dirname(path), fs.constants.O_RDONLY);
  fs.fsyncSync(fd);
  fs.closeSync(fd);
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const log = new TinyLog(process.argv[2] ?? './tiny.log');
  const number = log.append(Buffer.from(`hello, ${new Date().toISOString()}`));
  log.sync();
  console.log(`message ${number} of ${log.count} is safe: ${log.read(number)}`);
  log.close();
}
