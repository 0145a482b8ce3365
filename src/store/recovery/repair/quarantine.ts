// Keeps the damaged bytes that a repair replaces, in `<root>/gantry/mended`, so that their cause can be looked into.

import type { Clock } from '../../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, writeWhole } from '../../../io/index.ts';
import { segmentName } from '../../log/segment/index.ts';

/** Beyond these limits, the oldest files are removed. */
export const MAX_KEPT_BYTES: number = 64 * 1024 * 1024;
export const MAX_KEPT_FILES = 1000;

export class Quarantine {
  readonly folder: string;
  readonly #fs: FileSystem;
  readonly #clock: Clock;
  /** The lengths of the files by their names, oldest first. The folder is read at the first repair. */
  #sizes: Map<string, number> | undefined;

  constructor(fs: FileSystem, clock: Clock, root: string) {
    this.folder = `${root}/gantry/mended`;
    this.#fs = fs;
    this.#clock = clock;
  }

  /** Returns the path of the new file. @throws GantryError IO, DISK_FULL. */
  keep(offset: number, bytes: Uint8Array): string {
    const fs = this.#fs;
    const folder = this.folder;
    makeDirectoryDurably(fs, folder);
    const sizeOf = (name: string): [string, number] => [name, fs.stat(`${folder}/${name}`)?.size ?? 0];
    this.#sizes ??= new Map(fs.list(folder).sort().map(sizeOf));
    let total = bytes.length;
    for (const size of this.#sizes.values()) total += size;
    for (const [name, size] of this.#sizes) {
      if (total <= MAX_KEPT_BYTES && this.#sizes.size < MAX_KEPT_FILES) break;
      fs.remove(`${folder}/${name}`);
      this.#sizes.delete(name);
      total -= size;
    }
    const name = `${this.#clock.now()}-${segmentName(offset)}`;
    this.#sizes.set(name, bytes.length);
    writeWhole(fs, `${folder}/${name}`, bytes);
    return `${folder}/${name}`;
  }
}
