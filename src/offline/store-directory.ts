// Gives the tools read access to a store's directory. Each part is read once, when it is first needed. A RocksDB with
// queues is opened read-only, which takes no lock, and stays open until the tool ends.

import { type Clock, GantryError, isJsonObject, type JsonObject, systemClock } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { isInternalTopic } from '../protocol/index.ts';
import { allFolders, type FolderList, isLightQueue, sharedFolders, withTopicFolders } from '../store/index.ts';
import type { StoreSettings } from './settings.ts';
import { SavedTables } from './tables.ts';
import {
  type Fault,
  FileBytes,
  faultOfPath,
  findFolders,
  LogCursor,
  LogFiles,
  LogTimes,
  type QueueFiles,
  ReadingDisk,
  readBounds,
  readMarks,
  type SavedMarks,
  SavedQueues,
} from './verify/index.ts';

export type Progress = (done: number, total: number) => void;

export class StoreDirectory {
  readonly root: string;
  /** A read-only view of the disk. What it can't read is listed in `unreadable`. */
  readonly fs: FileSystem;
  readonly writableFs: FileSystem;
  readonly clock: Clock;
  /** The settings that the user has stated. */
  readonly given: Partial<StoreSettings>;
  readonly log: LogFiles;
  readonly marks: SavedMarks;
  readonly #disk: ReadingDisk;
  #savedQueues: SavedQueues | undefined;
  #tables: SavedTables | undefined;
  #times: LogTimes | undefined;
  #queues: QueueFiles[] | undefined;
  #queueKinds: Map<string, boolean> | undefined;
  #topics: Map<string, JsonObject> | undefined;

  /**
   * Without `folders`, the log's location comes from `given` or from the store. @throws GantryError IO, CONFIG_VALUE.
   */
  constructor(
    fs: FileSystem,
    root: string,
    given: Partial<StoreSettings> = {},
    clock: Clock = systemClock,
    folders?: FolderList,
  ) {
    if (fs.stat(root)?.isDirectory !== true) throw new GantryError('IO', `${root} is no directory`);
    this.root = root.replace(/(?<=.)\/+$/, '');
    this.writableFs = withTopicFolders(fs, this.root, false);
    this.clock = clock;
    this.given = given;
    this.#disk = new ReadingDisk(this.writableFs);
    this.fs = this.#disk.fs;
    this.marks = readMarks(this.fs, this.root);
    this.log = new LogFiles(this.fs, this.root, {
      ...given,
      folders: folders ?? findFolders(this.fs, this.root, given),
    });
    this.log.knownEnd = this.marks.knownEnd;
  }

  /** Returns a new view of the directory, in which nothing has been read yet. */
  reread(settings: Partial<StoreSettings> = {}): StoreDirectory {
    return new StoreDirectory(this.writableFs, this.root, { ...this.given, ...settings }, this.clock, this.log.folders);
  }

  get looksLikeStore(): boolean {
    return [
      ...allFolders(this.log.folders),
      `${this.root}/checkpoint`,
      `${this.root}/config/topics.json`,
      ...this.tables.databases,
    ].some((path) => this.fs.stat(path));
  }

  /**
   * Returns whether a controller or DLedger keeps the same log on other brokers, or the settings say that a slave does.
   */
  get isReplicated(): boolean {
    const hasEpochs = this.fs.stat(`${this.root}/epochFileCheckpoint`) !== undefined;
    return hasEpochs || this.log.headBytes > 0 || (this.given.brokerRole ?? 'ASYNC_MASTER') !== 'ASYNC_MASTER';
  }

  get savedQueues(): SavedQueues {
    this.#savedQueues ??= new SavedQueues(this.#disk, this.root, this.log.start, this.marks);
    return this.#savedQueues;
  }

  get tables(): SavedTables {
    this.#tables ??= new SavedTables(this);
    return this.#tables;
  }

  /** What to install if queues or tables are stored in a RocksDB that cannot be opened here. */
  get lacksLibrary(): string | undefined {
    return this.savedQueues.lacksLibrary ?? this.tables.lacksLibrary;
  }

  /** @throws GantryError CONFIG_UNSUPPORTED */
  requireLibrary(): void {
    if (this.lacksLibrary !== undefined) throw new GantryError('CONFIG_UNSUPPORTED', this.lacksLibrary);
  }

  /** @throws GantryError STORE_DAMAGED if a folder of the log is missing, or two have the same file. */
  requireFolders(): void {
    const [fault] = this.log.folderFaults;
    if (fault !== undefined) throw new GantryError('STORE_DAMAGED', `${fault.file}: ${fault.reason}`);
  }

  get queues(): readonly QueueFiles[] {
    this.#queues ??= [...this.savedQueues.list()];
    return this.#queues;
  }

  /** Returns the folders with the extended units of queues. */
  get extFolders(): FileBytes[] {
    const { fs, root } = this;
    const below = (folder: string): string[] =>
      fs.stat(folder)?.isDirectory ? fs.list(folder).map((name) => `${folder}/${name}`) : [];
    return below(`${root}/consumequeue_ext`)
      .flatMap(below)
      .map((folder) => new FileBytes(fs, folder, 1, 0));
  }

  /** Returns the settings of each topic. The map is empty if their table can't be read. */
  get topics(): ReadonlyMap<string, JsonObject> {
    this.#topics ??= this.tables.entries('topics');
    return this.#topics;
  }

  /** Returns false for a topic that was deleted. Its messages stay in the log until they expire. */
  hasTopic(topic: string): boolean {
    if (this.topics.has(topic) || this.#kinds.has(topic) || isInternalTopic(topic)) return true;
    return this.topics.size === 0 && !isLightQueue(topic);
  }

  isBatchTopic(topic: string): boolean | undefined {
    const attributes = this.topics.get(topic)?.['attributes'];
    return isJsonObject(attributes) ? attributes['queue.type'] === 'BatchCQ' : this.#kinds.get(topic);
  }

  get #kinds(): ReadonlyMap<string, boolean> {
    this.#queueKinds ??= new Map(this.queues.map(({ topic, isBatch }) => [topic, isBatch]));
    return this.#queueKinds;
  }

  /** Returns the folders that two topics have shared, because the disk cannot tell their names apart. */
  get sharedFolders(): ReturnType<typeof sharedFolders> {
    return sharedFolders(this.writableFs, this.root, this.#knownTopics(), false);
  }

  *#knownTopics(): Generator<string> {
    yield* this.topics.keys();
    yield* readBounds(this.fs, this.root, this.marks).queues.keys();
  }

  /** Returns what could not be read so far. */
  get unreadable(): Fault[] {
    return [...this.#disk.problems].map(([path, reason]) => this.fault(path, reason));
  }

  /** Returns the files that are in the folders of the log, queues, index and timer, but don't belong there. */
  foreignFiles(): string[] {
    void this.queues;
    const others = (folder: string, name: RegExp): string[] =>
      this.fs
        .list(`${this.root}/${folder}`)
        .filter((one) => !name.test(one))
        .map((one) => `${this.root}/${folder}/${one}`);
    const all = [
      ...this.log.foreign,
      ...this.savedQueues.foreign,
      ...others('index', /^\d{17}$/),
      ...others('timerlog', /^\d{20}$/),
    ];
    return all.filter((path) => !path.endsWith('/lost+found'));
  }

  fault(path: string, reason: string): Fault {
    return faultOfPath(this.root, allFolders(this.log.folders), path, reason);
  }

  /** Returns the intact record that a kept file has for a physical offset, and where it lies. */
  keptRecordAt(offset: number): { bytes: Buffer; file: string; byte: number } | undefined {
    const cursor = new LogCursor(this.log);
    return offset < this.log.start && cursor.at(offset)
      ? { ...cursor.keptPlace, bytes: cursor.recordBytes }
      : undefined;
  }

  /** Returns where the log ends, and the store time of its last record. It reads only a few blocks. */
  logEnd(): { end: number; time: number | undefined } {
    const cursor = new LogCursor(this.log);
    let time: number | undefined;
    for (cursor.seek(() => false); cursor.next();) time = cursor.record.storeTimestamp;
    return { end: cursor.position, time };
  }

  /** Returns a search by time that skips no message, even where store times step back. */
  get times(): LogTimes {
    this.#times ??= new LogTimes(this.fs, this.root, this.log, this.marks);
    return this.#times;
  }

  /**
   * Returns the physical offset of the first record that was stored at `time` or later. It reads only a few blocks, and
   * assumes that times rise.
   */
  offsetAt(time: number): number {
    const cursor = new LogCursor(this.log);
    for (cursor.seek((record) => record.storeTimestamp >= time); cursor.next();) {
      if (cursor.record.storeTimestamp >= time) return cursor.record.physicalOffset;
    }
    return cursor.position;
  }
}
