// Makes the users that came from plain_acl.yml follow that file.
//
// Commands may change those users too. So a table remembers what the file said of each, and only what has changed in
// the file since then is applied. That table is copied to slaves with the users, so that a new master applies what
// its predecessor has not.

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { type Clock, errorText, type JsonObject, type Logger, listText, type Timer } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { Account } from './account.ts';
import type { AccountStore } from './account-store.ts';
import { mergeEntries, type PolicyEntry, resourceKey } from './model.ts';
import { type FileAccount, plainAclFiles, readPlainAclFiles } from './plain-acl.ts';

const LOOK_MS = 500;

/** config/gantryFileUsers.json. A user that has left the file keeps an empty entry. */
export interface FileUserTable {
  keys(): Iterable<string>;
  entry(username: string): JsonObject | undefined;
  adoptEntry(username: string, entry: JsonObject | undefined): void;
  persistIfChanged(): void;
}

/** A user's entry. `passwordHash` is the SHA-256 of name, line feed and password. */
type Said = { readonly passwordHash: string; readonly userType: string; readonly lines: string[] };

interface Dependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly folder: string;
  readonly store: AccountStore;
  readonly table: FileUserTable;
  /** Whether the settings are those of RocketMQ 4, which has no other source of users than the file. */
  readonly isOnlySource: boolean;
  /** Returns the users that a request has ever changed or deleted. */
  readonly decidedUsers: () => Iterable<string>;
}

export class FileUsers {
  readonly table: FileUserTable;
  readonly #deps: Dependencies;
  #timer: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.table = deps.table;
  }

  /**
   * With `isSeed`, the users that a request has deleted are created too.
   * @throws GantryError CONFIG_FILE if a file has an error. Nothing is changed then.
   */
  apply(isSeed = false): void {
    const { folder, fs, logger, store, table } = this.#deps;
    const paths = plainAclFiles(fs, folder);
    // A folder that is not mounted must not lock everybody out.
    if (paths.length === 0) return logger.warn(`no users are migrated: there is no ${folder}/plain_acl.yml`);
    const listed = readPlainAclFiles(fs, paths, logger);
    const decided = new Set(this.#deps.decidedUsers());
    const changed: Account[] = [];
    const said = new Map<string, JsonObject>();
    for (const [username, inFile] of listed) {
      const known = store.get(username);
      const before = known && (this.#said(username) ?? this.#saidEarlier(known, inFile, decided));
      if (known !== undefined && before === undefined) {
        logger.warn(`${inFile.path}: ${username} exists already with other settings, which stay; see "gantry users"`);
        continue;
      }
      said.set(username, saidBy(inFile.account));
      if (known === undefined) {
        if (isSeed || !this.#isDeletedByRequest(username)) changed.push(inFile.account);
      } else if (!isDeepStrictEqual(before, saidBy(inFile.account))) {
        changed.push(followed(known, before!, inFile.account));
      }
    }
    const gone = [...table.keys()].filter((username) => !listed.has(username) && this.#said(username) !== undefined);
    store.put(...changed);
    for (const username of gone) {
      if (store.get(username) !== undefined && !store.fromSettings.has(username)) store.delete(username);
      said.set(username, {});
    }
    // The table is saved after the users, so that a crash in between only repeats the change.
    for (const [username, entry] of said) {
      if (!isDeepStrictEqual(table.entry(username), entry)) table.adoptEntry(username, entry);
    }
    table.persistIfChanged();
    const names = changed.map(({ user }) => user.username);
    if (names.length > 0) logger.info(`migrated from ${paths.join(', ')}: ${names.join(', ')}`);
    if (gone.length > 0) logger.info(`deleted, since they have left ${paths.join(', ')}: ${gone.join(', ')}`);
    this.#warnOfStrangers(listed, decided);
  }

  /** Applies the files now, and after each change that has lasted for two looks, when an editor has finished. */
  watch(clock: Pick<Clock, 'every'>): void {
    const { folder, fs, logger } = this.#deps;
    let seen: string | undefined;
    let applied: string | undefined;
    this.#timer = clock.every(LOOK_MS, () => {
      try {
        const before = seen;
        seen = plainAclFiles(fs, folder)
          .map((path) => JSON.stringify([path, fs.stat(path)]))
          .join();
        if (seen !== before || seen === applied) return;
        applied = seen;
        this.apply();
      } catch (error) {
        logger.error(`the users stay as they were: ${errorText(error)}`);
      }
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #said(username: string): Said | undefined {
    const entry = this.#deps.table.entry(username);
    return entry !== undefined && 'lines' in entry ? (entry as Said) : undefined;
  }

  #isDeletedByRequest(username: string): boolean {
    const { store, table } = this.#deps;
    if (table.entry(username) === undefined) return store.deletedAtStart.has(username);
    return this.#said(username) !== undefined;
  }

  /**
   * Returns what the file said when RocketMQ or an earlier Gantry migrated a user that the table lacks. Returns
   * undefined if that user has come from elsewhere.
   */
  #saidEarlier(known: Account, { account, literal }: FileAccount, decided: ReadonlySet<string>): Said | undefined {
    const { isOnlySource, store } = this.#deps;
    const { password, username } = known.user;
    const own = saidBy(known);
    const isUnchanged = [account, literal].some((one) => isDeepStrictEqual(own, saidBy(one)));
    if (isUnchanged || (isOnlySource && !decided.has(username) && !store.fromSettings.has(username))) return own;
    const { lines } = saidBy(literal);
    const hasItsLines = lines.length > 0 && lines.every((line) => own.lines.includes(line));
    if (store.fromSettings.has(username) || (password !== account.user.password && !hasItsLines)) return undefined;
    // A command has changed this user. It gets only the limits that the earlier migration has left out.
    const earlier = account.entries.filter((entry) => entry.decision === 'Allow' || lines.includes(lineOf(entry)));
    return saidBy(new Account(account.user, earlier));
  }

  /** An account may have left the file before the table was begun. Only the operator knows. */
  #warnOfStrangers(listed: ReadonlyMap<string, unknown>, decided: ReadonlySet<string>): void {
    const { folder, isOnlySource, logger, store } = this.#deps;
    const names = [...store.keys()].filter((name) => !listed.has(name) && !decided.has(name));
    const strangers = names.filter((name) => !store.fromSettings.has(name));
    if (!isOnlySource || strangers.length === 0) return;
    logger.warn(
      `these users have access, but are not in ${folder}/plain_acl.yml: ${listText(strangers)}; ` +
        'delete them with "gantry users delete", or add them to the file',
    );
  }
}

function lineOf({ actions, decision, policyType, resource, sourceIps }: PolicyEntry): string {
  return [policyType, decision, actions.join(), resourceKey(resource), ...sourceIps].join(' ');
}

function saidBy({ entries, user }: Account): Said {
  const passwordHash = createHash('sha256').update(`${user.username}\n${user.password}`).digest('base64');
  return { passwordHash, userType: user.userType, lines: entries.map(lineOf).sort() };
}

/** Applies to `known` what has changed in the file. */
function followed(known: Account, before: Said, wanted: Account): Account {
  const now = saidBy(wanted);
  const { password } = now.passwordHash === before.passwordHash ? known.user : wanted.user;
  const { userType } = now.userType === before.userType ? known.user : wanted.user;
  const kept = known.entries.filter(
    (entry) => now.lines.includes(lineOf(entry)) || !before.lines.includes(lineOf(entry)),
  );
  const added = wanted.entries.filter((entry) => !before.lines.includes(lineOf(entry)));
  return new Account({ ...known.user, password, userType }, mergeEntries([...kept, ...added]));
}
