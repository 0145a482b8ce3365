// Reads the log's bytes as they are, for replicas: from memory near the end, otherwise from disk. Disk reads share the
// budget of all reads of old messages, so a replica that is far behind does not slow senders down.

import { GantryError } from '../../common/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';

/** Called with the number of bytes that were read from disk. The bytes were read even if the error is STORE_DAMAGED. */
export type RawRead = (error: GantryError | undefined, length: number) => void;

export class RawReader {
  readonly #log: CommitLog;

  constructor(log: CommitLog) {
    this.#log = log;
  }

  /** See `MessageStore.readRaw`. */
  read(offset: number, target: Uint8Array, done: RawRead, isPaced = true): number {
    const copied = this.#copyFromMemory(offset, target);
    if (copied > 0 || offset >= this.#log.committed || target.length === 0) return copied;
    this.#readFromDisk(offset, target, done, isPaced);
    return -1;
  }

  #copyFromMemory(offset: number, target: Uint8Array): number {
    const end = Math.min(this.#log.committed, offset + target.length);
    let at = offset;
    while (at < end) {
      const chunk = this.#log.chunkAt(at);
      if (chunk === undefined) break;
      const from = at - chunk.start;
      const length = Math.min(chunk.used - from, end - at);
      target.set(chunk.bytes.subarray(from, from + length), at - offset);
      at += length;
    }
    return at - offset;
  }

  #readFromDisk(offset: number, target: Uint8Array, done: RawRead, isPaced: boolean): void {
    const log = this.#log;
    const { fileSize, truncations } = log;
    if (offset < log.minimum) {
      const error = new GantryError('REMOVED', `the log begins at ${log.minimum}, and ${offset} was asked for`);
      void Promise.resolve().then(() => done(error, 0));
      return;
    }
    const fileEnd = (Math.floor(offset / fileSize) + 1) * fileSize;
    const length = Math.min(target.length, fileEnd - offset, log.committed - offset);
    const ended = (error: GantryError | undefined): void => {
      // The bytes may be those from before the truncation. No replica may get them.
      const isTruncated = log.truncations !== truncations;
      const reason = isTruncated
        ? new GantryError('REMOVED', `the log was truncated while it was read at ${offset}`)
        : error;
      done(reason, reason === undefined || reason.code === 'STORE_DAMAGED' ? length : 0);
    };
    const { guard } = log.reads;
    if (guard !== undefined) guard.read(offset, target.subarray(0, length), isPaced, ended);
    else log.reads.readStored(offset, target.subarray(0, length), isPaced, ended);
  }
}
