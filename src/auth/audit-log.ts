// Records who was refused, and who changed what. The lines go to the server's log with the field `audit`.

import type { Clock, Logger } from '../common/index.ts';
import type { Need } from './model.ts';

/** At most this many refusals are logged in a second, and the others are only counted. Changes are always logged. */
const REFUSALS_PER_SECOND = 50;
const MAX_NAME_LENGTH = 300;

/** Shortens a peer's text, and escapes what could forge a line or steer a terminal. */
export function quoted(text: string, limit: number = MAX_NAME_LENGTH): string {
  const short = text.length > limit ? `${text.slice(0, limit)}...` : text;
  return short.replace(/[\p{C}\u2028\u2029]/gu, (char) => `\\u{${char.codePointAt(0)!.toString(16)}}`);
}

export class AuditLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #secondEnds = 0;
  #logged = 0;
  #skipped = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Unlike RocketMQ, we don't log the signature. It would let a reader of the log guess passwords offline. */
  notAuthenticated(username: string, sourceIp: string, request: string, reason: string): void {
    if (!this.#hasRoom()) return;
    const who = `User:${quoted(username)} from sourceIp = ${sourceIp}`;
    this.#logger.warn(`[AUTHENTICATION] ${who} is refused for request = ${request}: ${reason}`, { audit: 'refused' });
  }

  loggedIn(username: string, sourceIp: string): void {
    this.#logger.info(`[AUTHENTICATION] User:${quoted(username)} logged in from ${sourceIp}`, { audit: 'login' });
  }

  decided(decision: 'Allow' | 'Deny', username: string, need: Need, sourceIp: string, request: string): void {
    if (decision === 'Deny' && !this.#hasRoom()) return;
    const line =
      `[AUTHORIZATION] Subject = User:${quoted(username)} is ${decision} Action = ${need.actions} ` +
      `from sourceIp = ${quoted(sourceIp)} on resource = ${need.type}:${quoted(need.name)} for request = ${request}.`;
    if (decision === 'Deny') this.#logger.warn(line, { audit: 'refused' });
    else this.#logger.info(line, { audit: 'allowed' });
  }

  changed(username: string, address: string, what: string): void {
    this.#logger.info(`[ACL] User:${quoted(username)} at ${address} ${quoted(what, 4096)}`, { audit: 'changed' });
  }

  #hasRoom(): boolean {
    const now = this.#clock.monotonic();
    if (now >= this.#secondEnds) {
      this.#secondEnds = now + 1000;
      this.#logged = 0;
    }
    if (this.#logged++ < REFUSALS_PER_SECOND) return true;
    if (this.#skipped++ === 0) this.#clock.after(1000, () => this.#logSkipped());
    return false;
  }

  #logSkipped(): void {
    this.#logger.warn(`[ACL] ${this.#skipped} more requests were refused`, { audit: 'refused' });
    this.#skipped = 0;
  }
}
