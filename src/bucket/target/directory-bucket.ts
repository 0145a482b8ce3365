// A bucket that is a directory, on another disk or on NFS. An object is a file. It is written and synced under a
// temporary name in `.partial`, and only then given its real name, so that it appears whole or not at all.

import { posix } from 'node:path';
import { type Clock, durationText, errorText, GantryError, type Random } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { isNoSpace } from '../../io/index.ts';
import {
  type Bucket,
  type BucketCounts,
  BucketError,
  type ByteRange,
  checkKey,
  folderOf,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
  type PutOptions,
  pageOf,
  partsOf,
  type ScanOptions,
  type TakeBytes,
  uniqueName,
  zeroCounts,
} from './bucket.ts';
import { type DirectoryFiles, directoryFilesOf } from './directory-files.ts';

export interface DirectoryBucketDependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
}

const PARTIAL = '.partial';
/** A partial file of this age was left by a writer that was killed. */
const ABANDONED_MS = 3_600_000;
/**
 * A request to a hanging disk holds one of Node's four threads, which the store needs too. So only two run at a time.
 */
const MAX_RUNNING = 2;
/** A request fails if it has not ended after this time, including the time that it waited to start. */
export const MAX_REQUEST_MS = 60_000;
const MAX_REMEMBERED_FOLDERS = 1000;
const REFUSALS = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST']);

export class DirectoryBucket implements Bucket {
  readonly url: string;
  readonly counts: BucketCounts = zeroCounts();
  readonly #root: string;
  readonly #deps: DirectoryBucketDependencies;
  readonly #files: DirectoryFiles;
  /** Each of these starts a request that waits for its turn. The oldest comes first. */
  readonly #waiting = new Set<() => void>();
  readonly #durableFolders = new Set<string>();
  #running = 0;
  #rootWasSeen = false;
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  /** The directory is made by the first `put`. */
  constructor(root: string, deps: DirectoryBucketDependencies) {
    this.#root = root.replace(/(?<=.)\/+$/, '');
    this.url = `file://${this.#root.startsWith('/') ? '' : '/'}${this.#root}`;
    this.#deps = deps;
    this.#files = directoryFilesOf(deps.fs);
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array> {
    this.counts.gets++;
    return this.#request('read', key, async () => {
      const { start = 0, length = Number.POSITIVE_INFINITY } = range ?? {};
      const bytes = await this.#files.read(this.#pathOf(key), start, length);
      if (bytes === undefined) throw new BucketError('missing', `${this.url}/${key} is missing`);
      this.counts.bytesRead += bytes.length;
      return bytes;
    });
  }

  scan(key: string, range: ByteRange, take: TakeBytes, options: ScanOptions = {}): Promise<void> {
    this.counts.gets++;
    return this.#request('read', key, async (isGivenUp) => {
      const takeInTime: TakeBytes = (bytes, at) => {
        this.counts.bytesRead += bytes.length;
        if (!isGivenUp()) take(bytes, at);
      };
      const isThere = await this.#files.scan(this.#pathOf(key), range, takeInTime, options);
      if (!isThere) throw new BucketError('missing', `${this.url}/${key} is missing`);
    });
  }

  put(key: string, body: Uint8Array | readonly Uint8Array[], options: PutOptions = {}): Promise<boolean> {
    const { random } = this.#deps;
    const partial = `${this.#root}/${PARTIAL}/${uniqueName(random)}-${++this.counts.puts}`;
    const parts = partsOf(body).filter((part) => part.length > 0);
    return this.#request('write', key, async (isGivenUp) => {
      const files = this.#files;
      const path = this.#pathOf(key);
      await this.#makeFolder(posix.dirname(partial));
      await this.#makeFolder(posix.dirname(path));
      this.#rootWasSeen = true;
      await this.#sweep();
      let stored = true;
      try {
        await files.write(partial, parts);
        // After a timeout the caller may have reused its buffers, so the file must not get its real name.
        if (isGivenUp()) return false;
        if (options.ifAbsent) stored = await files.nameIfAbsent(partial, path);
        else await files.rename(partial, path);
      } finally {
        await files.remove(partial);
      }
      // The folder is synced even if the object existed, because an earlier attempt may have failed just before this
      // sync.
      await files.syncDirectory(posix.dirname(path));
      if (stored) this.counts.bytesWritten += parts.reduce((sum, part) => sum + part.length, 0);
      return stored;
    });
  }

  list(prefix: string, options: ListOptions = {}): Promise<ListPage> {
    this.counts.lists++;
    return this.#request('list', prefix, async () => {
      const folder = folderOf(prefix);
      if (folder !== '') checkKey(this.url, folder.slice(0, -1));
      const sizes = new Map<string, number>();
      await this.#collect(folder, prefix, options.page ?? options.after ?? '', sizes);
      const { keys, next } = pageOf(sizes.keys(), prefix, options, MAX_PAGE_OBJECTS);
      return { objects: keys.map((key) => ({ key, size: sizes.get(key)! })), next };
    });
  }

  delete(key: string): Promise<void> {
    this.counts.deletes++;
    return this.#request('remove', key, () => this.#files.remove(this.#pathOf(key)));
  }

  close(): void {}

  #pathOf(key: string): string {
    checkKey(this.url, key);
    return `${this.#root}/${key}`;
  }

  /**
   * Makes a folder and its parents in the bucket, with durable names. The name of an existing folder is synced once too, because the
   * process that made it may have been killed before its sync.
   */
  async #makeFolder(folder: string): Promise<void> {
    const files = this.#files;
    const isThere = (await files.stat(folder)) !== undefined;
    if (isThere && (this.#durableFolders.has(folder) || folder.length < this.#root.length)) return;
    if (folder.length < this.#root.length) {
      throw new BucketError('refusing', `there is no folder ${folder}: mount the backup's disk, or create that folder`);
    }
    const parent = posix.dirname(folder);
    if (parent === folder) return;
    await this.#makeFolder(parent);
    if (!isThere) await files.makeDirectory(folder);
    // We may lack the right to open the folder above the bucket, so that folder is synced only if we have just created
    // the bucket's own folder.
    if (!isThere || folder !== this.#root) await files.syncDirectory(parent);
    if (this.#durableFolders.size >= MAX_REMEMBERED_FOLDERS) this.#durableFolders.clear();
    this.#durableFolders.add(folder);
  }

  /**
   * Adds the files below `folder` in the order of their keys, until there is one more than a page holds. The keys in
   * a sub-folder `name` begin with `name/`, which sorts after a neighbour such as `name-1`. So a sub-folder waits in
   * `putOff` until those neighbours have been added.
   */
  async #collect(folder: string, prefix: string, after: string, sizes: Map<string, number>): Promise<void> {
    if (sizes.size > MAX_PAGE_OBJECTS) return;
    const names = await this.#files.list(`${this.#root}/${folder}`.slice(0, -1));
    const putOff: string[] = [];
    for (const name of names.sort()) {
      const key = folder + name;
      if (name.startsWith('.') || !key.startsWith(prefix) || (key <= after && !after.startsWith(key))) continue;
      while (putOff.length > 0 && putOff.at(-1)! < key) await this.#collect(putOff.pop()!, prefix, after, sizes);
      if (sizes.size > MAX_PAGE_OBJECTS) return;
      const stat = await this.#files.stat(`${this.#root}/${key}`);
      if (stat?.isDirectory) putOff.push(`${key}/`);
      else if (stat !== undefined && key > after) sizes.set(key, stat.size);
    }
    while (putOff.length > 0) await this.#collect(putOff.pop()!, prefix, after, sizes);
  }

  /** Removes the partial files that killed writers have left, at most once an hour. */
  async #sweep(): Promise<void> {
    const { clock } = this.#deps;
    if (clock.monotonic() < this.#nextSweepAt) return;
    this.#nextSweepAt = clock.monotonic() + ABANDONED_MS;
    for (const name of await this.#files.list(`${this.#root}/${PARTIAL}`)) {
      const path = `${this.#root}/${PARTIAL}/${name}`;
      const modifiedMs = (await this.#files.stat(path))?.modifiedMs ?? 0;
      if (clock.now() - modifiedMs > ABANDONED_MS) await this.#files.remove(path);
    }
  }

  /**
   * A request that has timed out still counts as running until the disk answers, since it holds a thread until then.
   */
  #request<T>(action: string, key: string, run: (isGivenUp: () => boolean) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let isGivenUp = false;
      const fail = (error: unknown): void => {
        if (error instanceof BucketError || isGivenUp) return reject(error);
        this.counts.failures++;
        const text = `cannot ${action} ${this.url}/${key}: ${errorText(error)}`;
        reject(new BucketError(faultOfDisk(error), text, { cause: error }));
      };
      const timer = this.#deps.clock.after(MAX_REQUEST_MS, () => {
        this.#waiting.delete(start);
        fail(new Error(`no answer from the disk for ${durationText(MAX_REQUEST_MS)}`));
        isGivenUp = true;
      });
      const start = (): void => {
        this.#waiting.delete(start);
        this.#running++;
        this.#requireRoot()
          .then(() => run(() => isGivenUp))
          .then(resolve, fail)
          .finally(() => {
            timer.cancel();
            this.#running--;
            this.#waiting.values().next().value?.();
          });
      };
      if (this.#running < MAX_RUNNING) start();
      else this.#waiting.add(start);
    });
  }

  /** A directory that has vanished was most likely unmounted. It must neither look empty nor be made again. */
  async #requireRoot(): Promise<void> {
    const wasSeen = this.#rootWasSeen;
    if ((await this.#files.stat(this.#root)) !== undefined) this.#rootWasSeen = true;
    else if (wasSeen) throw new Error('the directory is gone; check that its disk is still mounted');
  }
}

/** Returns the path of a bucket that is a directory. It goes by the address, so that it works on a wrapped bucket too. */
export function directoryOfBucket({ url }: Bucket): string | undefined {
  return url.startsWith('file://') ? url.slice('file://'.length) : undefined;
}

/** Says why a bucket without a manifest is of no use. A missing directory is listed as if it were empty. */
export function noBackupText(bucket: Bucket, fs: FileSystem): string {
  const directory = directoryOfBucket(bucket);
  const isMissing = directory !== undefined && fs.stat(directory) === undefined;
  const why = isMissing
    ? 'the directory is missing; check the path, and that its disk is mounted'
    : 'it has no manifest';
  return `${bucket.url} holds no backup: ${why}`;
}

function faultOfDisk(error: unknown): 'full' | 'refusing' | 'away' {
  if (error instanceof GantryError && error.code === 'DISK_FULL') return 'full';
  const cause = ((error instanceof GantryError ? error.cause : error) ?? {}) as NodeJS.ErrnoException;
  if (isNoSpace(cause)) return 'full';
  return REFUSALS.has(cause.code ?? '') ? 'refusing' : 'away';
}
