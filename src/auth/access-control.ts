// Decides who a caller is and what the caller may do, for every protocol. Refusals have RocketMQ's wording.

import type { Clock, Logger } from '../common/index.ts';
import { addressMatcher, type Channel, type Request, RequestCode, splitAddress } from '../remoting/index.ts';
import type { Account, Accounts } from './account.ts';
import { AuditLog, quoted } from './audit-log.ts';
import type { AuthConfig } from './auth-config.ts';
import { type Caller, namedCaller, SECOND_IP_FIELD } from './caller.ts';
import type { Action, Need } from './model.ts';
import { SignatureCheck, type SigningKey, sameSecret } from './signature.ts';
import { UserConnections } from './user-connections.ts';

/** A request, whatever its protocol. */
export interface Attempt {
  /** The name that the caller gives; empty if none. */
  readonly username: string;
  readonly sourceIp: string;
  /** The name of the request in whitelists and in the audit log. */
  readonly request: string;
  isSignedBy(key: SigningKey): boolean;
  /** Called only after the signature has passed, since it may parse a body. */
  needs(): readonly Need[];
}

const CHANGES: readonly Action[] = ['Create', 'Update', 'Delete'];
const OTHER_TOPICS_NOTE =
  ' This topic holds messages of all topics, so a user who is denied any topic needs a rule that allows it by name.';

/** Returns whether the need is a change, which the audit log records even if the request is allowed. */
export function isChange(need: Need): boolean {
  return need.isRoutine !== true && CHANGES.includes(need.actions[0]!);
}

export class AccessControl {
  readonly enabled: boolean;
  /** It is replaced when the first rule turns authorization on. */
  config: AuthConfig;
  readonly accounts: Accounts;
  readonly audit: AuditLog;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether a peer may name the real client in a PROXY header. A forged header would get around `sourceIps`. */
  readonly trustsProxy: (ip: string) => boolean;
  readonly connections: UserConnections;
  /** The open connections on which a super user has made a request that replicas make, with that user's name. */
  readonly replicaChannels: Map<Channel, string> = new Map();
  #signatures: SignatureCheck | undefined;

  constructor(config: AuthConfig, accounts: Accounts, deps: { clock: Clock; logger: Logger }) {
    this.enabled = config.authentication.enabled || config.authorization.enabled;
    this.config = config;
    this.accounts = accounts;
    this.clock = deps.clock;
    this.logger = deps.logger;
    this.connections = new UserConnections(deps.clock);
    this.audit = new AuditLog(deps.clock, deps.logger);
    this.trustsProxy = this.enabled ? addressMatcher(config.trustedProxies) : () => true;
  }

  /** Returns why the request is refused, or undefined if it may go on. */
  check(attempt: Attempt): string | undefined {
    const { authentication, authorization } = this.config;
    const { request, sourceIp, username } = attempt;
    const isAnonymous = authentication.whitelist.has(request);
    const failure = authentication.enabled && !isAnonymous ? this.#authenticate(attempt) : undefined;
    if (failure !== undefined || !authorization.enabled || authorization.whitelist.has(request)) return failure;
    const needs = attempt.needs();
    if (needs.length === 0) return undefined;
    // A request on the authentication whitelist has not proved who its user is. If it needs a permission, its signature
    // is checked after all. Unlike Gantry, RocketMQ grants the permissions of whatever name the caller gives.
    const unproven = authentication.enabled && isAnonymous ? this.#authenticate(attempt) : undefined;
    return unproven ?? this.refusal(username, needs, sourceIp, request);
  }

  /** Returns whether ACLs decide about a request, which is named as in whitelists. */
  authorizes(request: string): boolean {
    const { enabled, whitelist } = this.config.authorization;
    return enabled && !whitelist.has(request);
  }

  /**
   * Returns the user behind a request that the guard has admitted. That is its signer, unless a proxy or another broker
   * passes the request on and names its client. Those sign as super users, or run in this process.
   */
  callerOf(request: Request): Caller | undefined {
    const { channel, code, header } = request;
    if (!this.enabled || channel.local !== undefined) return namedCaller(header);
    const username = this.signerOf(request);
    const named = this.accounts.get(username)?.isSuper ? namedCaller(header) : undefined;
    // A heartbeat registers a producer for the checks of transactions, which are for those who may end them.
    const isChecked = this.authorizes(String(code === RequestCode.HEART_BEAT ? RequestCode.END_TRANSACTION : code));
    const secondIp = header.get(SECOND_IP_FIELD);
    return named ?? { username, sourceIp: splitAddress(channel.remoteAddress).host, secondIp, isChecked };
  }

  /** Returns the name of `callerOf`, or the empty string. */
  usernameOf(request: Request): string {
    const named = request.header.get('gantryUser');
    if (!this.enabled || request.channel.local !== undefined) return named ?? '';
    const signer = this.signerOf(request);
    return named !== undefined && this.accounts.get(signer)?.isSuper ? named : signer;
  }

  /** Returns the user who has signed an admitted request. It is empty if a whitelist has admitted an unproven name. */
  signerOf(request: Request): string {
    const { enabled, whitelist } = this.config.authentication;
    const stated = request.header.get('AccessKey') ?? '';
    if (!enabled) return this.authorizes(String(request.code)) ? stated : '';
    if (whitelist.size === 0 || !whitelist.has(String(request.code))) return stated;
    const account = this.#usable(stated);
    this.#signatures ??= new SignatureCheck();
    return typeof account !== 'string' && this.#signatures.passes(request, account.key, undefined) ? stated : '';
  }

  /** Returns why the caller of an earlier request may not do this now, or undefined. Refusals go to the audit log. */
  refusalOf(caller: Caller, needs: readonly Need[], request: string): string | undefined {
    const { isChecked, secondIp, sourceIp, username } = caller;
    if (username === '' && !isChecked) return undefined;
    const refusal = this.#refusal(username, isChecked ? needs : [], sourceIp, request);
    if (refusal !== undefined || !isChecked || secondIp === undefined) return refusal;
    return this.#refusal(username, needs, secondIp, request);
  }

  /** Works like `refusalOf`, but without the audit log. It is used to choose among clients, and to filter answers. */
  permits({ isChecked, secondIp, sourceIp, username }: Caller, needs: readonly Need[]): boolean {
    const account = this.#usable(username);
    if (typeof account === 'string') return username === '' && (!isChecked || needs.length === 0);
    const allowsFrom = (ip: string): boolean => needs.every((need) => account.decide(need, ip) === 'Allow');
    return !isChecked || (allowsFrom(sourceIp) && (secondIp === undefined || allowsFrom(secondIp)));
  }

  /** Checks a password that a person has typed. */
  login(username: string, password: string, sourceIp: string): boolean {
    const isSignedBy = (): boolean => this.hasPassword(username, password);
    if (this.#authenticate({ username, sourceIp, request: 'login', isSignedBy }) !== undefined) return false;
    this.audit.loggedIn(username, sourceIp);
    return true;
  }

  /** Works like `login`, but without the audit log. */
  hasPassword(username: string, password: string): boolean {
    const account = this.#usable(username);
    if (typeof account === 'string') return false;
    // The signatures of the two passwords are compared, because all signatures are equally long. So the time that the
    // comparison takes doesn't reveal the length of the password.
    return sameSecret(account.key.sign('hex', account.user.password), account.key.sign('hex', password));
  }

  /** Returns why an authenticated user may not do this, or undefined. Refusals and changes go to the audit log. */
  refusal(username: string, needs: readonly Need[], sourceIp: string, request: string): string | undefined {
    if (!this.enabled) return undefined;
    return this.#refusal(username, this.config.authorization.enabled ? needs : [], sourceIp, request);
  }

  #refusal(username: string, needs: readonly Need[], sourceIp: string, request: string): string | undefined {
    const account = this.#usable(username);
    if (typeof account === 'string') {
      this.audit.notAuthenticated(username, sourceIp, request, account);
      return account;
    }
    for (const need of needs) {
      const decision = account.decide(need, sourceIp);
      if (decision === 'Allow') continue;
      this.audit.decided('Deny', username, need, sourceIp, request);
      const why = decision === 'Deny' ? 'the decision is deny.' : 'no matched policies.';
      const note = decision === 'Deny' && need.showsOtherTopics ? OTHER_TOPICS_NOTE : '';
      const resource = `${need.type}:${quoted(need.name)}`;
      return `User:${username} has no permission to access ${resource} from ${quoted(sourceIp)}, ${why}${note}`;
    }
    for (const need of needs) if (isChange(need)) this.audit.decided('Allow', username, need, sourceIp, request);
    return undefined;
  }

  /** Works like `refusal`, but without the audit log. It is used to filter lists. */
  allows(username: string, need: Need, sourceIp: string): boolean {
    if (!this.enabled) return true;
    const account = this.#usable(username);
    if (typeof account === 'string') return false;
    return !this.config.authorization.enabled || account.decide(need, sourceIp) === 'Allow';
  }

  #authenticate(attempt: Omit<Attempt, 'needs'>): string | undefined {
    const account = this.#usable(attempt.username);
    if (typeof account !== 'string' && attempt.isSignedBy(account.key)) return undefined;
    const reason = typeof account === 'string' ? account : 'check signature failed.';
    this.audit.notAuthenticated(attempt.username, attempt.sourceIp, attempt.request, reason);
    return reason;
  }

  /** Returns the account, or why it can't be used. */
  #usable(username: string): Account | string {
    if (username === '') return 'username cannot be null.';
    const account = this.accounts.get(username);
    if (account === undefined) return `User:${quoted(username)} is not found.`;
    return account.user.userStatus === 'disable' ? `User:${quoted(username)} is disabled.` : account;
  }
}
