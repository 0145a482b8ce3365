// Remembers in `<root>/gantry/checked.json` which parts of the log a start has checked for damage. The check comes
// before every other change on disk, and can take minutes. Without this note, a start that is killed meanwhile would
// begin it again each time. Only a slow check writes the file, and the end of the recovery removes it.
// A restore writes it too, for the records that it has checked before the first start (check-ahead.ts).
//
//   {"key":"<physicMsgTimestamp> <how thoroughly records are checked>","ranges":[[from,to]]}

import { unlessFailing } from '../../../common/index.ts';
import { type FileSystem, readWhole, removeDurably, writeWhole } from '../../../io/index.ts';
import type { Verify } from '../../../message/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';

/** A range reaches from the start of one intact record or file to the start of a later intact record. */
type Range = [from: number, to: number];

export class CheckedRanges {
  readonly #fs: FileSystem;
  readonly #folder: string;
  readonly #path: string;
  readonly #key: string;
  /** The ranges are sorted, and none touches the next. */
  #ranges: Range[] = [];
  /** Whether an earlier start has left ranges. */
  readonly isResumed: boolean;

  /** A note is ignored if the log has got new records since, or if it was checked in another way. */
  constructor(fs: FileSystem, root: string, checkpoint: StoreCheckpoint, verify: Verify) {
    const key = `${checkpoint.physicMsgTimestamp} ${verify}`;
    this.#fs = fs;
    this.#folder = `${root}/gantry`;
    this.#path = `${this.#folder}/checked.json`;
    this.#key = key;
    const bytes = readWhole(fs, this.#path);
    try {
      const saved = bytes === undefined ? undefined : JSON.parse(Buffer.from(bytes).toString());
      if (saved?.key === key) for (const [from, to] of saved.ranges as Range[]) this.#add(from, to);
    } catch {
      // The file is not synced, so a power failure may have torn it. The log is checked again then.
    }
    this.isResumed = this.#ranges.length > 0;
  }

  /** Returns the end of the checked range that holds `offset`, or `offset` itself if none does. */
  behind(offset: number): number {
    return this.#ranges.find(([from, to]) => from <= offset && offset < to)?.[1] ?? offset;
  }

  /** Adds a range and saves the note. If the disk refuses that, the start goes on without it. */
  save(from: number, to: number): void {
    this.#add(from, to);
    unlessFailing(() => {
      this.#fs.makeDirectory(this.#folder);
      writeWhole(this.#fs, `${this.#path}.tmp`, JSON.stringify({ key: this.#key, ranges: this.#ranges }));
      this.#fs.rename(`${this.#path}.tmp`, this.#path);
    });
  }

  /** Removes the note durably. Call this before the log changes. @throws GantryError IO. */
  remove(): void {
    removeDurably(this.#fs, this.#path);
  }

  #add(from: number, to: number): void {
    const touched = this.#ranges.filter((range) => range[0] <= to && from <= range[1]);
    const joined: Range = [Math.min(from, touched[0]?.[0] ?? from), Math.max(to, touched.at(-1)?.[1] ?? to)];
    this.#ranges = [...this.#ranges.filter((range) => !touched.includes(range)), joined].sort((a, b) => a[0] - b[0]);
  }
}
