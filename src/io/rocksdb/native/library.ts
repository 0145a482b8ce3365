// Finds and loads the system's librocksdb, at the first use. docs/design/store.md explains why Gantry does not use a
// binding from npm.

import { attempt, errorText, GantryError, loadKoffi } from '../../../common/index.ts';
import { nodeFileSystem } from '../../index.ts';
import { CApi, type Koffi, type Pointer, type SharedObject } from './c-api.ts';
import { bindFlushAll, type FlushAll } from './flush-all.ts';
import { createBaseOptions, databaseSettings, familySettings, type Settings } from './options.ts';

const INSTALL =
  'install RocksDB 7.8 or newer (apt install librocksdb-dev, dnf install rocksdb, apk add rocksdb, brew install rocksdb), ' +
  'or set GANTRY_ROCKSDB_LIBRARY to its file';

/** The library, and the objects that all databases share for the life of the process. */
export class Library extends CApi {
  readonly flushAll: FlushAll;
  readonly readOptions: Pointer = this.c.readoptions_create();
  readonly withWal: Pointer = this.c.writeoptions_create();
  readonly withoutWal: Pointer = this.c.writeoptions_create();
  readonly #baseOptions = createBaseOptions(this);

  constructor(koffi: Koffi, file: SharedObject) {
    super(koffi, file);
    this.flushAll = bindFlushAll(this, koffi, file);
    this.c.writeoptions_disable_WAL(this.withoutWal, 1);
  }

  /** Calls `use` with one options object for each of `settings`, and frees them afterwards. */
  withOptions<T>(path: string, settings: Settings[], use: (options: Pointer[]) => T): T {
    const options = settings.map(() => this.c.options_create());
    try {
      for (const [i, each] of settings.entries()) {
        const pairs = Object.entries(each).map((pair) => pair.join('='));
        this.call(path, this.c.get_options_from_string, this.#baseOptions, pairs.join(';'), options[i]);
      }
      return use(options);
    } finally {
      for (const each of options) this.c.options_destroy(each);
    }
  }

  /** Opens a database in memory, which fails if the library was built without this compression. */
  tryCompression(compression: 'lz4' | 'zstd'): void {
    const memory = this.c.create_mem_env();
    try {
      this.withOptions(
        'memory',
        [{ ...databaseSettings(false, 'kPointInTimeRecovery'), ...familySettings({ compression }) }],
        ([options]) => {
          this.c.options_set_env(options, memory);
          this.c.close(this.call('memory', this.c.open, options, '/probe'));
        },
      );
    } finally {
      this.c.env_destroy(memory);
    }
  }
}

/** The library, or what is missing. */
let loaded: Library | string | undefined;

export function hasRocksDbLibrary(): boolean {
  loaded ??= load();
  return loaded instanceof Library;
}

/** @throws GantryError CONFIG_UNSUPPORTED, which names `neededBy` and what to install. */
export function requireRocksDbLibrary(neededBy: string): Library {
  loaded ??= load();
  if (loaded instanceof Library) return loaded;
  throw new GantryError('CONFIG_UNSUPPORTED', `${neededBy} needs ${loaded}`);
}

function load(): Library | string {
  if (process.platform === 'win32' || !['x64', 'arm64'].includes(process.arch)) {
    return 'RocksDB, which Gantry can use only under Linux and macOS on x64 and arm64';
  }
  let koffi: Koffi;
  try {
    koffi = loadKoffi() as unknown as Koffi;
  } catch {
    return 'the optional package koffi to call RocksDB; install Gantry with its optional dependencies';
  }
  let problem: string | undefined;
  for (const path of libraryFiles(process.env, nodeFileSystem.list)) {
    try {
      const library = new Library(koffi, koffi.load(path));
      library.tryCompression('lz4');
      library.tryCompression('zstd');
      return library;
    } catch (error) {
      const reason = errorText(error).split('\n')[0]!;
      // Node has loaded the system's C++ library already, and conda's build needs its own.
      const hint = /GLIBCXX|CXXABI/.test(reason) ? '; put its folder into LD_LIBRARY_PATH' : '';
      problem ??= `${path} can't be used (${reason}${hint})`;
    }
  }
  return `the RocksDB library with LZ4 and ZSTD, but ${problem ?? 'none was found'}; ${INSTALL}`;
}

/** Returns the files to try, in order. Within a folder, the newest version comes first. */
export function libraryFiles(env: Record<string, string | undefined>, list: (folder: string) => string[]): string[] {
  if (env['GANTRY_ROCKSDB_LIBRARY']) return [env['GANTRY_ROCKSDB_LIBRARY']];
  const prefixes = [env['CONDA_PREFIX'], env['HOMEBREW_PREFIX'], '/opt/homebrew', '/usr/local', '/usr'];
  const multiarch = `lib/${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu`;
  const folders = [
    ...(env['LD_LIBRARY_PATH']?.split(':').filter(Boolean) ?? []),
    ...prefixes.filter(Boolean).flatMap((prefix) => [multiarch, 'lib64', 'lib'].map((lib) => `${prefix}/${lib}`)),
  ];
  return folders.flatMap((folder) => {
    const names = (attempt(() => list(folder)) ?? []).filter((name) =>
      /^librocksdb(\.so[.\d]*|[.\d]*\.dylib)$/.test(name),
    );
    return names.sort((a, b) => b.localeCompare(a, 'en', { numeric: true })).map((name) => `${folder}/${name}`);
  });
}
