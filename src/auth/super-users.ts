// The brokers own all passwords. Name servers and controllers keep no table of users, so each master tells them its
// super users (GANTRY_SUPER_USERS), and they save what they are told. A changed or revoked password then stays so while
// all brokers are down, which is when an administrator needs a controller most.
//
// The request without a body asks which users the server knows. With a body, it has those users and all super users,
// encrypted with the password that has signed the request.

import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto';
import { fchmodSync } from 'node:fs';
import { GantryError, isRecord } from '../common/index.ts';
import { type FileSystem, makeDirectoryDurably, StateFile, withFile } from '../io/index.ts';
import type { Credentials } from '../remoting/index.ts';

export interface SuperUser {
  readonly username: string;
  /** The time of the user's last change by a request, or 0. The highest version counts. */
  readonly version: number;
  /** It is absent once the user is deleted, disabled or no longer a super user. */
  readonly password?: string | undefined;
}

/** The answer to GANTRY_SUPER_USERS. It is empty if the server asks for no signatures. */
export interface SuperUsersAnswer {
  readonly known?: readonly string[];
  /** The users for whom the server takes a password of its own settings that the broker doesn't have. */
  readonly stale?: readonly string[];
  /** The users of whom another broker has told a different state, which is not older. */
  readonly disputed?: readonly string[];
}

/** Where a server saves what it is told. */
export interface UsersPlace {
  readonly fs: FileSystem;
  readonly folder: string;
}

const MAX_USERS = 1000;
const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** The users who may sign changes at a name server or controller. */
export class FollowedUsers {
  readonly #place: UsersPlace | undefined;
  readonly #inner: Credentials | undefined;
  readonly #admin: Credentials | undefined;
  #told: ReadonlyMap<string, SuperUser>;

  /** @throws GantryError CONFIG_FILE if the file is corrupt, since an old password would count again without it. */
  constructor(place: UsersPlace | undefined, own: { inner: Credentials | undefined; admin: Credentials | undefined }) {
    this.#place = place;
    this.#inner = own.inner;
    this.#admin = own.admin;
    const users = (place && fileIn(place))?.load(parseUsers, (problem) => {
      const advice = 'remove it, and the passwords of the settings count until a master has told its own again';
      throw new GantryError('CONFIG_FILE', `${problem}: ${advice}`);
    });
    this.#told = new Map(users?.map((user) => [user.username, user]));
  }

  /**
   * The server's own inner credentials are never revoked from outside. Otherwise one command could keep all brokers from
   * registering.
   */
  passwordsOf(username: string): string[] {
    const own = [this.#inner, this.#told.has(username) ? undefined : this.#admin];
    const passwords = own.flatMap((user) => (user?.accessKey === username ? user.secretKey : []));
    const told = this.#told.get(username)?.password;
    return told === undefined ? passwords : [...passwords, told];
  }

  /** The super users that brokers have told. */
  get told(): Credentials[] {
    const users = [...this.#told.values()];
    return users.flatMap(({ password, username }) => (password ? { accessKey: username, secretKey: password } : []));
  }

  get known(): string[] {
    const own = [this.#inner, this.#admin].flatMap((user) => user?.accessKey ?? []);
    return [...new Set([...own, ...this.#told.keys()])];
  }

  /** Takes what is newer, and saves it. `changed` has the names that it took. @throws GantryError IO, DISK_FULL, BODY */
  adopt(users: readonly SuperUser[]): SuperUsersAnswer & { changed: string[] } {
    // A user that no request has changed has the password of a broker's settings, which is no better than ours.
    const newer = users.filter(({ password, username, version }) => {
      // The inner user is saved even so. Other servers still sign as that user when our settings name its successor.
      const isInner = username === this.#inner?.accessKey && password === this.#inner.secretKey;
      const held = this.#told.get(username)?.version ?? (isInner || this.passwordsOf(username).length === 0 ? -1 : 0);
      return version > held;
    });
    if (newer.length > 0) this.#save(new Map([...this.#told, ...newer.map((user) => [user.username, user] as const)]));
    const differing = users.filter(({ password, username }) => {
      const taken = this.passwordsOf(username);
      return taken.some((one) => one !== password) || (password !== undefined && taken.length === 0);
    });
    const isDisputed = ({ password, username }: SuperUser): boolean =>
      this.#told.has(username) && this.#told.get(username)!.password !== password;
    const names = (list: readonly SuperUser[]): string[] => list.map(({ username }) => username);
    return {
      changed: names(newer),
      stale: names(differing.filter((user) => !isDisputed(user))),
      disputed: names(differing.filter(isDisputed)),
    };
  }

  #save(told: ReadonlyMap<string, SuperUser>): void {
    if (told.size > MAX_USERS) throw new GantryError('BODY', `a server keeps ${MAX_USERS} super users at most`);
    const { folder, fs } = this.#place!;
    const file = fileIn(this.#place!);
    makeDirectoryDurably(fs, folder);
    // The save writes into this file, and then renames it.
    withFile(fs, `${file.path}.tmp`, 'create', ({ fd }) => fd >= 0 && fchmodSync(fd, 0o600));
    file.save(JSON.stringify([...told.values()]));
    this.#told = told;
  }
}

function fileIn({ folder, fs }: UsersPlace): StateFile {
  return new StateFile(fs, `${folder}/gantrySuperUsers.json`, 'never');
}

/** The nonce depends on the text, so it repeats only with the same text. */
export function sealUsers(users: readonly SuperUser[], password: string): Uint8Array {
  const text = JSON.stringify(users);
  const nonce = createHmac('sha256', keyOf(password, 'nonce')).update(text).digest().subarray(0, NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, keyOf(password, 'key'), nonce);
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
}

/** @throws GantryError BODY */
export function openUsers(sealed: Uint8Array, password: string): SuperUser[] {
  try {
    const nonce = sealed.subarray(0, NONCE_BYTES);
    const decipher = createDecipheriv(CIPHER, keyOf(password, 'key'), nonce, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    const parts = [decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()];
    return parseUsers(Buffer.concat(parts).toString());
  } catch {
    throw new GantryError('BODY', 'the list of super users cannot be decrypted');
  }
}

function keyOf(password: string, purpose: string): Buffer {
  return createHmac('sha256', password).update(`gantry super users ${purpose}`).digest();
}

function parseUsers(text: string): SuperUser[] {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    // The parser's message could quote a password.
  }
  if (Array.isArray(json) && json.every(isSuperUser)) return json;
  throw new GantryError('JSON', 'it is no list of users');
}

function isSuperUser(json: unknown): json is SuperUser {
  if (!isRecord(json)) return false;
  const { password = '', username, version } = json as Record<string, unknown>;
  return typeof username === 'string' && Number.isSafeInteger(version) && typeof password === 'string';
}
