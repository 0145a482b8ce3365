// A read-only view of a disk, on which a bad file never aborts a tool's work. An unreadable file is treated as empty,
// and a folder in place of a file is treated as missing. Both are recorded in `problems`.

import { assert, errorText } from '../../common/index.ts';
import type { FileHandle, FileStat, FileSystem } from '../../io/index.ts';

const DATA_FILE = /^(\d{17}|\d{20})$/;
const FILE_PATH = /(\/(\d{17}|\d{20}|abort|lock|durable|timerwheel|timercheck)|checkpoint|[mM]etrics|\.json|\.bak)$/;
/** Matches a topic's folder, whose name may look like a file name. */
const TOPIC_PATH = /\/(\w*consumequeue\w*|compactionLog|compactionCq)\/[^/]+$/;
export const IS_FOLDER = 'it is a folder where a file should be';
/** The reason for a file that cannot be read begins with this. A `Fault` has no field for a code. */
export const UNREADABLE = 'it cannot be read';

export class ReadingDisk {
  /** Holds the reason for each path that could not be read. */
  readonly problems: Map<string, string> = new Map();
  readonly fs: FileSystem;
  readonly real: FileSystem;
  /** The data files of the last listing. Callers ask for them next. */
  readonly #listed = new Map<string, FileStat>();

  constructor(real: FileSystem) {
    this.real = real;
    this.fs = only<FileSystem>({
      stat: (path) => this.#stat(path),
      list: (path) => this.#list(path),
      open: (path) => this.#open(path),
    });
  }

  #attempt<T>(path: string, otherwise: T, action: () => T): T {
    try {
      return action();
    } catch (error) {
      this.problems.set(path, `${UNREADABLE} (${errorText(error).split(': ').at(-1)})`);
      return otherwise;
    }
  }

  #stat(path: string): FileStat | undefined {
    const stat = this.#listed.get(path) ?? this.#attempt(path, undefined, () => this.real.stat(path));
    if (!stat?.isDirectory || !FILE_PATH.test(path) || TOPIC_PATH.test(path)) return stat;
    this.problems.set(path, IS_FOLDER);
    return undefined;
  }

  #list(folder: string): string[] {
    this.#listed.clear();
    return this.#attempt(folder, [], () => this.real.list(folder)).filter((name) => {
      if (!DATA_FILE.test(name)) return true;
      const path = `${folder}/${name}`;
      const stat = this.#stat(path);
      if (stat !== undefined) this.#listed.set(path, stat);
      return this.#listed.has(path);
    });
  }

  #open(path: string): FileHandle {
    const size = this.#stat(path)?.size ?? 0;
    // Don't open anything of size 0: it could be a named pipe, and opening that would block.
    const file = size === 0 ? undefined : this.#attempt(path, undefined, () => this.real.open(path, 'read'));
    return only<FileHandle>({
      path,
      size: () => (file === undefined ? 0 : file.size()),
      readSync: (...args) => this.#attempt(path, 0, () => file?.readSync(...args) ?? 0),
      close: () => file?.close(),
    });
  }
}

/** Returns an object with only these members. Using any other member is a bug. */
export function only<T extends object>(members: Partial<T>): T {
  return new Proxy(members as T, {
    get(target, name) {
      assert(name in target, 'a tool that only reads has tried something else');
      return Reflect.get(target, name);
    },
  });
}
