// A small text file in which a replica keeps what it must not forget: its epochs, its vote, its id.

import { dirname } from 'node:path';
import { GantryError } from '../common/index.ts';
import type { FileSystem } from './file-system.ts';
import { makeDirectoryDurably, readWhole, saveDurably, withFile, writeWhole } from './whole-file.ts';

export class StateFile {
  readonly path: string;
  /** If a save was interrupted, only the backup may exist. It holds the text from before that save. */
  readonly backupPath: string;
  readonly #fs: FileSystem;

  constructor(fs: FileSystem, path: string) {
    this.#fs = fs;
    this.path = path;
    this.backupPath = `${path}.bak`;
  }

  /** Returns undefined if there is no such file. @throws GantryError IO */
  read(path: string = this.path): string | undefined {
    const bytes = readWhole(this.#fs, path);
    return bytes && Buffer.from(bytes).toString();
  }

  /** Replaces the text, durably. On a full disk it uses the space of the backup. @throws GantryError IO, DISK_FULL */
  save(text: string): void {
    const fs = this.#fs;
    makeDirectoryDurably(fs, dirname(this.path));
    try {
      saveDurably(fs, this.path, text);
    } catch (error) {
      const isFull = error instanceof GantryError && error.code === 'DISK_FULL';
      if (!isFull || [this.path, this.backupPath].some((path) => fs.stat(path) === undefined)) throw error;
      this.#saveOverBackup(Buffer.from(text));
    }
  }

  /** The first save leaves no backup. This makes one, so that later saves succeed on a full disk. */
  reserveSpace(): void {
    if (this.#fs.stat(this.backupPath) === undefined) writeWhole(this.#fs, this.backupPath, this.read() ?? '', true);
  }

  /** The two files swap their names. At every moment one of them is intact. */
  #saveOverBackup(content: Buffer): void {
    const [fs, fresh] = [this.#fs, `${this.path}.tmp`];
    fs.rename(this.backupPath, fresh);
    withFile(fs, fresh, 'write', (file) => {
      file.writeSync(content, 0, content.length, 0);
      file.truncateSync(content.length);
      file.syncSync();
    });
    fs.rename(this.path, this.backupPath);
    fs.rename(fresh, this.path);
    fs.syncDirectory(dirname(this.path));
  }
}
