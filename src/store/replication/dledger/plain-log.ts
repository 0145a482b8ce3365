// A store that was upgraded to DLedger in place begins with its plain log, which has no entries and which DLedger does
// not replicate. Once that part has expired, the log looks like one that never had it. So a small file remembers where
// the plain log ended.

import type { Logger } from '../../../common/index.ts';
import { type FileSystem, StateFile } from '../../../io/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';

export class PlainLog {
  readonly #log: CommitLog;
  readonly #file: StateFile;
  #expiredTo = 0;

  constructor(fs: FileSystem, folder: string, log: CommitLog) {
    this.#log = log;
    this.#file = new StateFile(fs, `${folder}/gantry-plain-expired`, 'never');
  }

  load(logger: Logger): void {
    this.#expiredTo = this.#file.load(Number, (problem) => logger.warn(problem)) ?? 0;
  }

  /** Returns undefined if there was no plain log, or if it has expired. `beginIndex` is that of the oldest entry. */
  state(beginIndex: () => number): 'present' | 'missing' | undefined {
    const { minimum, entriesFrom } = this.#log;
    if (minimum < entriesFrom) return 'present';
    const hasExpired = entriesFrom > 0 || minimum === this.#expiredTo;
    return !hasExpired && minimum > 0 && beginIndex() === 0 ? 'missing' : undefined;
  }

  /** Saves the plain log's end once retention has removed all of it. @throws GantryError IO, DISK_FULL. */
  saveIfExpired(): void {
    const { entriesFrom, minimum } = this.#log;
    if (entriesFrom === 0 || minimum < entriesFrom || entriesFrom === this.#expiredTo) return;
    this.#file.save(`${entriesFrom}\n`);
    this.#expiredTo = entriesFrom;
  }
}
