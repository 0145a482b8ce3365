// A small text file in which a server keeps what it must not forget: its epochs, its vote, its deletions, a plan that a
// crash may interrupt. RocketMQ's tables, which people edit too, are read by json-file.ts.

import { dirname } from 'node:path';
import { errorText, GantryError } from '../common/index.ts';
import { syncFile, syncFolder, writeAt } from './async-file.ts';
import type { FileSystem } from './file-system.ts';
import {
  makeDirectoryDurably,
  readWhole,
  replaceWhole,
  saveDurably,
  withFile,
  withFileAsync,
  writeWhole,
} from './whole-file.ts';

/**
 * Says when the text from before the last save is read, which is kept in `<path>.bak`. An interrupted save may leave
 * only that backup. It is safe to use then, because nobody was told of the save. It may stand in for a corrupt file only
 * if an older state is better than none.
 */
export type BackupUse = 'never' | 'if missing' | 'if missing or corrupt';

export class StateFile {
  readonly path: string;
  readonly #fs: FileSystem;
  readonly #backupUse: BackupUse;
  /** The file, and its backup if it keeps one. */
  readonly #paths: readonly string[];

  constructor(fs: FileSystem, path: string, backupUse: BackupUse) {
    this.#fs = fs;
    this.path = path;
    this.#backupUse = backupUse;
    this.#paths = backupUse === 'never' ? [path] : [path, `${path}.bak`];
  }

  get exists(): boolean {
    return this.#paths.some((path) => this.#fs.stat(path) !== undefined);
  }

  /**
   * Returns what `parse` makes of the text, or undefined if there is no usable file. If `parse` throws, `corrupt` gets
   * the path and the reason, as the beginning of a sentence. It may throw too.
   * @throws GantryError IO
   */
  load<T>(parse: (text: string) => T, corrupt: (problem: string) => void): T | undefined {
    for (const path of this.#paths) {
      const bytes = readWhole(this.#fs, path);
      if (bytes === undefined) continue;
      try {
        return parse(Buffer.from(bytes).toString());
      } catch (error) {
        corrupt(`${path} is corrupt (${errorText(error)})`);
        if (this.#backupUse !== 'if missing or corrupt') break;
      }
    }
    return undefined;
  }

  /** Replaces the text, durably. On a full disk it uses the space of the backup. @throws GantryError IO, DISK_FULL */
  save(text: string): void {
    const fs = this.#fs;
    makeDirectoryDurably(fs, dirname(this.path));
    if (this.#backupUse === 'never') return replaceWhole(fs, this.path, text);
    try {
      saveDurably(fs, this.path, text);
    } catch (error) {
      const isFull = error instanceof GantryError && error.code === 'DISK_FULL';
      if (!isFull || this.#paths.some((path) => fs.stat(path) === undefined)) throw error;
      this.#saveOverBackup(Buffer.from(text));
    }
  }

  /**
   * Works like `save` in a folder that exists, but waits for the disk in a thread. It has a temporary file of its own, so
   * `save` may be called meanwhile. Two of these calls must not overlap. The file stays as it is if `isWanted` returns
   * false once the new text is durable.
   */
  async saveLater(text: string | Buffer, isWanted: () => boolean = () => true): Promise<void> {
    const fs = this.#fs;
    const fresh = `${this.path}.new`;
    await withFileAsync(fs, fresh, 'create', async (file) => {
      file.truncateSync(0);
      await writeAt(file, typeof text === 'string' ? Buffer.from(text) : text, 0);
      await syncFile(file);
    });
    if (!isWanted()) return;
    if (this.#backupUse !== 'never' && fs.stat(this.path) !== undefined) fs.rename(this.path, `${this.path}.bak`);
    fs.rename(fresh, this.path);
    await syncFolder(fs, dirname(this.path));
  }

  /** Removes the file durably, which needs no space. The backup goes first, so that it can't come back. */
  remove(): void {
    if (!this.exists) return;
    for (const path of this.#paths.toReversed()) if (this.#fs.stat(path) !== undefined) this.#fs.remove(path);
    this.#fs.syncDirectory(dirname(this.path));
  }

  /** The first save leaves no backup. This makes one, so that later saves succeed on a full disk. */
  reserveSpace(): void {
    const fs = this.#fs;
    const backup = `${this.path}.bak`;
    if (fs.stat(backup) === undefined) writeWhole(fs, backup, readWhole(fs, this.path) ?? '', true);
  }

  /** The two files swap their names. At every moment one of them is intact. */
  #saveOverBackup(content: Buffer): void {
    const fs = this.#fs;
    const fresh = `${this.path}.tmp`;
    const backup = `${this.path}.bak`;
    fs.rename(backup, fresh);
    withFile(fs, fresh, 'write', (file) => {
      file.writeSync(content, 0, content.length, 0);
      file.truncateSync(content.length);
      file.syncSync();
    });
    fs.rename(this.path, backup);
    fs.rename(fresh, this.path);
    fs.syncDirectory(dirname(this.path));
  }
}
