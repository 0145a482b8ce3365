// Queues can be stored in files, in RocksDB, or on both of these sides. Notes in `<root>/gantry` record which sides can
// be trusted. A store that never had RocksDB has no such notes.

import { attempt } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, saveDurably } from '../../io/index.ts';
import type { QueueSide } from '../consume-queue/index.ts';

/** A side that is listed neither in `whole` nor in `filling` is outdated, and none of its units is trusted. */
export interface QueueSides {
  /** These sides have all units, apart from the newest ones that a crash may have lost. */
  whole: QueueSide[];
  /** The units of this side are right, but some are still to be copied. */
  filling?: QueueSide | undefined;
  /** These sides gave out offsets or served reads. */
  inUse: QueueSide[];
  /** Light queues went to RocksDB only. */
  filesLackLight: boolean;
}

/** Returns undefined if the file is missing or unreadable. The note is meaningless if a Java broker has run since. */
export function readQueueSides(fs: FileSystem, root: string): QueueSides | undefined {
  const bytes = readWhole(fs, `${root}/gantry/queue-sides.json`);
  return attempt(() => {
    const sides = JSON.parse(Buffer.from(bytes ?? []).toString()) as QueueSides;
    return Array.isArray(sides.whole) && Array.isArray(sides.inUse) ? sides : undefined;
  });
}

export function saveQueueSides(fs: FileSystem, root: string, sides: QueueSides): void {
  saveDurably(fs, `${root}/gantry/queue-sides.json`, JSON.stringify(sides));
}

/** While this file exists, a start builds the database of the queues again. */
export class DamageNote {
  readonly #fs: FileSystem;
  readonly #folder: string;
  readonly #path: string;

  constructor(fs: FileSystem, root: string) {
    this.#fs = fs;
    this.#folder = `${root}/gantry`;
    this.#path = `${this.#folder}/queue-database-damaged`;
  }

  get exists(): boolean {
    return this.#fs.stat(this.#path) !== undefined;
  }

  write(reason: string): void {
    makeDirectoryDurably(this.#fs, this.#folder);
    saveDurably(this.#fs, this.#path, reason);
  }

  remove(): void {
    if (!this.exists) return;
    this.#fs.remove(this.#path);
    this.#fs.syncDirectory(this.#folder);
  }
}
