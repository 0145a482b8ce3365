// Records what an operator has purged. src/store/tables/purged-messages.ts says which messages that includes.

import { PURGED_MARK } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { type Bound, boundsIn, PURGES_FILE, PurgedMessages } from '../../../store/tables/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';

export class Purges extends PurgedMessages {
  readonly table: EntryTable;
  readonly #offsets: ConsumerOffsetManager;
  readonly #store: MessageStore;

  constructor(files: ConfigDependencies, offsets: ConsumerOffsetManager, store: MessageStore) {
    super();
    this.table = new EntryTable(files, PURGES_FILE, { check: boundsIn });
    this.#offsets = offsets;
    this.#store = store;
  }

  /** Whether any topic was purged. If not, a caller need not decode its records. */
  get hasAny(): boolean {
    return this.table.size > 0 || this.#offsets.entries(PURGED_MARK).next().done === false;
  }

  endOf(topic: string, queueId: number): number {
    return this.#offsets.query(PURGED_MARK, topic, queueId);
  }

  /** Purges a queue up to an offset. The caller's request is answered once the mark is saved and replicated. */
  mark(topic: string, queueId: number, end: number): void {
    this.#offsets.commit('', PURGED_MARK, topic, queueId, Math.max(end, this.endOf(topic, queueId)));
    this.#offsets.reportAsChange(PURGED_MARK, topic);
  }

  /** Adds a bound, and forgets those that it includes or whose records have left the log. */
  addBound(topic: string, bound: Bound): void {
    const earlier = boundsIn(this.table.entry(topic) ?? {}).filter(
      ({ below, bornMs, storedMs }) =>
        below > this.#store.older.firstPosition() &&
        (below > bound.below || storedMs > bound.storedMs || bornMs > bound.bornMs),
    );
    this.table.set(topic, { bounds: [...earlier, bound] });
  }
}
