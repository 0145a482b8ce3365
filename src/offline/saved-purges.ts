// Reads what an operator has purged from a store's saved tables. `gantry store verify` reports a table that is corrupt.

import { attempt, type JsonObject } from '../common/index.ts';
import { PURGED_MARK } from '../protocol/index.ts';
import { boundsIn, entriesOf, PURGES_FILE, PurgedMessages } from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import { hiddenEnds } from './consumer-offsets.ts';
import type { StoreDirectory } from './store-directory.ts';

export class SavedPurges extends PurgedMessages {
  readonly table: PurgedMessages['table'];
  readonly #ends: ReturnType<typeof hiddenEnds>;

  constructor(store: StoreDirectory) {
    super();
    const { json } = readConfigFile(store.fs, `${store.root}/config/${PURGES_FILE}`);
    const isReadable = ([, entry]: [string, JsonObject]): boolean => attempt(() => boundsIn(entry)) !== undefined;
    const entries = new Map([...entriesOf(json, 'table')].filter(isReadable));
    this.table = { size: entries.size, entry: (topic) => entries.get(topic) };
    this.#ends = hiddenEnds(store, [PURGED_MARK]);
  }

  endOf(topic: string, queueId: number): number {
    return this.#ends(topic, queueId);
  }
}
