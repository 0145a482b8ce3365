// Makes the truncations of many queues durable together, off the event loop.
//
// If the process is killed before that, the next start reads the zeros and has nothing to truncate. A power failure
// could then bring the old units back. So a note exists while zeros are not durable, and a start that finds it syncs
// the last file of every queue. The note itself needs no sync, since it matters only if the machine keeps running.

import { mark, promised } from '../../../common/index.ts';
import { type DiskDependencies, writeWhole } from '../../../io/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';
import type { ConsumeQueue } from './consume-queue.ts';
import type { QueueFolders } from './queue-folders.ts';
import { UnsyncedFiles } from './unsynced-files.ts';

const SYNC_LANES = 16;
const PROGRESS_MS = 2000;

export class PendingTruncations {
  readonly #deps: DiskDependencies;
  readonly #note: string;
  readonly #files: UnsyncedFiles<ConsumeQueue>;
  #isNoted = false;

  constructor(deps: DiskDependencies, folders: QueueFolders, note: string) {
    this.#deps = deps;
    this.#note = note;
    this.#files = new UnsyncedFiles({ ...deps, folders });
  }

  /** Takes over what a killed process has left unsynced. */
  load(queues: Iterable<ConsumeQueue>): void {
    this.#isNoted = this.#deps.fs.stat(this.#note) !== undefined;
    if (!this.#isNoted) return;
    mark('a start finds unsynced truncations');
    for (const queue of queues) if (queue.files.length > 0) this.add(queue.files.at(-1)!, queue);
  }

  /** Call this before the zeros are written. @throws GantryError IO, DISK_FULL. */
  add(file: SegmentFile, queue: ConsumeQueue): void {
    if (!this.#isNoted) writeWhole(this.#deps.fs, this.#note, '');
    this.#isNoted = true;
    this.#files.add(file, queue);
  }

  forget(file: SegmentFile): void {
    this.#files.forget(file);
  }

  /** @throws GantryError IO, DISK_FULL. */
  async sync(): Promise<void> {
    if (!this.#isNoted) return;
    const { clock, fs, logger } = this.#deps;
    const files = this.#files;
    const timer = clock.every(PROGRESS_MS, () => logger.info(`${files.left} truncated queues are still to be synced`));
    try {
      while (files.all().size > 0) await promised((done) => files.sync([...files.all()], SYNC_LANES, done, []));
    } finally {
      timer.cancel();
    }
    fs.remove(this.#note);
    this.#isNoted = false;
  }
}
