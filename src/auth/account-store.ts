// Keeps a broker's users and ACLs, in the folders and the JSON of RocketMQ's Local...MetadataProvider classes.

import { errorText } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { isAddressRange } from '../remoting/index.ts';
import { Account, type Accounts } from './account.ts';
import { type Fields, listIn, objectOf, objectsIn, parseObject, refuse, textIn, textsIn } from './fields.ts';
import type { FileUsers } from './file-users.ts';
import {
  ACTIONS,
  DECISIONS,
  named,
  PATTERNS,
  POLICY_TYPES,
  type PolicyEntry,
  policiesOf,
  RESOURCE_TYPES,
  subjectOf,
  USER_STATES,
  USER_TYPES,
  type User,
} from './model.ts';
import { RocksFolder, unreadable } from './rocksdb/folder.ts';

const SUBJECT_TYPE_USER = 1;

/**
 * A change is on disk when its method returns. If a save fails, the accounts in memory stay as they were. The one
 * exception is a deleted user whose ACL could not be removed afterwards: that user stays deleted.
 */
export class AccountStore implements Accounts {
  /** The users that the settings name, and that a start creates if they have never existed. */
  readonly fromSettings: Set<string> = new Set();
  /** The users that a request had deleted before this start. */
  readonly deletedAtStart: Set<string> = new Set();
  /** This is set if the settings ask for the users of plain_acl.yml. */
  fromFile: FileUsers | undefined;
  /** Whether this broker is a slave, which gets the changes of its master too. */
  isCopy: () => boolean = () => false;
  readonly #listeners: Array<(username: string) => void> = [];
  readonly #afterListeners: Array<() => void> = [];
  readonly #users: RocksFolder;
  readonly #acls: RocksFolder;
  readonly #accounts = new Map<string, Account>();

  /** @throws GantryError CONFIG_FILE unless everything can be read. */
  constructor(fs: FileSystem, folder: string) {
    this.#users = new RocksFolder(fs, `${folder}/users`);
    this.#acls = new RocksFolder(fs, `${folder}/acls`);
    for (const username of this.#users.entries.keys()) {
      const user = read(this.#users, username, (json) => readUser(username, json));
      this.#accounts.set(username, new Account(user, read(this.#acls, subjectOf(username), readAcl)));
    }
  }

  get(username: string): Account | undefined {
    return this.#accounts.get(username);
  }

  /** Returns all accounts, ordered by name. */
  list(): Account[] {
    return [...this.#accounts.keys()].sort().map((username) => this.#accounts.get(username)!);
  }

  /**
   * Adds or replaces accounts. ACLs are saved first. Otherwise a crash could leave a new user with the ACL of a deleted
   * one of the same name.
   */
  put(...accounts: Account[]): void {
    saveChanged(
      this.#acls,
      accounts.map((account) => [subjectOf(account.user.username), aclJson(account)]),
    );
    saveChanged(
      this.#users,
      accounts.map(({ user }) => [user.username, userJson(user)]),
    );
    for (const account of accounts) this.#accounts.set(account.user.username, account);
    this.#announce(accounts.map(({ user }) => user.username));
  }

  delete(username: string): void {
    saveChanged(this.#users, [[username, undefined]]);
    this.#accounts.delete(username);
    this.#announce([username]);
    saveChanged(this.#acls, [[subjectOf(username), undefined]]);
  }

  /** Calls `listener` for each account that is put or deleted. */
  whenChanged(listener: (username: string) => void): void {
    this.#listeners.push(listener);
  }

  /** Calls `listener` once for each call of `put` or `delete`, after all calls for its single accounts. */
  afterChanges(listener: () => void): void {
    this.#afterListeners.push(listener);
  }

  #announce(usernames: readonly string[]): void {
    for (const username of usernames) for (const listener of this.#listeners) listener(username);
    for (const listener of this.#afterListeners) listener();
  }

  keys(): Iterable<string> {
    return this.#accounts.keys();
  }

  /** Returns an account as the two JSON texts that its files have. */
  entry(username: string): { user: string; acl: string | undefined } | undefined {
    const account = this.#accounts.get(username);
    return account && { user: userJson(account.user), acl: aclJson(account) };
  }

  /** Takes results of another broker's `entry`; undefined deletes the account. @throws on invalid content. */
  adopt(entries: ReadonlyMap<string, Fields | undefined>): void {
    const accounts: Account[] = [];
    for (const [username, entry] of entries) {
      if (entry === undefined) this.delete(username);
      else {
        const [user, acl] = ['user', 'acl'].map((name) => parseObject(textIn(entry, name)));
        accounts.push(new Account(readUser(username, user!), readAcl(acl!)));
      }
    }
    if (accounts.length > 0) this.put(...accounts);
  }
}

function saveChanged(folder: RocksFolder, changes: Array<[string, string | undefined]>): void {
  if (folder.isInDoubt || changes.some(([key, value]) => folder.entries.get(key) !== value)) folder.save(changes);
}

function read<T>(folder: RocksFolder, key: string, convert: (json: Fields) => T): T {
  try {
    return convert(parseObject(folder.entries.get(key) ?? ''));
  } catch (error) {
    throw unreadable(folder.path, `in the entry ${JSON.stringify(key)}, ${errorText(error)}`);
  }
}

function nameOf<T extends string>(names: readonly T[], value: unknown): T {
  const name = typeof value === 'number' ? names[value - 1] : named(names, value);
  return name ?? refuse(`${value} stands for none of ${names.join(', ')}`);
}

function numberOf<T>(names: readonly T[], name: T): number {
  return names.indexOf(name) + 1;
}

function readUser(username: string, json: Fields): User {
  return {
    username,
    password: textIn(json, 'password') || refuse('the password is missing'),
    userType: nameOf(USER_TYPES, json['userType'] ?? 'Normal'),
    userStatus: nameOf(USER_STATES, json['userStatus'] ?? 'enable'),
  };
}

function userJson({ password, username, userStatus, userType }: User): string {
  return JSON.stringify({
    password,
    subjectType: SUBJECT_TYPE_USER,
    userStatus: numberOf(USER_STATES, userStatus),
    userType: numberOf(USER_TYPES, userType),
    username,
  });
}

function readAcl(json: Fields): PolicyEntry[] {
  return objectsIn(json, 'policies').flatMap((policy) =>
    objectsIn(policy, 'entries').map((entry) => {
      const resource = objectOf(entry['resource'], 'resource');
      const sourceIps = textsIn(objectOf(entry['environment'], 'environment'), 'sourceIps');
      return {
        policyType: nameOf(POLICY_TYPES, policy['policyType']),
        resource: {
          type: nameOf(RESOURCE_TYPES, resource['resourceType']),
          pattern: nameOf(PATTERNS, resource['resourcePattern']),
          name: textIn(resource, 'resourceName'),
        },
        actions: listIn(entry, 'actions').map((action) => nameOf(ACTIONS, action)),
        sourceIps: sourceIps.map((ip) => (isAddressRange(ip) ? ip : refuse(`${ip} is no address range`))),
        decision: nameOf(DECISIONS, entry['decision']),
      };
    }),
  );
}

function aclJson(account: Account): string | undefined {
  if (account.entries.length === 0) return undefined;
  const policies = policiesOf(account.entries).map(([type, entries]) => ({
    entries: entries.map(({ actions, decision, resource, sourceIps }) => ({
      actions: actions.map((action) => numberOf(ACTIONS, action)),
      decision: numberOf(DECISIONS, decision),
      environment: sourceIps.length === 0 ? {} : { sourceIps },
      resource: {
        resourceName: resource.pattern === 'ANY' ? undefined : resource.name,
        resourcePattern: numberOf(PATTERNS, resource.pattern),
        resourceType: numberOf(RESOURCE_TYPES, resource.type),
      },
    })),
    policyType: numberOf(POLICY_TYPES, type),
  }));
  return JSON.stringify({ policies, subject: { subjectType: SUBJECT_TYPE_USER, username: account.user.username } });
}
