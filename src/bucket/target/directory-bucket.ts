// A bucket that is a directory, on another disk or on NFS. An object is a file. It is written and synced under a name
// in `.partial`, and only then given its own, so that it appears whole or not at all.

import { posix } from 'node:path';
import { type Clock, errorText, GantryError, type Random } from '../../common/index.ts';
import { type Done, type FileHandle, type FileSystem, makeDirectoryDurably } from '../../io/index.ts';
import {
  type Bucket,
  type BucketCounts,
  BucketError,
  type ByteRange,
  checkKey,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
  type PutOptions,
  pageOf,
  partsOf,
  zeroCounts,
} from './bucket.ts';

export interface DirectoryBucketDependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
}

const PARTIAL = '.partial';
/** A partial file of this age was left by a writer that was killed. */
const ABANDONED_MS = 3_600_000;
const REFUSALS = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST']);

export class DirectoryBucket implements Bucket {
  readonly url: string;
  readonly counts: BucketCounts = zeroCounts();
  readonly #root: string;
  readonly #deps: DirectoryBucketDependencies;
  #rootWasSeen = false;
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  /** The directory is made by the first `put`. */
  constructor(root: string, deps: DirectoryBucketDependencies) {
    this.#root = root.replace(/(?<=.)\/+$/, '');
    this.url = `file://${this.#root.startsWith('/') ? '' : '/'}${this.#root}`;
    this.#deps = deps;
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array> {
    this.counts.gets++;
    return this.#request('read', key, async () => {
      const path = this.#pathOf(key);
      const file = this.#openIfThere(path);
      if (file === undefined) throw new BucketError('missing', `${this.url}/${key} is missing`);
      try {
        const start = range?.start ?? 0;
        const length = Math.max(0, Math.min(file.size() - start, range?.length ?? Number.POSITIVE_INFINITY));
        const bytes = await readAt(file, start, length);
        this.counts.bytesRead += bytes.length;
        return bytes;
      } finally {
        file.close();
      }
    });
  }

  put(key: string, body: Uint8Array | readonly Uint8Array[], options: PutOptions = {}): Promise<boolean> {
    this.counts.puts++;
    return this.#request('write', key, async () => {
      const { fs, random } = this.#deps;
      const path = this.#pathOf(key);
      const folder = posix.dirname(path);
      makeDirectoryDurably(fs, folder);
      makeDirectoryDurably(fs, `${this.#root}/${PARTIAL}`);
      this.#rootWasSeen = true;
      this.#sweep();
      const partial = `${this.#root}/${PARTIAL}/${random.int(2 ** 30)}-${random.int(2 ** 30)}-${this.counts.puts}`;
      let stored = true;
      try {
        const size = await writeSynced(fs, partial, partsOf(body));
        if (options.ifAbsent) stored = this.#nameIfAbsent(partial, path);
        else fs.rename(partial, path);
        if (stored) this.counts.bytesWritten += size;
      } finally {
        fs.remove(partial);
      }
      // An object that was found may be from an attempt that failed just here, so its name is synced as well.
      await later((done) => fs.syncDirectoryLater(folder, done));
      return stored;
    });
  }

  list(prefix: string, options: ListOptions = {}): Promise<ListPage> {
    this.counts.lists++;
    return this.#request('list', prefix, async () => {
      const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1);
      if (folder !== '') checkKey(this.url, folder.slice(0, -1));
      const sizes = new Map<string, number>();
      this.#collect(folder, prefix, options.page ?? options.after ?? '', sizes);
      const { keys, next } = pageOf(sizes.keys(), prefix, options, MAX_PAGE_OBJECTS);
      return { objects: keys.map((key) => ({ key, size: sizes.get(key)! })), next };
    });
  }

  delete(key: string): Promise<void> {
    this.counts.deletes++;
    return this.#request('remove', key, async () => {
      const path = this.#pathOf(key);
      if (this.#deps.fs.stat(path) !== undefined) await later((done) => this.#deps.fs.removeLater(path, done));
    });
  }

  close(): void {}

  #pathOf(key: string): string {
    checkKey(this.url, key);
    return `${this.#root}/${key}`;
  }

  #openIfThere(path: string): FileHandle | undefined {
    try {
      return this.#deps.fs.open(path, 'read');
    } catch (error) {
      if (this.#deps.fs.stat(path) === undefined) return undefined;
      throw error;
    }
  }

  /** Without hard links, the look and the rename are two steps, between which only another process can come. */
  #nameIfAbsent(partial: string, path: string): boolean {
    const { fs } = this.#deps;
    const linked = fs.link?.(partial, path) ?? 'unsupported';
    if (linked !== 'unsupported') return linked === 'linked';
    if (fs.stat(path) !== undefined) return false;
    fs.rename(partial, path);
    return true;
  }

  /**
   * Adds the files below `folder` that can be on the page. A folder's keys go on with `/`, so they can sort after those
   * of a neighbour whose name begins with the folder's. The walk therefore ends only at a name that sorts after all
   * the keys of a page that is full.
   */
  #collect(folder: string, prefix: string, after: string, sizes: Map<string, number>): void {
    const { fs } = this.#deps;
    let highest = '';
    let files = 0;
    for (const name of fs.list(`${this.#root}/${folder}`.slice(0, -1)).sort()) {
      const key = folder + name;
      if (name.startsWith('.') || !key.startsWith(prefix)) continue;
      if (key <= after && !after.startsWith(key)) continue;
      if (files > MAX_PAGE_OBJECTS && key > highest) return;
      const stat = fs.stat(`${this.#root}/${key}`);
      if (stat?.isDirectory) this.#collect(`${key}/`, prefix, after, sizes);
      else if (stat !== undefined && key > after) {
        sizes.set(key, stat.size);
        highest = key;
        files++;
      }
    }
  }

  #sweep(): void {
    const { fs, clock } = this.#deps;
    if (clock.monotonic() < this.#nextSweepAt) return;
    this.#nextSweepAt = clock.monotonic() + ABANDONED_MS;
    for (const name of fs.list(`${this.#root}/${PARTIAL}`)) {
      const path = `${this.#root}/${PARTIAL}/${name}`;
      if (clock.now() - (fs.stat(path)?.modifiedMs ?? 0) > ABANDONED_MS) fs.remove(path);
    }
  }

  async #request<T>(action: string, key: string, run: () => Promise<T>): Promise<T> {
    try {
      // A directory that has vanished was most likely unmounted. It must neither look empty nor be made anew.
      if (this.#deps.fs.stat(this.#root) !== undefined) this.#rootWasSeen = true;
      else if (this.#rootWasSeen) throw new Error('the directory is gone. Is its disk still mounted?');
      return await run();
    } catch (error) {
      if (error instanceof BucketError) throw error;
      this.counts.failures++;
      const text = `cannot ${action} ${this.url}/${key}: ${errorText(error)}`;
      throw new BucketError(faultOfDisk(error), text, { cause: error });
    }
  }
}

function faultOfDisk(error: unknown): 'full' | 'refusing' | 'away' {
  if (!(error instanceof GantryError)) return 'away';
  if (error.code === 'DISK_FULL') return 'full';
  return REFUSALS.has((error.cause as NodeJS.ErrnoException | undefined)?.code ?? '') ? 'refusing' : 'away';
}

function later(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => start((error) => (error === undefined ? resolve() : reject(error))));
}

async function readAt(file: FileHandle, start: number, length: number): Promise<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(length);
  let filled = 0;
  while (filled < length) {
    const got = await new Promise<number>((resolve, reject) =>
      file.read(bytes, filled, length - filled, start + filled, (error, n) => (error ? reject(error) : resolve(n))),
    );
    if (got === 0) break;
    filled += got;
  }
  return bytes.subarray(0, filled);
}

/** Returns the size of the file. */
async function writeSynced(fs: FileSystem, path: string, parts: readonly Uint8Array[]): Promise<number> {
  const file = fs.open(path, 'create');
  try {
    let size = 0;
    for (const part of parts) {
      if (part.length > 0) await later((done) => file.write(part, 0, part.length, size, done));
      size += part.length;
    }
    await later((done) => file.sync(done));
    return size;
  } finally {
    file.close();
  }
}
