// The one list of a broker's primary state (docs/design/replication.md).
//
// Consumer filters, epochs and the settings of an embedded name server are not replicated, and go only into the backup.
// A restore and an offline copy run without a broker, so they cannot use the list of kinds. They use a second table,
// which classifies every file of a store as primary, derived, or local to its machine.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import { type Clock, WorkQueue } from '../../../../common/index.ts';
import type { ConfigManager } from '../../../base/config-manager.ts';
import { EntryTable } from '../../../base/entry-table.ts';
import { bytesInTurns } from '../../../base/in-turns.ts';
import { Changes } from './changes.ts';
import { adoptEntries, type KeyedTable, type StateKind } from './kind.ts';

export class StateRegistry {
  /**
   * A kind comes after all that its entries refer to, and kinds are adopted in this order. They are read in the reverse
   * order, because the broker keeps working meanwhile. A pop, for example, advances an offset and records its messages
   * in another kind. Reading the offset first can only repeat such a message, never lose it.
   */
  readonly kinds: readonly StateKind[];
  readonly #clock: Clock;
  readonly #readers = new Set<Changes>();
  readonly #adopting = new WorkQueue();

  constructor(clock: Clock, kinds: readonly StateKind[]) {
    const readers = this.#readers;
    this.#clock = clock;
    this.kinds = kinds;
    for (const kind of kinds) {
      kind.entries?.whenChanged((key, isRoutine = false) => {
        if (readers.size > 0) for (const reader of readers) reader.note(kind, key, isRoutine);
      });
    }
  }

  /** The kinds that replicas copy. */
  get copied(): StateKind[] {
    return this.kinds.filter(({ adopt }) => adopt !== undefined);
  }

  get tables(): ConfigManager[] {
    return this.kinds.flatMap(({ tables = [] }) => tables);
  }

  /** Collects changes until `unwatch` is called. */
  watch(kinds: Iterable<StateKind>, what: 'everything' | 'changes'): Changes {
    const reader = new Changes(kinds, what);
    this.#readers.add(reader);
    return reader;
  }

  unwatch(reader: Changes): void {
    this.#readers.delete(reader);
  }

  /** Runs adoptions one after the other. So an older copy can't replace a newer one, nor a new master's changes. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.#adopting.run(work);
  }

  /** Resolves when the kinds are on disk as they are now. @throws GantryError IO, DISK_FULL */
  async saved(kinds: readonly StateKind[] = this.kinds): Promise<void> {
    for (const { tables = [] } of kinds) for (const table of tables) await table.saved();
  }

  /** Lists the files of a backup (docs/formats/bucket.md). */
  *files(): Generator<TableSource> {
    for (const kind of this.kinds.toReversed()) {
      const used = kind.tables?.filter((table) => !(table instanceof EntryTable && table.size === 0)) ?? [];
      yield* kind.files?.() ?? used.map((table) => tableFile(this.#clock, table, kind.needsLog));
    }
  }
}

/** Declares a table that doesn't depend on the log, and that only Gantry's change feed copies. */
export function tableKind(clock: Clock, name: string, title: string, table: ConfigManager & KeyedTable): StateKind {
  const adopt: StateKind['adopt'] = (part) => adoptEntries(clock, part, table);
  return { name, title, needsLog: false, entries: table, adopt, tables: [table] };
}

/** Returns the file of a table, as it would be saved now. */
export function tableFile(clock: Clock, table: ConfigManager, isProgress: boolean): TableSource {
  const read = () => bytesInTurns(clock, table.pieces());
  return { name: `config/${table.fileName}`, isProgress, version: table.changeCount, read };
}
