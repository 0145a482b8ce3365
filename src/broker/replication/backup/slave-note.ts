// A master writes `gantry/bucket.json` with its first manifest. A slave stores no manifest, but needs that file too:
// without it, a bucket that is not mounted looks like a new one, and consumers would skip the old messages.

import { type BucketLog, compareLogs, readStoreNote, saveStoreNote } from '../../../bucket/index.ts';
import { errorText, type Logger, reportBroken, SharedRun } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import type { MessageStore } from '../../../store/index.ts';

export interface SlaveNoteDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly store: MessageStore;
  readonly url: string;
  /** Returns whether the broker is a slave and has not been stopped. */
  isSlave(): boolean;
  /** Returns the reader of the log in the bucket, or undefined if the bucket has no manifest. */
  log(): Promise<BucketLog | undefined>;
}

export class SlaveNote {
  readonly #deps: SlaveNoteDependencies;
  #isSaved = false;
  readonly #looking = new SharedRun();

  constructor(deps: SlaveNoteDependencies) {
    this.#deps = deps;
  }

  /** Writes the file if the bucket and the local log have a record in common. It never rejects. */
  look(): Promise<void> {
    const { isSlave, logger } = this.#deps;
    if (this.#isSaved || !isSlave()) return Promise.resolve();
    return this.#looking.run(() =>
      this.#saveIfProven().catch((error: unknown) => {
        // The next look tries again. A bucket that can't be read is reported by the cold tier.
        if (!reportBroken(logger, error)) logger.debug(`gantry/bucket.json is not written yet: ${errorText(error)}`);
      }),
    );
  }

  async #saveIfProven(): Promise<void> {
    const { fs, isSlave, store, url } = this.#deps;
    const root = store.config.storePathRootDir;
    this.#isSaved = readStoreNote(fs, root)?.url === url;
    if (this.#isSaved || store.watermarks.committed === store.watermarks.minimum) return;
    const log = await this.#deps.log();
    await log?.refresh();
    if (log === undefined || !isSlave() || !(await compareLogs(log, store)).isProven || !isSlave()) return;
    const { storeId, writer } = log.manifest;
    const old = readStoreNote(fs, root);
    saveStoreNote(fs, root, old?.storeId === storeId ? { ...old, url } : { storeId, writer, url, isOfSlave: true });
    this.#isSaved = true;
  }
}
