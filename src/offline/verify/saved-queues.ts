// Gives the offline tools the ConsumeQueues of a stopped store, whether they are in files, in RocksDB, or in both. That
// place is a queue's "kind". The directory shows which kinds the store has, and which of two is the authoritative one,
// so the tools need no setting for it. Nothing is changed here.

import { errorText, GantryError } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  type BackendState,
  CQ_UNIT_BYTES,
  canBeFolder,
  isLightQueue,
  queueDatabasePath,
  readBackendState,
} from '../../store/index.ts';
import { FileBytes } from './file-bytes.ts';
import { listQueues, type QueueFiles, type UnitBytes } from './queue-files.ts';
import type { ReadingDisk } from './reading-disk.ts';
import type { SavedMarks } from './saved-marks.ts';
import { SavedRows } from './saved-rows.ts';

export type QueueKind = 'file' | 'rocksdb';

export const KIND_NAMES: Readonly<Record<QueueKind, string>> = { file: 'files', rocksdb: 'RocksDB' };
export const STORE_TYPES = { file: 'default', rocksdb: 'defaultRocksDB' } as const;

const BLOCK_UNITS = 48;

/** Returns the folder of the queues' RocksDB, even if that is damaged. */
function findDatabase(fs: FileSystem, root: string): string | undefined {
  const isDatabaseFile = (folder: string, name: string): boolean =>
    /^(CURRENT|\d+\.sst)$/.test(name) && fs.stat(`${folder}/${name}`)?.isDirectory === false;
  return [true, false]
    .map((isSeparate) => queueDatabasePath(root, isSeparate))
    .find((folder) => fs.list(folder).some((name) => isDatabaseFile(folder, name)));
}

export function hasRocksDbQueues(fs: FileSystem, root: string): boolean {
  return findDatabase(fs, root) !== undefined;
}

export class SavedQueues {
  /** The kinds that the store has. */
  readonly kinds: readonly QueueKind[];
  /** The kind that the tools treat as authoritative. The other one is its copy, or a leftover. */
  readonly main: QueueKind;
  readonly databasePath: string | undefined;
  /** What to install if the database cannot be opened here. No plain queue is known then. */
  readonly lacksLibrary: string | undefined;
  /** The paths among the queues that are not part of any queue, as found by the listings so far. */
  readonly foreign: Set<string> = new Set();
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #logStart: number;
  readonly #database: SavedRows | undefined;
  /** Undefined if a Java broker wrote last. */
  readonly #backends: BackendState | undefined;
  #filesReach: number | undefined;

  /** Damage of the database is noted in `disk`. */
  constructor(disk: ReadingDisk, root: string, logStart: number, marks: SavedMarks) {
    const { fs } = disk;
    this.#fs = fs;
    this.#root = root;
    this.#logStart = logStart;
    const path = findDatabase(fs, root);
    const hasFiles = fs.list(`${root}/consumequeue`).some((topic) => this.#hasFolder(topic));
    this.databasePath = path;
    this.kinds = (['file', 'rocksdb'] as const).filter((kind) => (kind === 'file' ? hasFiles : path !== undefined));
    if (path !== undefined) {
      const onDamage = (reason: string): unknown => disk.problems.set(path, reason.replace(` in ${path}`, ''));
      try {
        this.#database = new SavedRows(disk.real, path, onDamage);
      } catch (error) {
        if (isLibraryMissing(error)) this.lacksLibrary = error.message;
        else onDamage(errorText(error));
      }
    }
    this.#backends = marks.flushed === undefined ? undefined : readBackendState(fs, root);
    this.main = this.kinds.length === 2 ? this.#leader() : (this.kinds[0] ?? 'file');
  }

  /**
   * Yields the queues of one topic or of all, each from the kind that is authoritative for its topic. Batch queues are
   * among them.
   */
  *list(topic?: string): Generator<QueueFiles> {
    for (const kind of this.lacksLibrary === undefined ? (['file', 'rocksdb'] as const) : []) {
      yield* this.ofKind(kind, topic, (name) => this.kindOf(name) === kind);
    }
    yield* listQueues(this.#fs, this.#root, { topic, folders: ['batchconsumequeue'], onForeign: this.#onForeign });
  }

  /** Yields the plain and light queues that are stored in one kind. */
  *ofKind(kind: QueueKind, topic?: string, isWanted: (topic: string) => boolean = () => true): Generator<QueueFiles> {
    if (kind === 'file') {
      const options = { topic, isWanted, folders: ['consumequeue'], onForeign: this.#onForeign };
      yield* listQueues(this.#fs, this.#root, options);
    } else if (this.#database !== undefined) {
      for (const name of (topic === undefined ? this.#database.topics : [topic]).filter(isWanted)) {
        yield* this.#database.queuesOf(name, this.#logStart);
      }
    }
  }

  /** Under double writes, light queues may be written only to RocksDB. */
  kindOf(topic: string): QueueKind {
    if (this.main === 'rocksdb' || !isLightQueue(topic) || !this.#database?.has(topic)) return this.main;
    if (this.#backends !== undefined) return this.#backends.filesLackLight ? 'rocksdb' : 'file';
    const endIn = (kind: QueueKind): number => [...this.ofKind(kind, topic)][0]?.end ?? 0;
    return endIn('rocksdb') > endIn('file') ? 'rocksdb' : 'file';
  }

  has(topic: string): boolean {
    return this.kindOf(topic) === 'file' ? this.#hasFolder(topic) : this.#database?.has(topic) === true;
  }

  /**
   * Returns the units of a queue, even of one that does not exist. Returns undefined if the queue is stored in a
   * database that cannot be opened.
   */
  unitsOf(topic: string, queueId: number): UnitBytes | undefined {
    if (this.kindOf(topic) === 'rocksdb') return this.#database?.unitsOf(topic, queueId);
    const folder = `${this.#root}/consumequeue/${topic}/${queueId}`;
    return new FileBytes(this.#fs, folder, CQ_UNIT_BYTES, BLOCK_UNITS * CQ_UNIT_BYTES);
  }

  /** Returns false if the authoritative queues are stored in a database that cannot be opened. */
  get isReadable(): boolean {
    return this.lacksLibrary === undefined && (this.main === 'file' || this.#database !== undefined);
  }

  /**
   * Returns how far into the log a kind has come. RocksDB has all units before that offset; files may lack some after a
   * crash.
   */
  reachOf(kind: QueueKind): number {
    if (kind === 'rocksdb') return this.#database?.dispatched ?? 0;
    this.#filesReach ??= [...this.ofKind(kind)].reduce((most, queue) => Math.max(most, queue.physicalEnd), 0);
    return this.#filesReach;
  }

  /** Returns whether Gantry has noted that it no longer writes a kind. */
  isLeftover(kind: QueueKind): boolean {
    const backend = STORE_TYPES[kind];
    return (
      kind !== this.main &&
      this.#backends !== undefined &&
      this.#backends.filling !== backend &&
      !this.#backends.whole.includes(backend)
    );
  }

  async close(): Promise<void> {
    await this.#database?.close();
  }

  /**
   * Chooses the main kind of a store that has both. Gantry records its choice in a note. A Java broker does not; in
   * that case the queue files are the main kind, unless RocksDB reaches further into the log.
   */
  #leader(): QueueKind {
    const { whole = [], inUse = [] } = this.#backends ?? {};
    const backend = this.#database === undefined ? whole[0] : inUse[0];
    if (backend !== undefined) return backend === STORE_TYPES.file ? 'file' : 'rocksdb';
    return this.reachOf('rocksdb') > this.reachOf('file') ? 'rocksdb' : 'file';
  }

  #hasFolder(topic: string): boolean {
    return canBeFolder(topic) && this.#fs.stat(`${this.#root}/consumequeue/${topic}`)?.isDirectory === true;
  }

  readonly #onForeign = (path: string): void => {
    if (path.slice(0, path.lastIndexOf('/')) !== this.databasePath) this.foreign.add(path);
  };
}

export function isLibraryMissing(error: unknown): error is GantryError {
  return error instanceof GantryError && error.code === 'CONFIG_UNSUPPORTED';
}
