// Creates, changes, copies and deletes users and their ACLs. Each broker stores its own, also a slave.

import type { User } from '../../auth/index.ts';
import { parseJson } from '../../common/index.ts';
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
  const save = async (user: User): Promise<void> =>
    saveUser(requests, address, (await userAt(requests, address, user.username)) ? 'UPDATE' : 'CREATE', user);
  for (const user of users) if (user.username !== caller) await save(user);
  for (const acl of acls) await saveAcl(requests, address, acl);
  for (const user of users) if (user.username === caller) await save(user);
}
