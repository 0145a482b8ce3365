// Live settings that a request has changed, as primary state (config/gantrySettings.json). A member adopts each change
// once, and saves it in its own file like any other. So an operator who edits that file later is not overruled.
//
// One rule decides between the file and the store. An entry records what a start reads after the change (`atStart` and
// `wasGiven`): the new value if the file has got it, and otherwise the old one. A start makes the change again only if it
// still reads that. If not, the file has been edited or deployed again, and wins for good (`isKept` turns false).
//
// That record describes the file of one store, `savedFor`. A store that was restored or copied may come with the file
// from before the first change, so at its first start `original` counts too.
//
// An entry with `isOfLibrary` is the retention of a `Store` (store/embedded/broker-tables.ts). A program's value wins over it.
// Its highest fileReservedTime stands for no limit, so the broker does not make that a written setting.
//
// A setting that was unset has `isUnset`, and its default as `value`.
//
// The file is `{"table":{"KEY":{"value":"...","atMs":T,"original":"...","isKept":true,"atStart":"...","wasGiven":false,
// "savedFor":"..."}}}`.

import { isDeepStrictEqual } from 'node:util';
import { editProperties, MACHINE_SETTINGS } from '../../../../common/config/index.ts';
import {
  type BaseDependencies,
  errorText,
  type Findings,
  GantryError,
  type JsonObject,
} from '../../../../common/index.ts';
import { CONSUMED_SETTING, FOR_EVER_HOURS } from '../../../../protocol/index.ts';
import type { ConfigDependencies } from '../../../base/config-manager.ts';
import { EntryTable } from '../../../base/entry-table.ts';
import { readInteger, readObject, readText } from '../../../base/json-fields.ts';
import { FROM_MASTER, FROM_STORE, type RuntimeConfig } from '../../../base/runtime-config.ts';
import { SETTINGS_DIFFER } from './copy-status.ts';
import type { Entries, Part, StateKind } from './kind.ts';

export interface SettingDependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly settings: RuntimeConfig;
  readonly table: EntryTable;
  isMaster(): boolean;
  /** Identifies a store that was restored or copied. */
  copyId(): string | undefined;
  /** Differs between a store's folder and a copy of it. A single broker's store has no `copyId`. */
  folderId(): string;
  /** Whether this broker is a slave, or takes part in elections. */
  isMember(): boolean;
}

/** A setting that is absent and one that is named with its default have the same value. */
interface Configured {
  readonly value: string;
  readonly isGiven: boolean;
}

interface Wanted {
  readonly value: string;
  readonly isUnset: boolean;
}

function wantedBy(entry: JsonObject): Wanted {
  return { value: readText(entry, 'value') ?? '', isUnset: entry['isUnset'] === true };
}

function changeText(key: string, { isUnset, value }: Wanted): string {
  return isUnset ? `${key} (unset)` : `${key}=${value}`;
}

function isLibraryWithoutLimit(key: string, entry: JsonObject | undefined): boolean {
  return key === 'fileReservedTime' && entry?.['isOfLibrary'] === true && entry['value'] === String(FOR_EVER_HOURS);
}

const FINDING = 'setting-not-copied';

export function settingTable(files: ConfigDependencies, settings: RuntimeConfig): EntryTable {
  return new EntryTable(files, 'gantrySettings.json', {
    check(entry, key) {
      if (settings.knows(key)) for (const field of ['value', 'atStart', 'original']) readText(entry, field);
    },
  });
}

export class SettingKind implements StateKind {
  readonly name = 'settings';
  readonly title = 'live settings';
  readonly needsLog = false;
  readonly tables: readonly EntryTable[];
  /** An entry has the value as text, and in `atMs` when it was set. One that an edit has superseded is not sent. */
  readonly entries: Entries;
  readonly #deps: SettingDependencies;
  /** The values that this broker has started with, for the settings that have changed since. */
  readonly #atStart = new Map<string, Configured>();
  #onlyHere: readonly string[] = [];

  constructor(deps: SettingDependencies) {
    const { clock, isMaster, settings, table } = deps;
    this.#deps = deps;
    this.tables = [table];
    this.entries = {
      keys: () => table.keys(),
      entry: (key) => {
        const entry = table.entry(key);
        return entry !== undefined && settings.knows(key) && this.#isInForce(key, wantedBy(entry)) ? entry : undefined;
      },
      whenChanged: (listener) => table.whenChanged(listener),
    };
    settings.beforeChange(({ isUnset = false, key, value }) => {
      this.#atStart.getOrInsertComputed(key, () => this.#configured(key));
      if (!isMaster() || MACHINE_SETTINGS.includes(key)) return;
      const earlier = table.entry(key);
      // Only the time tells an unset from a change to the default, in an entry that Gantry 0.11.0 has saved.
      const atMs = Math.max(clock.now(), (readInteger(earlier ?? {}, 'atMs') ?? -1) + 1);
      this.#note(key, { value: String(value), isUnset }, atMs);
      // A restore needs the original value, which the configuration file is about to lose. And without a lasting
      // file, only the table has the change.
      if (earlier === undefined || settings.mayLoseChanges) table.persistIfChanged();
    });
  }

  /** Makes the changes again that this start has lost, and names those that its settings overrule. */
  restore(): void {
    const { copyId, isMember, logger, settings, table } = this.#deps;
    this.#completeLibrary();
    for (const key of [...table.keys()].filter((one) => this.#isUsable(one))) {
      if (isLibraryWithoutLimit(key, table.entry(key)) && !settings.isGiven(key)) continue;
      const entry = this.#converted(key, table.entry(key)!);
      const saved = wantedBy(entry);
      const { isGiven, value } = this.#configured(key);
      const isCopy = entry['savedFor'] !== this.#storeId && (copyId() !== undefined || isMember());
      // A program's value is no part of the file from which an unset has removed the setting.
      const isPassedAgain = saved.isUnset && !settings.mayLoseChanges;
      const yieldsToProgram = entry['isOfLibrary'] === true && settings.isWritten(key) && !isGiven;
      const isAsRecorded =
        value === entry['atStart'] && isGiven === entry['wasGiven'] && !isPassedAgain && !yieldsToProgram;
      const applies = entry['isKept'] === true && (isAsRecorded || (isCopy && value === entry['original']));
      const differs = !this.#isInForce(key, saved);
      const source = `${value} (${settings.origin(key)})`;
      if (applies && differs) {
        if (isGiven) {
          logger.warn(
            `the store keeps the change ${changeText(key, saved)}, which overrules ${source}; "gantry config set" changes it`,
          );
        }
        this.#change(key, saved, FROM_STORE);
      } else if (differs && entry['isKept'] === true && !yieldsToProgram) {
        logger.warn(`${key}=${source} overrules the earlier change ${changeText(key, saved)}`);
      }
      const next = { ...entry, ...this.#record(key, saved), isKept: applies || !differs };
      if (!isDeepStrictEqual(next, table.entry(key))) table.adoptEntry(key, next);
    }
  }

  /** A `Store` of Gantry 0.12.0 has recorded only by its fileReservedTime that it keeps its events for ever. */
  #completeLibrary(): void {
    const { table } = this.#deps;
    const limit = table.entry('fileReservedTime');
    if (!isLibraryWithoutLimit('fileReservedTime', limit) || table.entry(CONSUMED_SETTING) !== undefined) return;
    table.adoptEntry(CONSUMED_SETTING, { ...limit, original: '-1', atStart: '-1', wasGiven: false });
  }

  /** Gantry 0.11.0 and earlier recorded what the start read before the change, and had further fields. */
  #converted(key: string, { inGroup, restoredIn, ...entry }: JsonObject): JsonObject {
    if (inGroup === undefined && 'savedFor' in entry) return entry;
    const { copyId, folderId, settings } = this.#deps;
    const isLost = entry['isKept'] ?? (inGroup === true && !settings.hasOwnFile);
    const isOfOther = restoredIn !== copyId() || (entry['savedFor'] ?? folderId()) !== folderId();
    const wasInFile = !isLost || settings.hasMountedFile;
    const { isUnset, value } = wantedBy(entry);
    return {
      ...entry,
      wasGiven: entry['wasGiven'] ?? settings.isGiven(key),
      ...(wasInFile && { atStart: value, wasGiven: !isUnset }),
      isKept: entry['isKept'] !== false || isOfOther,
      savedFor: isOfOther ? '' : this.#storeId,
    };
  }

  /** Warns of a name that a later release may have saved. Its entry stays in the file, for the next upgrade. */
  #isUsable(key: string): boolean {
    const { logger, settings, table } = this.#deps;
    if (settings.knows(key)) return true;
    logger.warn(`${table.path}: this release has no setting ${key}, so its saved value is not used`);
    return false;
  }

  get #storeId(): string {
    return [this.#deps.folderId(), this.#deps.copyId() ?? []].flat().join(' ');
  }

  adopt({ entries, isWhole, keys }: Part): void {
    for (const key of keys) {
      const entry = readObject(entries, key);
      if (entry === undefined || readText(entry, 'value') === undefined || MACHINE_SETTINGS.includes(key)) continue;
      const [wanted, atMs] = [wantedBy(entry), readInteger(entry, 'atMs')];
      const own = this.#deps.table.entry(key);
      const isKnown = own !== undefined && own['atMs'] === atMs && own['value'] === wanted.value;
      // Gantry 0.11.0 has saved entries without `isUnset`, so of two copies of a change, the one that has it is right.
      if (isKnown && (own['isUnset'] === true || !wanted.isUnset)) continue;
      if (this.#change(key, wanted, FROM_MASTER)) this.#note(key, wanted, atMs ?? 0, readText(entry, 'original'));
    }
    const suspects = isWhole ? [...this.entries.keys()] : this.#onlyHere;
    this.#report(suspects.filter((key) => this.entries.entry(key) !== undefined && !(key in entries)));
  }

  /** A master lacks a change if it ran an older version when that was made. Its own value is not known here. */
  #report(onlyHere: readonly string[]): void {
    const { isMaster, findings, table } = this.#deps;
    this.#onlyHere = onlyHere;
    if (onlyHere.length === 0 || isMaster()) return findings.clear(SETTINGS_DIFFER);
    findings.raise({
      id: SETTINGS_DIFFER,
      severity: 'note',
      text:
        'These settings were changed at run time on this slave, but its master has no ' +
        'record of the change: ' +
        `${onlyHere.map((key) => changeText(key, wantedBy(table.entry(key)!))).join(', ')}. ` +
        'A failover may change their values.',
      advice: 'Repeat each change with "gantry config set" or "gantry config unset".',
    });
  }

  #valueOf(key: string): string {
    return String(this.#deps.settings.value(key));
  }

  #configured(key: string): Configured {
    return { value: this.#valueOf(key), isGiven: this.#deps.settings.isGiven(key) };
  }

  /** A default means more once it is written, so the value alone does not tell. */
  #isInForce(key: string, { isUnset, value }: Wanted): boolean {
    const { settings } = this.#deps;
    return isUnset ? !settings.isWritten(key) : settings.isGiven(key) && value === this.#valueOf(key);
  }

  /** Returns what the next start will read for a setting after this change, unless somebody edits the file. */
  #record(key: string, { isUnset, value }: Wanted): JsonObject {
    const read = this.#deps.settings.mayLoseChanges
      ? (this.#atStart.get(key) ?? this.#configured(key))
      : { value, isGiven: !isUnset };
    return { atStart: read.value, wasGiven: read.isGiven, savedFor: this.#storeId };
  }

  /** A member takes the master's `original`, because its own file may have kept a change that its table has lost. */
  #note(key: string, wanted: Wanted, atMs: number, theirs?: string): void {
    const { table } = this.#deps;
    const { isUnset, value } = wanted;
    const first = this.#atStart.get(key) ?? this.#configured(key);
    const original = theirs ?? readText(table.entry(key) ?? {}, 'original') ?? first.value;
    // The change of a single broker is noted too, for its backup and for replicas that may join it.
    table.adoptEntry(key, {
      value,
      ...(isUnset && { isUnset }),
      atMs,
      original,
      isKept: true,
      ...this.#record(key, wanted),
    });
  }

  /**
   * A setting that this member refuses holds up nothing else.
   * @throws GantryError DISK_FULL for a change from the master, which is then copied again
   */
  #change(key: string, wanted: Wanted, from: string): boolean {
    const { clock, findings, settings } = this.#deps;
    try {
      // An earlier change may be in force without being in the file, if the disk was full.
      if (!this.#isInForce(key, wanted) || this.#atStart.has(key)) {
        const body = wanted.isUnset ? { unset: key } : Buffer.from(editProperties('', key, wanted.value));
        settings.change(body, from, clock.now());
      }
      findings.clear(FINDING, key);
      return true;
    } catch (error) {
      if (from === FROM_MASTER && error instanceof GantryError && error.code === 'DISK_FULL') throw error;
      findings.raise({
        id: FINDING,
        subject: key,
        severity: 'warning',
        text: `This slave could not apply its master's setting ${changeText(key, wanted)}: ${errorText(error)}.`,
        advice:
          "Make the change in this broker's configuration file, together with any " +
          'settings that it depends on, and restart the broker.',
      });
      return false;
    }
  }
}
