// Manages the store's directory during a restore (docs/formats/store-files.md). Two files keep brokers out until the
// end. Gantry refuses a store that has the state file `gantry/restore.json`. Java refuses a log folder that has a file
// of the wrong length, here `restore-is-not-finished`. The file for Java is made first, and removed first:
//
//   make both files ──► fetching ──► building ──► done ──► remove both files
//
// A resumed restore removes files only if the state is `fetching` or `building`. The order above ensures that in those
// states no Java broker can have run in the directory.

import { GantryError } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, StateFile, withFile, writeWhole } from '../../io/index.ts';
import type { StoreSettings } from '../../offline/index.ts';
import {
  allFolders,
  type FolderList,
  folderToWrite,
  keptFolderOf,
  logFoldersOf,
  protectNewStore,
  RESTORE_STATE,
  segmentName,
} from '../../store/index.ts';
import { epochOf, firstForkAfter } from '../format/index.ts';
import type { RestorePlan } from './plan.ts';

export interface RestoreState {
  readonly step: 'fetching' | 'building' | 'done';
  readonly storeId: string;
  /** The writer of the manifest whose log is being fetched. */
  readonly writer: string;
  readonly from: number;
  /** The log is durable from `from` to here. */
  readonly fetched: number;
  /** The log has durable checksums from `from` to here. It is set when the step `building` begins. */
  readonly summed?: number;
  /** The folders of the log. */
  readonly folders: string;
  /**
   * A summary of the plan and the settings. A later attempt continues the step `building` only if its recipe is the
   * same.
   */
  readonly recipe: string;
}

export const KEEPS_JAVA_OUT = 'restore-is-not-finished';
const NOT_DATA = new Set(['lost+found', 'lock', 'pid', 'restore.json.tmp', KEEPS_JAVA_OUT]);
/** All that a restore makes in the store's directory, apart from the log and the folders `gantry` and `kept`. */
const BUILT =
  /^((batch)?consumequeue\w*|index|checkpoint|abort|config|compaction|timer(log|wheel.*)|rocksdbstore|kvStore|epochFile.*)$/;
const LOG_FILE = /^\d{20}$/;

export class WorkDirectory {
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #settings: StoreSettings;
  readonly #folders: FolderList;
  readonly #fileSize: number;
  readonly #entriesFrom: number;
  readonly #blocker: string;
  #state: RestoreState | undefined;

  /**
   * Examines the directory, and changes nothing. @throws GantryError CONFIG_VALUE if the directory holds anything but
   * an unfinished restore.
   */
  constructor(fs: FileSystem, settings: StoreSettings, entriesFrom: number | undefined) {
    this.#fs = fs;
    this.#settings = settings;
    this.#root = settings.storePathRootDir;
    this.#folders = logFoldersOf(settings);
    this.#fileSize = settings.mappedFileSizeCommitLog;
    this.#entriesFrom = entriesFrom ?? 0;
    this.#blocker = `${this.#folders.older[0] ?? this.#folders.writable[0]}/${KEEPS_JAVA_OUT}`;
    this.#state = readState(fs, this.#root);
    if (this.#state === undefined) {
      for (const folder of [this.#root, ...allFolders(this.#folders)]) requireNoData(fs, folder);
    } else if (this.#state.folders !== this.#foldersText) {
      const advice = 'give the same settings as before, or empty the directory';
      throw new GantryError(
        'CONFIG_VALUE',
        `a restore with its log in ${this.#state.folders} has begun here; ${advice}`,
      );
    }
  }

  get state(): RestoreState | undefined {
    return this.#state;
  }

  /** Returns the folder of the log, unless it has several. */
  get onlyLogFolder(): string | undefined {
    const { writable, older } = this.#folders;
    return writable.length === 1 && (older.length === 0 || this.#entriesFrom === 0) ? writable[0] : undefined;
  }

  pathOfLogFile(base: number): string {
    const { writable, older } = this.#folders;
    return `${folderToWrite(base < this.#entriesFrom ? older : writable, base, this.#fileSize)}/${segmentName(base)}`;
  }

  /** Returns the physical offset up to which `plan` can use the log that an earlier attempt has fetched. */
  keptFor({ newest, from, end }: RestorePlan): number {
    const state = this.#state;
    if (state === undefined || state.storeId !== newest.storeId || state.from > from) return from;
    if (epochOf(state.writer) > epochOf(newest.writer)) return from;
    // Building opens the store, which may change the log's last file. So after that step, that file is fetched again.
    const fetched = state.step === 'fetching' ? state.fetched : this.#baseOf(state.fetched - 1);
    return Math.max(from, Math.min(fetched, end, firstForkAfter(newest, epochOf(state.writer))));
  }

  /** Clears the directory, except for the log up to `keptFor(plan)`, the plan's kept files, and what keeps brokers out. */
  begin(plan: RestorePlan, recipe: string): void {
    const fs = this.#fs;
    const { storeId, writer } = plan.newest;
    const fetched = this.keptFor(plan);
    for (const folder of [`${this.#root}/gantry`, ...this.#folders.writable, ...this.#folders.older]) {
      makeDirectoryDurably(fs, folder);
    }
    writeWhole(fs, this.#blocker, 'Run the same "gantry restore" again.\n', true);
    fs.syncDirectory(this.#blocker.slice(0, -KEEPS_JAVA_OUT.length - 1));
    this.#save({ step: 'fetching', storeId, writer, from: plan.from, fetched, folders: this.#foldersText, recipe });

    this.#remove(this.#root, (name) => BUILT.test(name));
    const kept = new Set(plan.kept.map(({ name }) => name));
    this.#remove(keptFolderOf(this.#root), (name) => !kept.has(name));
    this.#remove(`${this.#root}/gantry`, (name) => name !== 'pid' && `gantry/${name}` !== RESTORE_STATE);
    for (const name of fs.list(this.#root).filter((one) => one.startsWith('dledger-'))) {
      this.#remove(`${this.#root}/${name}`, (one) => one !== 'data');
    }
    for (const folder of allFolders(this.#folders)) {
      this.#remove(folder, (name) => LOG_FILE.test(name) && (Number(name) < plan.from || Number(name) >= fetched));
    }
    protectNewStore(fs, this.#settings, allFolders(this.#folders));
    if (fetched % this.#fileSize === 0) return;
    withFile(fs, this.pathOfLogFile(this.#baseOf(fetched)), 'write', (last) => {
      last.truncateSync(fetched % this.#fileSize);
      last.truncateSync(this.#fileSize);
      last.syncSync();
    });
  }

  /** Saves the state. Whatever `change` describes must already be durable. */
  note(change: Partial<Pick<RestoreState, 'step' | 'fetched' | 'summed'>>): void {
    this.#save({ ...this.#state!, ...change });
  }

  /** Lets brokers in. */
  finish(): void {
    this.note({ step: 'done' });
    this.#remove(this.#blocker.slice(0, -KEEPS_JAVA_OUT.length - 1), (name) => name === KEEPS_JAVA_OUT);
    this.#remove(`${this.#root}/gantry`, (name) => `gantry/${name}` === RESTORE_STATE);
  }

  get #foldersText(): string {
    return allFolders(this.#folders)
      .map((folder) => (folder.startsWith(`${this.#root}/`) ? folder.slice(this.#root.length + 1) : folder))
      .join(',');
  }

  #baseOf(offset: number): number {
    return Math.floor(offset / this.#fileSize) * this.#fileSize;
  }

  #remove(folder: string, isRemoved: (name: string) => boolean): void {
    if (this.#fs.stat(folder) === undefined) return;
    for (const name of this.#fs.list(folder).filter(isRemoved)) this.#fs.removeTree(`${folder}/${name}`);
    this.#fs.syncDirectory(folder);
  }

  #save(state: RestoreState): void {
    stateFile(this.#fs, this.#root).save(JSON.stringify({ version: 1, ...state }));
    this.#state = state;
  }
}

function stateFile(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/${RESTORE_STATE}`, 'never');
}

function readState(fs: FileSystem, root: string): RestoreState | undefined {
  const parse = (text: string): RestoreState => {
    const json = JSON.parse(text);
    const isState =
      json.version === 1 &&
      ['step', 'storeId', 'writer', 'folders', 'recipe'].every((name) => typeof json[name] === 'string') &&
      ['from', 'fetched'].every((name) => Number.isSafeInteger(json[name]));
    if (!isState) throw new Error('it is not of version 1');
    return json;
  };
  return stateFile(fs, root).load(parse, (problem) => {
    throw new GantryError('STORE_DAMAGED', `${problem}; empty the directory and restore again`);
  });
}

/** Empty folders may stay, as they may be mount points. */
function requireNoData(fs: FileSystem, folder: string): void {
  for (const name of fs.list(folder).filter((one) => !NOT_DATA.has(one))) {
    const path = `${folder}/${name}`;
    if (fs.stat(path)?.isDirectory) requireNoData(fs, path);
    else throw new GantryError('CONFIG_VALUE', `${path} is in the way: a restore needs a new or empty directory`);
  }
}
