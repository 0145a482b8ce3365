// Users and their ACLs as primary state. Operators and `mqadmin` may also change them on a slave, and members of an
// older group were never made equal. A user that differs for such a reason is disputed: both versions stay, and the
// operator decides (docs/design/primary-state.md).

import type { AccountStore } from '../../../auth/index.ts';
import { type Clock, clearFinding, type Logger, type Random, raiseFinding, toJson } from '../../../common/index.ts';
import { type FileSystem, readWhole } from '../../../io/index.ts';
import type { TableSource } from '../../../replication/backup/index.ts';
import { readList, readObject, readText } from '../../json-fields.ts';
import type { CopyNote } from './copy-note.ts';
import { USERS_DIFFER } from './copy-status.ts';
import { keysOf, type Part, type StateKind } from './kind.ts';

export interface AccountDependencies {
  readonly peerClock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly note: CopyNote;
  readonly accounts: AccountStore;
}

/** A command changes one member after the other, so a difference is reported only when it has lasted this long. */
const QUIET_MS = 5000;
const MAX_NAMED = 10;

export class AccountKind implements StateKind {
  readonly name = 'accounts';
  readonly title = 'users and ACLs';
  readonly needsLog = false;
  readonly isSecret = true;
  readonly entries: AccountStore;
  readonly #deps: AccountDependencies;
  /** The master's users, each as JSON text. */
  readonly #theirs = new Map<string, string>();
  #isAdopting = false;
  #changedHereAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: AccountDependencies) {
    this.#deps = deps;
    this.entries = deps.accounts;
    deps.accounts.whenChanged((username) => {
      if (!this.#isAdopting) this.#changedByRequest(username);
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
    const { accounts, note } = this.#deps;
    const { entries, fields, isWhole } = part;
    const usersId = (fields && readText(fields, 'usersId')) ?? note.noted.usersId;
    const disputed = new Set(note.noted.disputedUsers);
    const disputedThere = new Set((fields && readList(fields, 'disputedUsers')) ?? []);
    const taken = new Map<string, ReturnType<typeof readObject>>();
    if (isWhole) this.#theirs.clear();
    for (const name of keysOf(part, accounts)) {
      const entry = readObject(entries, name);
      if (entry === undefined) this.#theirs.delete(name);
      else this.#theirs.set(name, toJson(entry));
      // A change on the master is a decision of the operator. A whole table is only the result of an unknown past.
      if (!isWhole) disputed.delete(name);
      else if (this.#differs(name) && (usersId !== note.noted.usersId || disputedThere.has(name))) {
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
    note.change({ usersId, disputedUsers: [...disputed] });
    if (note.changed) note.persist();
    this.#report(fields === undefined ? [] : [...disputed]);
  }

  #differs(username: string): boolean {
    const own = this.#deps.accounts.entry(username);
    return (own && toJson(own)) !== this.#theirs.get(username);
  }

  #changedByRequest(username: string): void {
    const { accounts, note, peerClock } = this.#deps;
    const others = note.noted.disputedUsers.filter((name) => name !== username);
    const isDisputed = accounts.isCopy() && this.#differs(username);
    this.#changedHereAtMs = peerClock.monotonic();
    note.change({ disputedUsers: isDisputed ? [...others, username] : others });
    note.persistIfChanged();
  }

  #report(disputed: readonly string[]): void {
    const { logger, peerClock } = this.#deps;
    if (disputed.length === 0) return clearFinding(logger, USERS_DIFFER);
    if (peerClock.monotonic() - this.#changedHereAtMs < QUIET_MS) return;
    const more = disputed.length > MAX_NAMED ? ` and ${disputed.length - MAX_NAMED} more` : '';
    const names = disputed.slice(0, MAX_NAMED).map((name) => JSON.stringify(name));
    raiseFinding(logger, {
      id: USERS_DIFFER,
      severity: 'warning',
      text: `The users ${names.join(', ')}${more} differ between this slave and its master, or exist on only one of them. Neither version is overwritten, so a failover would change who has access.`,
      advice: 'Create, update or delete each of them with "gantry users" and "gantry acl", while all members run.',
    });
  }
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
