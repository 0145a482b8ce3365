// Remembers below which physical offset the timer's records have been replaced by copies (timer-copying.ts). The timer
// log may still name those records, and everything that reads it skips such entries.
//
//   copies are written ─► `below` moves, in memory ─► they are durable ─► config/gantryTimerCopies.json ─► slaves
//
// So a crash or a failover in between brings the originals back, which repeats a message but loses none.

import type { JsonObject } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { readInteger } from '../../base/json-fields.ts';
import { OwnLog } from '../../base/own-log.ts';

const KEY = 'copied';

/**
 * The records before `below` are not needed by a log that reaches `logEnd`. The file is `{"table":{"copied":MARK}}`.
 */
type Mark = { readonly below: number; readonly logEnd: number };

export class CopyMark {
  readonly table: EntryTable;
  readonly #log: OwnLog;
  /** The mark whose copies are not durable yet. */
  #pending: Mark | undefined;

  constructor(deps: ConfigDependencies, store: MessageStore) {
    this.table = new EntryTable(deps, 'gantryTimerCopies.json', { check: markIn });
    this.#log = new OwnLog(store);
    store.watchLog({ truncated: (end) => this.logEndsAt(end) });
  }

  /** The timer ignores the records before this physical offset. */
  get below(): number {
    return (this.#pending ?? this.#saved).below;
  }

  /** Retention may remove the timer's records before this physical offset. */
  get releasedBelow(): number {
    const { below, logEnd } = this.#saved;
    return logEnd <= this.#log.safeEnd ? below : 0;
  }

  get #saved(): Mark {
    return markIn(this.table.entry(KEY) ?? {});
  }

  /** Call this when all waiting records before `below` have a copy in the log. */
  advance(below: number): void {
    if (below > this.below) this.#pending = { below, logEnd: this.#log.watermarks.wrote };
  }

  /** Saves the mark if its copies are durable. Returns false if they are not. */
  settle(): boolean {
    if (this.#pending === undefined) return true;
    if (this.#pending.logEnd > this.#log.safeEnd) return false;
    this.table.set(KEY, this.#pending);
    this.#pending = undefined;
    return true;
  }

  /** Is called when another broker becomes master, which may lack the last copies. */
  forgetPending(): void {
    this.settle();
    this.#pending = undefined;
  }

  /** Takes the mark of another broker of the group, if it is ahead of this one. */
  adoptIfFurther(entry: JsonObject | undefined): void {
    if (markIn(entry ?? {}).below > this.#saved.below) this.table.set(KEY, entry);
  }

  /** Lets the originals count again if the log has lost their copies. */
  logEndsAt(end: number): void {
    if ((this.#pending?.logEnd ?? 0) > end) this.#pending = undefined;
    if (this.#saved.logEnd > end) this.table.set(KEY, undefined);
  }
}

function markIn(entry: JsonObject): Mark {
  return { below: readInteger(entry, 'below') ?? 0, logEnd: readInteger(entry, 'logEnd') ?? 0 };
}
