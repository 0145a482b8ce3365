// The file gantry/replica lets a replica distinguish its own store from an empty one and from a copy, such as a
// restored backup (docs/formats/replication.md). The file holds the number and the birth time that the file system gave
// to this very file. A copy of the file gets different ones, which no longer match its content. A snapshot of the whole
// disk keeps both, and is not noticed.

import { type FileSystem, makeDirectoryDurably, readWhole, writeWhole } from '../../../io/index.ts';

/** A store with a fixed role remembers this about its past. */
export interface Origin {
  /** Whether the store last ran as a master. */
  readonly isMaster: boolean;
  /**
   * Where the log ended when a master started on this store and found it empty or a copy. Slaves may have messages past
   * this offset.
   */
  readonly foundAt: number;
  /** The offsets at which this master continued after a crash or a promotion. The oldest comes first. */
  readonly forks: readonly number[];
}

const CONTENT = /^file=(.+)\nmaster=(true|false)\nfoundAt=(\d+)\nforks=([\d,]*)\n$/;

/**
 * Makes a store that was built from another's log count as a copy of that other store.
 * @throws GantryError IO, DISK_FULL
 */
export function markAsCopy(fs: FileSystem, root: string): void {
  makeDirectoryDurably(fs, `${root}/gantry`);
  writeWhole(fs, `${root}/gantry/replica`, 'file=restored\nmaster=false\nfoundAt=0\nforks=\n', true);
  fs.syncDirectory(`${root}/gantry`);
}

export class ReplicaIdentity {
  readonly #fs: FileSystem;
  readonly #folder: string;
  readonly #path: string;

  constructor(fs: FileSystem, root: string) {
    this.#fs = fs;
    this.#folder = `${root}/gantry`;
    this.#path = `${this.#folder}/replica`;
  }

  /**
   * Differs between any two copies of the file, also where files have no birth time. It is undefined without a file.
   */
  get identity(): string | undefined {
    const stat = this.#fs.stat(this.#path);
    return stat && `${this.#identityOf(this.#path)}-${stat.modifiedMs}`;
  }

  /** Returns undefined if the file is missing, damaged or a copy. @throws GantryError IO */
  read(): Origin | undefined {
    const text = Buffer.from(readWhole(this.#fs, this.#path) ?? []).toString();
    const [, identity, isMaster, foundAt, forks = ''] = CONTENT.exec(text) ?? [];
    if (identity === undefined || identity !== this.#identityOf(this.#path)) return undefined;
    return {
      isMaster: isMaster === 'true',
      foundAt: Number(foundAt),
      forks: forks.split(',').filter(Boolean).map(Number),
    };
  }

  /**
   * Writes a new file each time, which gets a new identity. So an older content that is copied over it is recognised as
   * a copy. @throws GantryError
   */
  write({ isMaster, foundAt, forks }: Origin): void {
    const fs = this.#fs;
    const fresh = `${this.#path}.tmp`;
    makeDirectoryDurably(fs, this.#folder);
    writeWhole(fs, fresh, '');
    const fill = (path: string): void => {
      const text = `file=${this.#identityOf(path)}\nmaster=${isMaster}\nfoundAt=${foundAt}\nforks=${forks}\n`;
      writeWhole(fs, path, text, true);
    };
    fill(fresh);
    fs.rename(fresh, this.#path);
    fs.syncDirectory(this.#folder);
    // NTFS gives a renamed file the birth time of the one that it replaces.
    if (this.read() === undefined) fill(this.#path);
  }

  #identityOf(path: string): string {
    const stat = this.#fs.stat(path);
    return `${stat?.id}-${stat?.bornMs ?? 0}`;
  }
}
