// Says how complete this store's primary state is (gantry/state.json in docs/formats/store-files.md).
//
// A copy that lacks its snapshot acknowledges nothing to a master.
//
// Such a copy can have a longer log than a master that has lost its power. A master with a fixed role then copies that
// log back, but keeps its own state. A controller elects that master once `gantryElectionWaitMillis` have passed, if no
// other member was in sync. A member of the sync state set can lack its snapshot again, after it has undone a deletion.
// It counts as absent once a complete member of the set has waited that long.

import { type JsonObject, type PrettyDocument, toJsonBytes } from '../../../../common/index.ts';
import { type ConfigDependencies, ConfigManager } from '../../../base/config-manager.ts';
import { readBoolean, readInteger, readList, readText } from '../../../base/json-fields.ts';

/**
 * The file has these fields and `"version":1`. Only a member of a group has it, and a store that was restored from one.
 */
export interface Noted {
  /**
   * The saved tables have the changes of all records of the journal below this queue offset. It is raised after the
   * tables are saved, and lowered when the log is truncated.
   */
  readonly journal: number;
  /** Whether the log has begun again, and the state that belongs to it has not been copied yet. */
  readonly lacksSnapshot: boolean;
  /** Whether the compaction logs were ever compared with a master's. */
  readonly hasCompacted: boolean;
  /**
   * Set while a master with a fixed role has crashed, and has not compared its log with its slaves' since. It is also
   * set while such a master copies its log back from a slave.
   */
  readonly awaitsSlaves?: true | undefined;
  /**
   * On a slave, the saved table has every topic with a record below this physical offset, unless it was deleted. It is
   * saved when the topics change, and otherwise at most every 5 s. If the slave leads, it creates the unknown topics
   * that have later records.
   */
  readonly topicsKnownTo?: number | undefined;
  /** Members have the same id once they have compared their users. */
  readonly usersId: string | undefined;
  /** The users that differ from the master's, and are not overwritten. */
  readonly disputedUsers: readonly string[];
}

export class CopyNote extends ConfigManager {
  #noted: Noted = { journal: 0, lacksSnapshot: false, hasCompacted: false, usersId: undefined, disputedUsers: [] };

  constructor(deps: ConfigDependencies, root: string) {
    super({ ...deps, folder: `${root}/gantry` }, 'state.json');
  }

  get noted(): Noted {
    return this.#noted;
  }

  /** The change is not saved yet. */
  change(news: Partial<Noted>): void {
    const before = this.#noted;
    this.#noted = { ...before, ...news };
    if (Buffer.compare(toJsonBytes(before), toJsonBytes(this.#noted)) !== 0) this.markChanged();
  }

  /** Makes the next save write the file even if it has its default content. */
  markUnsaved(): void {
    this.markChanged();
  }

  protected override document(): PrettyDocument {
    return { version: 1, ...this.#noted };
  }

  protected override decode(json: JsonObject): void {
    this.#noted = {
      journal: readInteger(json, 'journal') ?? 0,
      lacksSnapshot: readBoolean(json, 'lacksSnapshot') ?? false,
      hasCompacted: readBoolean(json, 'hasCompacted') ?? false,
      awaitsSlaves: readBoolean(json, 'awaitsSlaves') || undefined,
      topicsKnownTo: readInteger(json, 'topicsKnownTo'),
      usersId: readText(json, 'usersId'),
      disputedUsers: (readList(json, 'disputedUsers') ?? []).map(String),
    };
  }
}
