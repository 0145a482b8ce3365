// Users and their ACLs as primary state. Operators and `mqadmin` may also change them on a slave, and members of an
// older group were never made equal. A user that differs for such a reason is disputed: both versions stay, and the
// operator decides (docs/design/replication.md).
//
// A change on the master is such a decision. Its version is copied with the user, and stays as a tombstone when the user
// is deleted (config/gantryUserVersions.json). So a member that was down can tell which decisions it has missed.
// Once a master that waits for replicas has changed a user, the entry also has `base`, the version before the first
// such change. That tells a decision for the group from a change that a broker has made on its own.
//
// When members first compare their users, a dispute is ended only by a deletion, or by a change on a master that waits
// for replicas. The latter does not overwrite an unrelated user of the same name that a new member brings.
//
// The file is `{"table":{"NAME":{"version":N,"base":N}}}`. `base` is 0 if the user had no version before.

import type { AccountStore } from '../../../../auth/index.ts';
import type { TableSource } from '../../../../bucket/backup/index.ts';
import { type Clock, type Findings, type JsonObject, listText, type Random, toJson } from '../../../../common/index.ts';
import { type FileSystem, readWhole } from '../../../../io/index.ts';
import { isConfirmedByOthers, type MessageStore } from '../../../../store/index.ts';
import type { EntryTable } from '../../../base/entry-table.ts';
import { readInteger, readList, readObject, readText } from '../../../base/json-fields.ts';
import type { CopyNote } from './copy-note.ts';
import { USERS_DIFFER } from './copy-status.ts';
import { type Entries, keysOf, type Part, type StateKind } from './kind.ts';

export interface AccountDependencies {
  readonly clock: Clock;
  readonly peerClock: Clock;
  readonly random: Random;
  readonly findings: Findings;
  readonly store: MessageStore;
  readonly note: CopyNote;
  readonly accounts: AccountStore;
  readonly versions: EntryTable;
}

/** A command changes one member after the other, so a difference is reported only when it has lasted this long. */
const QUIET_MS = 5000;

export class AccountKind implements StateKind {
  readonly name = 'accounts';
  readonly title = 'users and ACLs';
  readonly needsLog = false;
  readonly isSecret = true;
  readonly entries: Entries;
  readonly tables: readonly EntryTable[];
  readonly #deps: AccountDependencies;
  /** The master's users, each as JSON text. */
  readonly #theirs = new Map<string, string>();
  #isAdopting = false;
  #changedHereAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: AccountDependencies) {
    const { accounts, note, versions } = deps;
    this.#deps = deps;
    this.tables = [versions];
    this.entries = {
      keys: () => new Set([...accounts.keys(), ...versions.keys()]),
      entry: (name) => ({ ...accounts.entry(name), ...versions.entry(name) }),
      whenChanged: (listener) => accounts.whenChanged(listener),
    };
    accounts.whenChanged((username) => {
      if (!this.#isAdopting) this.#changedByRequest(username);
    });
    accounts.afterChanges(() => {
      if (!this.#isAdopting) for (const table of [versions, note]) table.persistIfChanged();
    });
  }

  fields(): Record<string, string> {
    const { note, random } = this.#deps;
    if (note.noted.usersId === undefined) {
      note.change({ usersId: [0, 1].map(() => random.int(2 ** 31).toString(36)).join('-') });
      note.persistIfChanged();
    }
    return { usersId: toJson(note.noted.usersId), disputedUsers: toJson(note.noted.disputedUsers) };
  }

  adopt(part: Part): void {
    const { accounts, note, versions } = this.#deps;
    const { entries, fields, isWhole } = part;
    const usersId = (fields && readText(fields, 'usersId')) ?? note.noted.usersId;
    const isFirstMeeting = usersId !== note.noted.usersId;
    const disputed = new Set(note.noted.disputedUsers);
    const disputedThere = new Set((fields && readList(fields, 'disputedUsers')) ?? []);
    const taken = new Map<string, JsonObject | undefined>();
    const newVersions = new Map<string, JsonObject | undefined>();
    if (isWhole) this.#theirs.clear();
    for (const name of keysOf(part, this.entries)) {
      if (name === undefined) continue;
      const sent = readObject(entries, name) ?? {};
      const { version: _version, base: _base, ...account } = sent;
      const entry = 'user' in account ? account : undefined;
      const isNewer = versionOf(sent) > versionOf(versions.entry(name));
      if (isNewer || isFirstMeeting) newVersions.set(name, versionEntry(versionOf(sent), readInteger(sent, 'base')));
      if (entry === undefined) this.#theirs.delete(name);
      else this.#theirs.set(name, toJson(entry));
      const isMissed =
        isNewer && !disputedThere.has(name) && (!isFirstMeeting || this.#countsAtFirstMeeting(name, sent));
      if (!isWhole || isMissed) disputed.delete(name);
      else if (this.#differs(name) && (isFirstMeeting || disputedThere.has(name))) {
        const isBlank = accounts.get(name) === undefined || accounts.fromSettings.has(name);
        if (!(isBlank && note.noted.lacksSnapshot)) disputed.add(name);
      }
      if (!disputed.has(name) && this.#differs(name)) taken.set(name, entry);
    }
    if (fields !== undefined) for (const name of disputed) if (!this.#differs(name)) disputed.delete(name);
    this.#isAdopting = true;
    try {
      accounts.adopt(taken);
    } finally {
      this.#isAdopting = false;
    }
    // A version is saved after its user, or a crash would lose the decision. It is saved before the id, or the next
    // meeting would take it for a missed one.
    for (const [name, version] of newVersions) versions.adoptEntry(name, version);
    if (versions.changed) versions.persist();
    note.change({ usersId, disputedUsers: [...disputed] });
    if (note.changed) note.persist();
    this.#report(fields === undefined ? [] : [...disputed]);
  }

  /**
   * Members that have never compared their users may each have made their own, so only a deletion or a decision for the
   * group counts. The latter does not cover a new member that brings an unrelated user of the same name.
   */
  #countsAtFirstMeeting(username: string, sent: JsonObject): boolean {
    const { note, versions } = this.#deps;
    const isUnrelated = note.noted.lacksSnapshot && baseOf(sent) !== baseOf(versions.entry(username));
    return !('user' in sent) || ('base' in sent && !isUnrelated);
  }

  #differs(username: string): boolean {
    const own = this.#deps.accounts.entry(username);
    return (own && toJson(own)) !== this.#theirs.get(username);
  }

  #changedByRequest(username: string): void {
    const { accounts, clock, note, peerClock, store, versions } = this.#deps;
    const before = versions.entry(username) ?? {};
    const isForGroup = 'base' in before || isConfirmedByOthers(store.config) || store.replication.needed > 0;
    // Unlike a counter, the time also exceeds a version that a former master has given to only some members.
    const version = Math.max(clock.now(), versionOf(before) + 1);
    if (!accounts.isCopy()) {
      versions.adoptEntry(username, versionEntry(version, isForGroup ? baseOf(before) : undefined));
    }
    const others = note.noted.disputedUsers.filter((name) => name !== username);
    const isDisputed = accounts.isCopy() && this.#differs(username);
    this.#changedHereAtMs = peerClock.monotonic();
    note.change({ disputedUsers: isDisputed ? [...others, username] : others });
  }

  #report(disputed: readonly string[]): void {
    const { findings, peerClock } = this.#deps;
    if (disputed.length === 0) return findings.clear(USERS_DIFFER);
    if (peerClock.monotonic() - this.#changedHereAtMs < QUIET_MS) return;
    const names = disputed.map((name) => JSON.stringify(name));
    findings.raise({
      id: USERS_DIFFER,
      severity: 'warning',
      text: `The users ${listText(names)} differ between this slave and its master, or exist on only one of them. Neither version is overwritten, so a failover would change who has access.`,
      advice:
        'Create, update or delete each of these users with "gantry users" and "gantry ' +
        'acl", while the master and all its slaves are running.',
    });
  }
}

/** Returns 0 for a user that no request has changed on a master. */
function versionOf(entry: JsonObject = {}): number {
  return readInteger(entry, 'version') ?? 0;
}

/** Returns the version that a user had before any decision for the group. */
function baseOf(entry: JsonObject = {}): number {
  return readInteger(entry, 'base') ?? versionOf(entry);
}

function versionEntry(version: number, base: number | undefined): JsonObject | undefined {
  if (version === 0) return undefined;
  return base === undefined ? { version } : { version, base };
}

/**
 * Returns the files of users and ACLs for a backup. A store may have them even while its broker keeps no users.
 * Changing an account replaces several files in one synchronous step, so all of them are read in one step too.
 */
export function accountFiles(fs: FileSystem, root: string): TableSource[] {
  return ['config/users', 'config/acls'].flatMap((folder) => {
    const names = fs.stat(`${root}/${folder}`) === undefined ? [] : fs.list(`${root}/${folder}`);
    return names
      .filter((name) => /^(CURRENT|MANIFEST-\d+|OPTIONS-\d+|\d+\.(log|sst))$/.test(name))
      .map((name) => {
        const bytes = readWhole(fs, `${root}/${folder}/${name}`);
        return { name: `${folder}/${name}`, isProgress: false, read: () => bytes };
      });
  });
}
