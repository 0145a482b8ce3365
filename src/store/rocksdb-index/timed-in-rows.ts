// Tells offline tools which messages of the timer's topic wait in RocksDB, and so have no place in the wheel.

import type { Clock } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';
import { holdsRows, openRowDatabase } from './row-database.ts';
import { offsetInRow } from './timer-rows.ts';

export interface TimedInRows {
  /** Returns whether a row names the message, or a later copy of it. */
  has(message: StoredMessage): boolean;
  close(): Promise<void>;
}

/**
 * Changes nothing. Returns undefined if the store has no rows.
 * @throws GantryError CONFIG_UNSUPPORTED, STORE_DAMAGED, IO.
 */
export function openTimedInRows(deps: { fs: FileSystem; clock: Clock }, root: string): TimedInRows | undefined {
  if (!holdsRows(deps.fs, root)) return undefined;
  const db = openRowDatabase(deps, root, 'the folder rocksdbstore', true);
  return {
    has: ({ properties, messageId, physicalOffset }) =>
      offsetInRow(db, Number(properties.get(PropertyName.TIMER_OUT_MS)), messageId) >= physicalOffset,
    close: () => db.close(),
  };
}
