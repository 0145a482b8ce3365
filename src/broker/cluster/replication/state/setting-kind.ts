// Live settings that a request has changed, as primary state (config/gantrySettings.json). A member adopts each change
// once, and saves it in its own file like any other. So an operator who edits that file later is not overruled.
//
// A restored broker, and one without a file of its own (`inGroup` or `isKept`) or with a temporary one (`isKept`), sets
// a saved value again at a start, if it starts with the value `atStart`. Unless it is restored, it does not if
// `wasGiven` is false and the start names the setting. A restored broker also does so if it starts with `original`, the
// value before the first change. It then notes its store's identity in `restoredIn`, so that a later edit of its file
// is not undone. While a change is in force on a broker that is no slave and takes part in no elections, `savedFor`
// identifies the store's folder. A member that starts in another folder counts as restored, once.
//
// A writable file that is mounted into the image receives each change, but a deployment may write its original text
// again. So the change is `isKept` too, and `atStart` stays the value that the file had before the broker wrote to it.
//
// A setting that was unset has `isUnset`, and its default as `value`. Gantry 0.11.0 takes that for a change to the default.

import { editProperties, MACHINE_SETTINGS } from '../../../../common/config/index.ts';
import {
  type BaseDependencies,
  errorText,
  type Findings,
  GantryError,
  type JsonObject,
} from '../../../../common/index.ts';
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
  /** Whether this broker is a master that has, or should have, replicas. */
  hasReplicas(): boolean;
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
      if (!this.#atStart.has(key)) this.#atStart.set(key, this.#configured(key));
      if (!isMaster() || MACHINE_SETTINGS.includes(key)) return;
      const earlier = table.entry(key);
      // Only the time tells an unset from a change to the default, if a member of 0.11.0 has passed it on.
      const atMs = Math.max(clock.now(), (readInteger(earlier ?? {}, 'atMs') ?? -1) + 1);
      this.#note(key, { value: String(value), isUnset }, atMs);
      // A restore needs the original value, which the configuration file is about to lose. And without a lasting
      // file, only the table has the change.
      if (earlier === undefined || settings.mayLoseChanges) table.persistIfChanged();
    });
  }

  /**
   * Makes the changes again that this start has lost: in a store that was restored or copied, and on a broker
   * whose file does not keep them. A setting that has another value than at the last start, or was absent then and is
   * named now, stays as it is.
   */
  restore(): void {
    const { isMember, logger, settings, table } = this.#deps;
    const copyId = this.#deps.copyId();
    const folderId = this.#deps.folderId();
    const keys = [...table.keys()].filter((key) => this.#isUsable(key));
    for (const key of keys) {
      const entry = table.entry(key)!;
      // Each copy makes a change only once, because its file keeps it. A copy of that copy may have another file.
      const isNewCopy = copyId !== undefined && (entry['restoredIn'] !== copyId || !settings.hasOwnFile);
      const isRestored = isNewCopy || (isMember() && (entry['savedFor'] ?? folderId) !== folderId);
      const isLost = isRestored || entry['isKept'] === true || (!settings.hasOwnFile && entry['inGroup'] === true);
      // The file of a restored broker may be the original one, which has none of the saved changes.
      const bases = [readText(entry, 'atStart'), isRestored ? readText(entry, 'original') : undefined];
      if (!isLost) continue;
      const saved = wantedBy(entry);
      const { isGiven, value: configured } = this.#configured(key);
      const isNewlyGiven = isGiven && entry['wasGiven'] === false && !isRestored;
      const differs = saved.value !== configured || (saved.isUnset && isGiven);
      if (settings.mayFileBeReset && this.#isInForce(key, saved) && !isRestored) continue;
      if (isNewlyGiven || !bases.includes(configured)) {
        if (differs) {
          logger.info(
            `${key}=${configured} is configured, so the saved ${saved.isUnset ? 'unset' : `value ${saved.value}`} is not used`,
          );
        }
        if (entry['isKept'] === true) table.adoptEntry(key, { ...entry, isKept: false });
        continue;
      }
      if (isGiven && differs) {
        logger.warn(
          `the store keeps the change ${changeText(key, saved)}, which overrules ${configured} (${settings.origin(key)}); "gantry config set" changes it`,
        );
      }
      this.#change(key, saved, FROM_STORE);
      table.adoptEntry(key, {
        ...entry,
        wasGiven: isGiven,
        ...((settings.hasTemporaryFile || settings.mayFileBeReset) && { isKept: true }),
        ...(isNewCopy && { restoredIn: copyId }),
        ...(isMember() && { inGroup: true }),
      });
    }
    for (const key of keys) {
      const { savedFor, ...entry } = table.entry(key)!;
      const mark = this.#isInForce(key, wantedBy(entry)) ? this.#markOfSingle : undefined;
      if (savedFor !== mark?.savedFor) table.adoptEntry(key, { ...entry, ...mark });
    }
  }

  /** Warns of a name that a later release may have saved. Its entry stays in the file, for the next upgrade. */
  #isUsable(key: string): boolean {
    const { logger, settings, table } = this.#deps;
    if (settings.knows(key)) return true;
    logger.warn(`${table.path}: this release has no setting ${key}, so its saved value is not used`);
    return false;
  }

  /** Marks a change that a single broker's file keeps. A member that starts on a copy of the store may lack that file. */
  get #markOfSingle(): { savedFor: string } | undefined {
    const { folderId, isMember, settings } = this.#deps;
    return settings.hasOwnFile && !isMember() ? { savedFor: folderId() } : undefined;
  }

  adopt({ entries, isWhole, keys }: Part): void {
    for (const key of keys) {
      const entry = readObject(entries, key);
      if (entry === undefined || readText(entry, 'value') === undefined || MACHINE_SETTINGS.includes(key)) continue;
      const [wanted, atMs] = [wantedBy(entry), readInteger(entry, 'atMs')];
      const own = this.#deps.table.entry(key);
      const isKnown = own !== undefined && own['atMs'] === atMs && own['value'] === wanted.value;
      // Gantry 0.11.0 drops `isUnset`, so of two copies of a change, the one that has it is right.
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

  /** Returns what a start will read for a setting if its file has lost the changes. */
  #asDeployed(key: string): Configured {
    const { settings, table } = this.#deps;
    const entry = table.entry(key);
    if (settings.mayFileBeReset && entry?.['isKept'] === true) {
      return { value: readText(entry, 'atStart') ?? '', isGiven: entry['wasGiven'] !== false };
    }
    return this.#atStart.get(key) ?? this.#configured(key);
  }

  /** A member takes the master's `original`, because its own file may have kept a change that its table has lost. */
  #note(key: string, { isUnset, value }: Wanted, atMs: number, theirs?: string): void {
    const { hasReplicas, isMaster, settings, table } = this.#deps;
    const { isGiven: wasGiven, value: atStart } = this.#asDeployed(key);
    const original = theirs ?? readText(table.entry(key) ?? {}, 'original') ?? atStart;
    // The change of a single broker is noted too, for its backup and for replicas that may join it.
    table.adoptEntry(key, {
      value,
      ...(isUnset && { isUnset }),
      atMs,
      atStart,
      wasGiven,
      original,
      inGroup: !isMaster() || hasReplicas(),
      // A single broker of 0.6.0 dropped its changes at the next start, and an upgrade must not bring those back.
      ...(settings.mayLoseChanges && { isKept: true }),
      ...this.#markOfSingle,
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
