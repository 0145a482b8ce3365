// A proxy's view of the users that the brokers keep. RocketMQ calls this ProxyAuthenticationMetadataProvider.

import { type Clock, errorText, GantryError, type Logger, RateLimitedWarning } from '../common/index.ts';
import { type ExtFields, type RemotingResponse, RequestCode, ResponseCode } from '../remoting/index.ts';
import { Account, type Accounts } from './account.ts';
import { NAME_LIMIT, readAclInfo, readUserInfo } from './account-info.ts';
import { parseObject } from './fields.ts';
import { subjectOf } from './model.ts';

/** Asks any master of the cluster. */
export type AskBroker = (code: number, ext: ExtFields) => Promise<RemotingResponse>;

/** An account is fetched again in the background after this time. */
const REFRESH_MS = 20_000;
/** An account fetched longer ago than this is not used, even if no broker answers. */
const EXPIRY_MS = 60_000;
/** Unknown users are refused while this many look-ups are under way, so that made-up names can't flood the brokers. */
const MAX_LOOKUPS = 256;

export class RemoteAccounts implements Accounts {
  readonly #ask: AskBroker;
  readonly #clock: Clock;
  readonly #warnings: RateLimitedWarning;
  readonly #known = new Map<string, { account: Account; connections: number; fetchedAt: number }>();
  readonly #lookups = new Map<string, Promise<void>>();

  constructor(ask: AskBroker, clock: Clock, logger: Logger) {
    this.#ask = ask;
    this.#clock = clock;
    this.#warnings = new RateLimitedWarning(clock, logger);
  }

  get(username: string): Account | undefined {
    return this.#known.get(username)?.account;
  }

  /** Returns how many connections the user's quota allows. */
  limitOf(username: string): number {
    return this.#known.get(username)?.connections ?? Number.POSITIVE_INFINITY;
  }

  load(username: string): Promise<void> | undefined {
    if (username.trim() === '' || username.length > NAME_LIMIT) return undefined;
    const known = this.#known.get(username);
    const age = known === undefined ? EXPIRY_MS : this.#clock.monotonic() - known.fetchedAt;
    if (age < REFRESH_MS) return undefined;
    if (!this.#lookups.has(username)) {
      if (known === undefined && this.#lookups.size >= MAX_LOOKUPS) {
        return Promise.reject(new GantryError('RESPONSE', 'too many users are being looked up; try again'));
      }
      const lookup = this.#fetch(username).finally(() => this.#lookups.delete(username));
      lookup.catch((error) => this.#warnings.warn('lookup', `cannot look up users: ${errorText(error)}`));
      this.#lookups.set(username, lookup);
    }
    return age < EXPIRY_MS ? undefined : this.#lookups.get(username);
  }

  async #fetch(username: string): Promise<void> {
    const { body: user, ext } = await this.#answer(RequestCode.AUTH_GET_USER, { username });
    if (user.length === 0) {
      this.#known.delete(username);
      return;
    }
    const { body: acl } = await this.#answer(RequestCode.AUTH_GET_ACL, { subject: subjectOf(username) });
    const account = new Account(readUserInfo(username, parseObject(user)), readAclInfo(parseObject(acl)));
    const connections = Number(ext['gantryConnections'] ?? Number.POSITIVE_INFINITY);
    this.#known.set(username, { account, connections, fetchedAt: this.#clock.monotonic() });
  }

  async #answer(code: number, ext: ExtFields): Promise<RemotingResponse> {
    const answer = await this.#ask(code, ext);
    if (answer.code === ResponseCode.SUCCESS) return answer;
    throw new GantryError('RESPONSE', `the broker refused the proxy's request for a user: ${answer.remark}`);
  }
}
