// A login is a random token that the page sends in a header. A cookie would also go to other ports of the same host.

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { AccessControl } from '../../../auth/index.ts';
import { type Clock, errorText, setNewest } from '../../../common/index.ts';
import { type Input, Refusal } from './input.ts';

const LOGIN_MS = 12 * 3_600_000;
const MAX_LOGINS = 1000;
const FAILURE_PERIOD_MS = 60_000;
const MAX_FAILURES = 10;

const digest = (text: string): Buffer => createHash('sha256').update(text).digest();

export interface Login {
  readonly user: string;
  readonly password: string;
}

interface LoginOptions {
  readonly access: AccessControl;
  readonly clock: Clock;
  /** Users log in with this password while ACL is off. */
  readonly password: string;
}

export class Logins {
  readonly #options: LoginOptions;
  readonly #logins = new Map<string, Login & { until: number }>();
  /** Counts the wrong passwords of the current period, by address. */
  readonly #failures = new Map<string, number>();
  #periodEnd = 0;

  constructor(options: LoginOptions) {
    this.#options = options;
  }

  /** A login also ends when its user is deleted or disabled, or gets another password. */
  async loginOf(token: string): Promise<Login | undefined> {
    const login = this.#logins.get(token);
    if (login === undefined) return undefined;
    await this.#lookUp(login.user);
    const { access, clock } = this.#options;
    if (clock.monotonic() < login.until && (!access.enabled || access.hasPassword(login.user, login.password))) {
      return login;
    }
    this.logOut(token);
    return undefined;
  }

  /** Returns the token. */
  async logIn(input: Input, ip: string): Promise<string> {
    // Nothing is awaited after this look-up, so guesses that come at the same time are counted one by one.
    if (this.#failuresOf(ip) < MAX_FAILURES) await this.#lookUp(input.text('user') ?? '');
    const { access, clock, password: own } = this.#options;
    const failures = this.#failuresOf(ip);
    if (failures >= MAX_FAILURES) throw new Refusal(429, 'Too many wrong passwords. Wait a minute.');
    const user = access.enabled ? input.required('user') : 'operator';
    const password = input.required('password');
    if (!(access.enabled ? access.login(user, password, ip) : timingSafeEqual(digest(password), digest(own)))) {
      this.#failures.set(ip, failures + 1);
      throw new Refusal(401, access.enabled ? 'Wrong user or password.' : 'Wrong password.');
    }
    const token = randomBytes(32).toString('base64url');
    setNewest(this.#logins, token, { user, password, until: clock.monotonic() + LOGIN_MS }, MAX_LOGINS);
    return token;
  }

  logOut(token: string): void {
    this.#logins.delete(token);
  }

  /** A dashboard without a broker of its own has to fetch its users. */
  async #lookUp(user: string): Promise<void> {
    const { access } = this.#options;
    if (!access.enabled) return;
    await access.accounts.load?.(user)?.catch((error: unknown) => {
      throw new Refusal(503, `The users cannot be looked up: ${errorText(error)}.`);
    });
  }

  #failuresOf(ip: string): number {
    const now = this.#options.clock.monotonic();
    if (now >= this.#periodEnd) {
      this.#failures.clear();
      this.#periodEnd = now + FAILURE_PERIOD_MS;
    }
    return this.#failures.get(ip) ?? 0;
  }
}
