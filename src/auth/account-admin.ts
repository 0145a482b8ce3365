// Serves the ten requests with which mqadmin manages users and ACLs. RocketMQ calls this AdminBrokerProcessor.
// Gantry's tools can also send many changes in one request.

import { isDeepStrictEqual } from 'node:util';
import { GantryError, type Logger } from '../common/index.ts';
import {
  type Credentials,
  type ExtFields,
  type RemotingServer,
  type Request,
  RequestCode,
  ResponseCode,
} from '../remoting/index.ts';
import type { AccessControl } from './access-control.ts';
import { Account } from './account.ts';
import { aclInfo, choice, readAclInfo, readUserInfo } from './account-info.ts';
import type { AccountStore } from './account-store.ts';
import { quoted } from './audit-log.ts';
import { type Fields, objectOf, objectsIn, parseObject, refuse, textIn } from './fields.ts';
import {
  mergeEntries,
  POLICY_TYPES,
  type PolicyEntry,
  parseResource,
  resourceKey,
  type User,
  usernameOf,
} from './model.ts';

interface Call {
  readonly request: Request;
  readonly store: AccountStore;
  /** Whether the caller is a super user. Without access control everybody is. */
  readonly isSuper: boolean;
  /** Whether authorization is on only as long as a rule exists. */
  readonly followsRules: boolean;
  /** The inner user, with which brokers and proxies sign their own requests, if the settings name one. */
  readonly inner: Credentials | undefined;
  readonly logger: Logger;
  changed(what: string): void;
}

/** What a change of one account works on. In a list of changes, its store only collects them. */
interface Edit extends Pick<Call, 'changed' | 'isSuper'> {
  readonly store: Pick<AccountStore, 'get' | 'isCopy' | 'put'>;
}

const ONLY_SUPER = 'The super user can only be update by super user';
const OFF = 'this broker keeps no users: set authenticationEnabled=true, or name an authenticationMetadataProvider';
const NO_RULES = 'no rule allows this yet, so only a super user may change users and rules';
const LAST_RULE =
  'this would delete the last rule, and without any rule every user may do everything: first write ' +
  "authorizationEnabled=true or false in the broker's file and restart it, or disable the user instead";
const READS: readonly number[] = [
  RequestCode.AUTH_GET_USER,
  RequestCode.AUTH_LIST_USER,
  RequestCode.AUTH_GET_ACL,
  RequestCode.AUTH_LIST_ACL,
];

/** Each handler returns the body of its answer, if there is one. */
const HANDLERS: ReadonlyArray<[number, (call: Call) => unknown]> = [
  [RequestCode.AUTH_CREATE_USER, (call) => createUser(call, usernameIn(call.request), bodyOf(call))],
  [RequestCode.AUTH_UPDATE_USER, (call) => checkInner(call, updateUser(call, usernameIn(call.request), bodyOf(call)))],
  [RequestCode.AUTH_DELETE_USER, deleteUser],
  [RequestCode.AUTH_GET_USER, getUser],
  [RequestCode.AUTH_LIST_USER, listUsers],
  [RequestCode.AUTH_CREATE_ACL, updateAcl],
  [RequestCode.AUTH_UPDATE_ACL, updateAcl],
  [RequestCode.AUTH_DELETE_ACL, deleteAcl],
  [RequestCode.AUTH_GET_ACL, getAcl],
  [RequestCode.AUTH_LIST_ACL, listAcls],
  [RequestCode.GANTRY_UPDATE_ACCOUNTS, updateAccounts],
];

export function registerAccountAdmin(
  server: Pick<RemotingServer, 'register'>,
  access: AccessControl,
  store: AccountStore | undefined,
  inner: Credentials | undefined,
): void {
  for (const [code, handle] of HANDLERS) {
    const answer = (request: Request): void => {
      const caller = request.header.get('AccessKey') ?? '';
      const isSuper = !access.enabled || store?.get(caller)?.isSuper === true;
      const { authentication, authorization } = access.config;
      const followsRules = authentication.enabled && !authorization.isGiven;
      if (followsRules && !authorization.enabled && !isSuper && !READS.includes(code)) {
        fail(ResponseCode.NO_PERMISSION, NO_RULES);
      }
      const result = handle({
        request,
        store: store ?? fail(ResponseCode.SYSTEM_ERROR, OFF),
        isSuper,
        followsRules,
        inner,
        logger: access.logger,
        changed: (what) => access.audit.changed(caller, request.channel.remoteAddress, what),
      });
      const isEmpty = result === undefined || (Array.isArray(result) && result.length === 0);
      const ext = code === RequestCode.AUTH_GET_USER ? connectionQuota(access, usernameIn(request)) : null;
      request.respond(ResponseCode.SUCCESS, null, ext, isEmpty ? null : Buffer.from(JSON.stringify(result)));
    };
    server.register(code, answer);
  }
}

/** A separate proxy learns with a user how many connections that user may have to it. */
function connectionQuota({ connections }: AccessControl, username: string): ExtFields | null {
  const limit = connections.quotas.limitOf(username);
  return Number.isFinite(limit) ? { gantryConnections: limit } : null;
}

function fail(responseCode: number, remark: string): never {
  throw new GantryError('HEADER', remark, { responseCode });
}

function usernameIn({ header }: Request): string {
  return header.get('username') || fail(ResponseCode.INVALID_PARAMETER, 'The username is blank');
}

function bodyOf({ request }: Call): Fields {
  return parseObject(request.bodyCopy());
}

/**
 * Each change has any of `create`, `acl` and `update`, which are the bodies of the single requests, and are applied in
 * that order. If one is refused, nothing is changed.
 */
function updateAccounts(call: Call): void {
  const { isSuper, store } = call;
  const accounts = new Map<string, Account>();
  const notes: string[] = [];
  const updated: User[] = [];
  const edit: Edit = {
    isSuper,
    changed: (what) => notes.push(what),
    store: {
      isCopy: store.isCopy,
      get: (username) => accounts.get(username) ?? store.get(username),
      put: (account) => accounts.set(account!.user.username, account!),
    },
  };
  const nameIn = (json: Fields): string => textIn(json, 'username') || refuse('The username is blank');
  for (const change of objectsIn(bodyOf(call), 'changes')) {
    const [create, acl, update] = ['create', 'acl', 'update'].map((name) =>
      change[name] === undefined ? undefined : objectOf(change[name], name),
    );
    if (create) createUser(edit, nameIn(create), create);
    if (acl) addEntries(edit, usernameOf(textIn(acl, 'subject')) ?? refuse('The subject is null.'), acl);
    if (update) updated.push(updateUser(edit, nameIn(update), update));
  }
  if (accounts.size > 0) store.put(...accounts.values());
  for (const what of notes) call.changed(what);
  for (const user of updated) checkInner(call, user);
}

function createUser({ changed, isSuper, store }: Edit, username: string, json: Fields): void {
  const user = readUserInfo(username, json);
  if (user.userType === 'Super' && !isSuper) {
    fail(ResponseCode.SYSTEM_ERROR, 'The super user can only be create by super user');
  }
  const old = store.get(user.username);
  // `mqadmin` sends a change to every member, and a slave may have got it from its master already.
  if (old !== undefined && store.isCopy() && isDeepStrictEqual(old.user, user)) return;
  if (old !== undefined) refuse('The user is existed');
  store.put(new Account(user, []));
  changed(`created User:${user.username} (${user.userType})`);
}

function updateUser({ changed, isSuper, store }: Edit, username: string, json: Fields): User {
  const old = store.get(username) ?? refuse('The user is not exist');
  const user = readUserInfo(username, json, old.user);
  if (old.isSuper && !isSuper) refuse(ONLY_SUPER);
  if (user.userType === 'Super' && !isSuper) fail(ResponseCode.SYSTEM_ERROR, ONLY_SUPER);
  store.put(new Account(user, old.entries));
  const password = user.password === old.user.password ? '' : ', new password';
  changed(`updated User:${user.username} (${user.userType}, ${user.userStatus}${password})`);
  return user;
}

function checkInner({ inner, logger }: Call, user: User): void {
  if (user.username === inner?.accessKey) warnOfInnerUser(user, inner, logger);
}

/** Warns if the stored inner user can't do its work. The warning shows no password. */
export function warnOfInnerUser(user: User, inner: Credentials, logger: Logger): void {
  const fault = innerUserFault(user, inner);
  const advice = 'It must be an enabled super user with the password of that setting';
  if (fault !== undefined) logger.warn(innerUserWarning(user.username, fault, advice));
}

/** Returns what keeps the inner user from doing its work, or undefined. */
export function innerUserFault({ password, userStatus, userType }: User, inner: Credentials): string | undefined {
  if (userStatus === 'disable') return 'is disabled';
  if (password !== inner.secretKey) return 'has another password than in the settings';
  return userType === 'Super' ? undefined : 'is not a super user';
}

/**
 * A change that breaks the inner user causes a warning, not a refusal, because it may be one step of replacing the
 * inner user or its password.
 */
function innerUserWarning(username: string, fault: string, advice: string): string {
  return (
    `the inner user ${quoted(username)} ${fault}: brokers and proxies sign their own requests with it ` +
    `(innerClientAuthenticationCredentials), so access control may now refuse those requests. ${advice}`
  );
}

/** Refuses to take all rules from a user who is the only one to have any, if that would turn authorization off. */
function expectOtherRules({ followsRules, store }: Call, username: string): void {
  if (!followsRules || store.isCopy()) return;
  const [only, ...others] = store.list().filter(({ entries }) => entries.length > 0);
  if (only?.user.username === username && others.length === 0) refuse(LAST_RULE);
}

function deleteUser(call: Call): void {
  const { changed, inner, isSuper, logger, request, store } = call;
  const username = request.header.get('username') || refuse('username can not be blank');
  if (store.get(username)?.isSuper && !isSuper) refuse(ONLY_SUPER);
  expectOtherRules(call, username);
  store.delete(username);
  changed(`deleted User:${username}`);
  if (username === inner?.accessKey) {
    const advice = 'Create it again as a super user with the password of that setting';
    logger.warn(innerUserWarning(username, 'is deleted', advice));
  }
}

/** Hides the password from all but super users. Unlike us, RocketMQ shows it to everybody who may read the cluster. */
function shown({ password, username, userStatus, userType }: User, isSuper: boolean): object {
  return { password: isSuper ? password : undefined, userStatus, userType, username };
}

function getUser({ isSuper, request, store }: Call): object | undefined {
  const account = store.get(usernameIn(request));
  return account && shown(account.user, isSuper);
}

function listUsers({ isSuper, request, store }: Call): object[] {
  const filter = request.header.get('filter')?.trim() ?? '';
  return store.list().flatMap(({ user }) => (user.username.includes(filter) ? [shown(user, isSuper)] : []));
}

function subjectIn({ header }: Request): string {
  return usernameOf(header.get('subject')) ?? refuse('The subject is null.');
}

function updateAcl(call: Call): void {
  const json = bodyOf(call);
  addEntries(call, usernameOf(textIn(json, 'subject')) ?? subjectIn(call.request), json);
}

function addEntries({ changed, store }: Edit, username: string, json: Fields): void {
  const entries = readAclInfo(json);
  if (entries.length === 0) refuse('The policies is empty.');
  const old = store.get(username) ?? refuse(`The subject of User:${username} is not exist.`);
  store.put(new Account(old.user, mergeEntries([...old.entries, ...entries])));
  for (const { actions, decision, resource, sourceIps } of entries) {
    const from = sourceIps.join() || 'anywhere';
    changed(`set ${decision} ${actions} on ${resourceKey(resource)} from ${from} for User:${username}`);
  }
}

function deleteAcl(call: Call): void {
  const { changed, request, store } = call;
  const { entries, user } = store.get(subjectIn(request)) ?? refuse('The subject is not exist.');
  if (entries.length === 0 && !store.isCopy()) refuse('The acl is not exist.');
  const policyType = choice(POLICY_TYPES, request.header.get('policyType'), 'Custom');
  const text = request.header.get('resource')?.trim() ?? '';
  // Unlike RocketMQ, we don't delete the whole ACL if the resource is misspelt.
  const key = text === '' ? undefined : resourceKey(parseResource(text) ?? refuse('The resource is null.'));
  const stays = (entry: PolicyEntry): boolean => entry.policyType !== policyType || resourceKey(entry.resource) !== key;
  const left = key === undefined ? [] : entries.filter(stays);
  if (left.length === 0) expectOtherRules(call, user.username);
  store.put(new Account(user, left));
  changed(`deleted ${key ?? 'all entries'} from the ACL of User:${user.username}`);
}

function getAcl({ request, store }: Call): object | undefined {
  const { entries, user } = store.get(subjectIn(request)) ?? refuse('The subject is not exist.');
  return entries.length === 0 ? undefined : aclInfo(user.username, entries);
}

function listAcls({ request, store }: Call): object[] {
  const subject = request.header.get('subjectFilter')?.trim() ?? '';
  const resource = request.header.get('resourceFilter')?.trim() ?? '';
  return store.list().flatMap(({ entries, user }) => {
    const found = entries.filter((entry) => resourceKey(entry.resource).includes(resource));
    return found.length > 0 && `User:${user.username}`.includes(subject) ? [aclInfo(user.username, found)] : [];
  });
}
