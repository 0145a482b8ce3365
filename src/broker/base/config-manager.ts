// This is the base class for the tables in `<store>/config/*.json`, such as topics, groups and offsets. They
// can't be derived from anything else. They are kept in memory, read once at startup, and saved as a whole.
//
// Reading: if a file is missing, empty, truncated, full of zeros or followed by old bytes, its `.bak` is used, with a
// warning. If both are bad, the start fails with an error that names them; a table is never silently reset. Unknown
// fields are preserved (`Kept`).
//
// Saving: write a new file, sync it, rename the old one to `.bak`, rename the new one, sync the folder. `persistInSlices`
// builds the text in slices and writes it in the background, and the changes that arrive meanwhile go into one next
// save. `saved` waits for that. Of Gantry's own large tables, only the changed entries are written (change-file.ts).
// `persist` saves on the event loop; it is for a start, a stop, and tables that stay small.
//
// Unlike Gantry, RocketMQ accepts any file that starts with valid JSON, and starts with empty tables if both files are
// empty. For a moment during each of its saves only `.bak` exists.

import {
  assert,
  type FailStop,
  type Findings,
  GantryError,
  guarded,
  type JsonObject,
  type Kept,
  type PrettyDocument,
  prettyDocument,
  type RecordEvent,
  reportBroken,
  reportersOf,
  type SharedReporters,
  saveFailed,
  saveSucceeded,
  silentLogger,
  type Timer,
  withKept,
} from '../../common/index.ts';
import { type DiskDependencies, findSaved, loadSaved, type NameRules, saveDurably } from '../../io/index.ts';
import { ChangeFile, type ChangingTable, markOf } from './change-file.ts';
import { asIoError, type ProgressLog, type Save, type SliceDone, SlicedSave } from './sliced-save.ts';

export interface ConfigDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  /** This is `<storePathRootDir>/config`. It is created if it is missing. */
  readonly folder: string;
  /** Only the tables of consumers' progress have this. Their saves sync it first if it has unsynced copies. */
  readonly log?: ProgressLog | undefined;
  /** With this setting, every name of a light queue counts as a topic and as a group without an entry in a table. */
  readonly enableLmq?: boolean;
  /** These rules say which names of topics the store's disk can hold. Without them, it can hold any name. */
  readonly nameRules?: NameRules;
}

/**
 * Says which consumer progress to take from another broker: all of it, or only the positions that are ahead of ours.
 */
export type Adoption = 'all' | 'further';

/** Where `load` has found the table. */
export type ConfigSource = 'file' | 'backup' | 'defaults';

/**
 * After a table was written whole, a change that a client makes waits a millisecond for each this many bytes. Otherwise
 * groups or topics that are created one after the other would cost the square of their number.
 */
const PAUSE_BYTES_PER_MS = 1000;
const MIN_PAUSE_BYTES = 64 * 1024;
const MAX_PAUSE_MS = 500;

export abstract class ConfigManager {
  readonly path: string;
  readonly fileName: string;
  protected readonly deps: ConfigDependencies;
  /** This increases with every change. A save covers all changes up to the value at its start. */
  #changes = 0;
  #saved = 0;
  #hasFailed = false;
  #sliced: Save | undefined;
  #changeFile: ChangeFile | undefined;
  /** A time of the monotonic clock. */
  #pausedUntil = 0;
  #pause: Timer | undefined;
  /** Called when the current sliced save has ended. */
  readonly #waiting: Array<(failure: GantryError | undefined) => void> = [];
  /** The fields of the file that the table doesn't know. */
  #kept: Kept | undefined;
  /** True after the last save was requested. */
  #isClosed = false;

  constructor(
    deps: Omit<ConfigDependencies, 'failStop' | 'findings' | 'recordEvent'> & SharedReporters,
    fileName: string,
  ) {
    this.deps = { ...deps, ...reportersOf(deps) };
    this.fileName = fileName;
    this.path = `${deps.folder}/${fileName}`;
  }

  /** This is another name for `deps`. It is kept because subclasses outside this package use it. */
  protected get environment(): ConfigDependencies {
    return this.deps;
  }

  /** Lets saves append the changed entries. The table must then name the key of each change to `markChanged`. */
  protected saveByEntry(table: ChangingTable): void {
    this.#changeFile = new ChangeFile(this.deps, this.path, table);
  }

  /** Returns the content of the file. Its tables may change while they are being read. */
  protected abstract document(): PrettyDocument;

  /**
   * Puts the content of a file into the table, completely or not at all. With `alone`, that content replaces the
   * table's entries. Otherwise it is added to them.
   * @throws on invalid content.
   */
  protected abstract decode(json: JsonObject, alone?: boolean): void;

  /** Whether there are unsaved changes. */
  get changed(): boolean {
    return this.#changes !== this.#saved;
  }

  /** Whether the last save in the background has failed. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Rises with every change. */
  get changeCount(): number {
    return this.#changes;
  }

  protected get lastChange(): number {
    return this.#changes;
  }

  /** Called when all changes up to the given value of `lastChange` are on disk. */
  protected savedTo(_change: number): void {}

  protected toSave(): PrettyDocument {
    return withKept(this.document(), this.#kept);
  }

  /** Returns the text of the file, in small pieces. */
  protected encode(): Iterable<string> {
    return this.format(this.toSave());
  }

  protected format(document: PrettyDocument): Iterable<string> {
    return prettyDocument(document);
  }

  /** Returns the same as `text`, in small pieces. The table may change between two pieces. */
  pieces(): Iterable<string> {
    return this.encode();
  }

  text(): string {
    return [...this.encode()].join('');
  }

  /**
   * Reads the table at startup.
   * @throws GantryError CONFIG_FILE if files exist but none is valid; the error names them.
   */
  load(): ConfigSource {
    const { fs, logger } = this.deps;
    const applyChanges = this.#changeFile?.load();
    const { source, kept } = loadSaved(fs, logger, this.path, (json) => {
      applyChanges?.(json);
      this.decode(json);
      return this.document();
    });
    this.#kept = kept;
    if (this.#changeFile?.isUsed) this.markChanged();
    return source === 'none' ? 'defaults' : source;
  }

  /**
   * Replaces a slave's table with its master's, given in the form of the file.
   * @throws on invalid content, and changes nothing then.
   */
  replace(json: JsonObject): void {
    this.decode(json, true);
    this.markChanged();
  }

  /**
   * Reads like `load`, without changing anything on disk. `imported` is the content that the file is about to get.
   * @throws GantryError CONFIG_FILE, as `load`.
   */
  check(imported?: JsonObject): void {
    if (imported !== undefined) return this.decode(imported);
    findSaved(this.deps.fs, silentLogger, this.path, (json) => {
      this.decode(json);
      return undefined;
    });
  }

  /**
   * Saves the table before it returns.
   * @throws GantryError IO or DISK_FULL; the change is then part of the next save.
   */
  persist(): void {
    if (this.deps.log?.hasUnsyncedCopies) {
      throw new GantryError('IO', 'the CommitLog has retries or dead letters that are not synced');
    }
    this.#sliced?.cancel();
    const covered = this.#changes;
    this.#makeFolder();
    this.#changeFile?.beginWhole();
    const content = Buffer.from(this.text());
    saveDurably(this.deps.fs, this.path, content);
    this.#changeFile?.endWhole(markOf(content));
    this.#noteSaved(covered);
  }

  /** Does the same as `persist`, if there are changes. A failure is logged, and the next call repeats the save. */
  persistIfChanged(): void {
    if (!this.changed) return;
    try {
      this.persist();
    } catch (error) {
      this.#complain(error);
    }
  }

  /** Saves changes between other work. A failure is logged; the next call repeats the save. */
  persistInSlices(done: (failure: GantryError | undefined) => void = () => {}): void {
    if (this.#sliced !== undefined) this.#waiting.push(done);
    else if (!this.changed || this.#isClosed) done(undefined);
    else {
      this.#waiting.push(done);
      this.#startSliced();
    }
  }

  /**
   * Resolves when all changes up to now are on disk. Saves between other work.
   * @throws GantryError IO or DISK_FULL, as `persist`.
   */
  async saved(): Promise<void> {
    const wanted = this.#changes;
    while (this.#saved < wanted) {
      if (this.#isClosed) return this.persist();
      const failure = await new Promise<GantryError | undefined>((resolve) => this.persistInSlices(resolve));
      if (failure !== undefined) throw failure;
    }
  }

  /** Saves for the last time. When it resolves, the file is no longer used. A failure is logged. */
  async persistLast(): Promise<void> {
    this.#isClosed = true;
    this.#pause?.cancel();
    // Earlier releases and offline tools read only the table's own file.
    if (this.#changeFile?.isUsed) this.markChanged();
    this.persistIfChanged();
    if (this.#sliced !== undefined) await new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Calls `save` at the end of this turn, or of the pause after a long save. Only one call may be pending. */
  protected whenSaveIsDue(save: () => void): void {
    const { clock } = this.deps;
    const ms = this.#pausedUntil - clock.monotonic();
    if (ms > 0 && !this.#isClosed) this.#pause = clock.after(ms, save);
    else clock.soon(save);
  }

  #startSliced(): void {
    const covered = this.#changes;
    const { failStop } = this.deps;
    const finished = guarded(failStop, (failure: GantryError | undefined, overtaken: boolean): void => {
      this.#sliced = undefined;
      if (failure !== undefined) this.#complain(failure);
      else if (!overtaken) {
        // If an older save replaced a newer one, it would set consumer offsets back, or bring a deleted topic back.
        assert(covered >= this.#saved, 'the saves of a table reach the disk in order', failStop);
        this.#noteSaved(covered);
      }
      for (const done of this.#waiting.splice(0)) done(failure);
    });
    try {
      this.#makeFolder();
    } catch (error) {
      finished(asIoError(error), false);
      return;
    }
    this.#sliced = this.#changeFile?.append(finished) ?? this.#newWholeSave(finished);
    this.#sliced.start();
  }

  #noteSaved(covered: number): void {
    this.#saved = covered;
    this.#hasFailed = false;
    saveSucceeded(this.deps.findings, this.path);
    this.savedTo(covered);
  }

  #newWholeSave(done: SliceDone): Save {
    this.#changeFile?.beginWhole();
    const save = new SlicedSave(this.deps, this.path, this.encode()[Symbol.iterator](), (failure, overtaken) => {
      try {
        if (failure === undefined && !overtaken) this.#changeFile?.endWhole(save.mark);
      } catch (error) {
        return done(asIoError(error), false);
      }
      const { bytes } = save.mark;
      if (this.#changeFile === undefined && bytes >= MIN_PAUSE_BYTES) {
        this.#pausedUntil = this.deps.clock.monotonic() + Math.min(MAX_PAUSE_MS, bytes / PAUSE_BYTES_PER_MS);
      }
      done(failure, overtaken);
    });
    return save;
  }

  /** This must be called after every change of the table. `key` names the entry, if only one has changed. */
  protected markChanged(key?: string): void {
    this.#changes++;
    this.#changeFile?.note(key);
  }

  #makeFolder(): void {
    const { fs, folder } = this.deps;
    if (fs.stat(folder) !== undefined) return;
    const root = folder.slice(0, folder.lastIndexOf('/')) || '/';
    // A folder in the place of a store that was moved would block the way back, and let a start open an empty store.
    if (fs.stat(root) === undefined) throw new GantryError('IO', `the store ${root} no longer exists`);
    fs.makeDirectory(folder);
    fs.syncDirectory(root);
  }

  #complain(error: unknown): void {
    if (reportBroken(this.deps.failStop, error instanceof GantryError ? error.cause : error)) return;
    this.#hasFailed = true;
    saveFailed(this.deps.findings, this.path, error);
  }
}

/** Saves changed tables one after the other, between other work. Never rejects; failures are logged. */
export async function saveInTurn(tables: readonly ConfigManager[]): Promise<void> {
  for (const table of tables) await new Promise((resolve) => table.persistInSlices(resolve));
}
