// Every writer of a store passes here first: the commands, `Broker.start` and `MessageStore.open`.

import { attempt, type Logger } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { makeStoreDirectory, type PrivacySettings } from './privacy.ts';

/** Releases the lock, and is safe to repeat. With `undo`, it also removes what was created only for the lock. */
export type ReleaseStore = (undo?: boolean) => void;

/**
 * Creates the store's directory and takes its lock.
 * @throws GantryError STORE_LOCKED, STORE_UNWRITABLE, DISK_FULL, IO
 */
export function lockForWriting(fs: FileSystem, settings: PrivacySettings, logger: Logger): ReleaseStore {
  if (fs.lock === undefined) return () => {};
  const root = settings.storePathRootDir;
  const isNew = fs.stat(root) === undefined;
  const removeIfUnused = (): void => {
    if (isNew) attempt(() => fs.list(root).length === 0 && fs.removeTree(root));
  };
  makeStoreDirectory(fs, settings);
  try {
    const lock = fs.lock(root);
    if (lock.kind === 'pid') {
      logger.warn(
        `the lock of ${root} does not keep out a broker in another container or on another machine, nor a Java broker, ` +
          'and two writers lose messages. The full lock needs the optional package koffi for this system: install ' +
          'Gantry here, without --omit=optional',
      );
    }
    return (undo = false) => {
      lock.release(undo);
      if (undo) removeIfUnused();
    };
  } catch (error) {
    removeIfUnused();
    throw error;
  }
}
