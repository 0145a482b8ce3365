// Creates, changes, copies and deletes users and their ACLs. Each broker stores its own, also a slave.

import type { User } from '../../auth/index.ts';
import { parseJson } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { refusal } from './cluster-access.ts';

/**
 * Brokers send passwords to super users. The password is removed as soon as an answer is read, so that no output can
 * contain it.
 */
export type PublicUser = Omit<User, 'password'>;

/** A field that is missing stays as it is. */
export interface UserChange {
  readonly username: string;
  readonly password?: string | undefined;
  readonly userType?: User['userType'];
  readonly userStatus?: User['userStatus'];
}

export interface Acl {
  readonly subject: string;
  readonly policies?: readonly object[];
}

/** The parts are applied in this order. `update` is last, because it may change the caller's own password. */
export interface AccountChange {
  readonly create?: UserChange | undefined;
  readonly acl?: Acl | undefined;
  readonly update?: UserChange | undefined;
}

/** A list of changes has at most this many characters of JSON, which even in UTF-8 stay below the limit of a body. */
const MAX_LIST_LENGTH = 256 * 1024;
/** After these answers to a list, nothing has changed. Brokers refuse an invalid user with NO_PERMISSION too. */
const LIST_NOT_TAKEN = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION];

export interface UserCopy {
  readonly users: readonly User[];
  readonly acls: readonly Acl[];
}

/** Sends a request about users or ACLs. Brokers answer with an empty body if they have found nothing. */
export async function accountJson<T>(
  requests: AdminRequests,
  ...request: [address: string, name: `AUTH_${'GET' | 'LIST'}_${'USER' | 'ACL'}`, fields: Record<string, string>]
): Promise<T | undefined> {
  const { body } = await requests.ask(...request);
  return body.length === 0 ? undefined : (parseJson(body) as T);
}

export function withoutPassword({ username, userType, userStatus }: Partial<User>): PublicUser {
  return { username: String(username), userType: userType ?? 'Normal', userStatus: userStatus ?? 'enable' };
}

export async function userAt(
  requests: AdminRequests,
  address: string,
  username: string,
): Promise<PublicUser | undefined> {
  const user = await accountJson<User>(requests, address, 'AUTH_GET_USER', { username });
  return user && withoutPassword(user);
}

function takesRights(change: UserChange | 'delete'): boolean {
  return change === 'delete' || change.userStatus === 'disable' || change.userType === 'Normal';
}

/** Callers who take their own rights away cannot undo that, and there may be no other user who can. */
export function refuseLockOut(caller: string | undefined, username: string, change: UserChange | 'delete'): void {
  if (username === caller && takesRights(change)) {
    throw refusal(`${username} would lock itself out; do this as another super user`);
  }
}

/**
 * Brokers keep innerClientAuthenticationCredentials secret, so no tool can tell which user they sign their own requests
 * with. It is a super user, though. `before` has the user as each broker had it.
 */
export function userRisks(before: readonly PublicUser[], change: UserChange | 'delete'): string[] {
  const user = before.find(({ userType }) => userType === 'Super');
  const hasNewPassword = change !== 'delete' && change.password !== undefined;
  if (user === undefined || !(hasNewPassword || takesRights(change))) return [];
  return [
    `if brokers or proxies sign their own requests as the super user ${user.username} ` +
      '(innerClientAuthenticationCredentials), those requests are now refused, until the user matches that setting again',
  ];
}

export async function saveUser(
  requests: AdminRequests,
  address: string,
  how: 'CREATE' | 'UPDATE',
  user: UserChange,
): Promise<void> {
  const { username } = user;
  await requests.ask(
    address,
    `AUTH_${how}_USER`,
    { username },
    { body: JSON.stringify(user), what: `saving the user ${username}` },
  );
}

export async function createUser(requests: AdminRequests, address: string, user: UserChange): Promise<void> {
  if (await userAt(requests, address, user.username)) {
    throw refusal(`the user ${user.username} exists already; "gantry users set" changes it`);
  }
  await saveUser(requests, address, 'CREATE', user);
}

export async function deleteUser(requests: AdminRequests, address: string, username: string): Promise<void> {
  await requests.ask(address, 'AUTH_DELETE_USER', { username });
}

/** Adds the entries, or replaces those for the same resources. */
export async function saveAcl(requests: AdminRequests, address: string, acl: Acl): Promise<void> {
  const { subject } = acl;
  await requests.ask(
    address,
    'AUTH_UPDATE_ACL',
    { subject },
    { body: JSON.stringify(acl), what: `saving the ACL of ${subject}` },
  );
}

/**
 * Makes changes in their order. A broker saves all its users for each request, so the changes are sent as lists. If it
 * does not take a list, as RocketMQ never does, they are sent singly, which also finds the one that it refuses.
 * @param saved is called after each change that was made
 */
export async function saveAccounts(
  requests: AdminRequests,
  address: string,
  changes: readonly AccountChange[],
  saved: () => void = () => {},
): Promise<void> {
  const takes = async (list: readonly AccountChange[]): Promise<boolean> => {
    const more = { body: JSON.stringify({ changes: list }), allowed: LIST_NOT_TAKEN, what: 'saving users' };
    return (await requests.ask(address, 'GANTRY_UPDATE_ACCOUNTS', null, more)).code === ResponseCode.SUCCESS;
  };
  for (const list of listsOf(changes)) {
    const isTaken = list.length > 1 && (await takes(list));
    for (const change of list) {
      if (!isTaken) await saveAccount(requests, address, change);
      saved();
    }
  }
}

function listsOf(changes: readonly AccountChange[]): AccountChange[][] {
  const lists: AccountChange[][] = [];
  let room = 0;
  for (const change of changes) {
    const { length } = JSON.stringify(change);
    if (length > room) {
      lists.push([]);
      room = MAX_LIST_LENGTH;
    }
    lists.at(-1)!.push(change);
    room -= length;
  }
  return lists;
}

async function saveAccount(requests: AdminRequests, address: string, change: AccountChange): Promise<void> {
  if (change.create) await saveUser(requests, address, 'CREATE', change.create);
  if (change.acl) await saveAcl(requests, address, change.acl);
  if (change.update) await saveUser(requests, address, 'UPDATE', change.update);
}

/** Without a resource, all entries are deleted. */
export async function deleteAcl(
  requests: AdminRequests,
  address: string,
  entry: { subject: string; policyType?: string; resource?: string },
): Promise<void> {
  await requests.ask(address, 'AUTH_DELETE_ACL', entry);
}

export async function planUserCopy(requests: AdminRequests, source: string): Promise<UserCopy> {
  const users = (await accountJson<User[]>(requests, source, 'AUTH_LIST_USER', {})) ?? [];
  const acls = (await accountJson<Acl[]>(requests, source, 'AUTH_LIST_ACL', {})) ?? [];
  if (users.some(({ password }) => !password)) throw refusal('only a super user can copy passwords');
  return { users, acls };
}

/** The caller's own user comes last, because a new password would lock the caller out of the remaining requests. */
export async function applyUserCopy(
  requests: AdminRequests,
  address: string,
  { acls, users }: UserCopy,
  caller: string | undefined,
): Promise<void> {
  const present = (await accountJson<User[]>(requests, address, 'AUTH_LIST_USER', {})) ?? [];
  const names = new Set(present.map(({ username }) => username));
  const changeOf = (user: User): AccountChange => (names.has(user.username) ? { update: user } : { create: user });
  await saveAccounts(requests, address, [
    ...users.filter(({ username }) => username !== caller).map(changeOf),
    ...acls.map((acl) => ({ acl })),
    ...users.filter(({ username }) => username === caller).map(changeOf),
  ]);
}
