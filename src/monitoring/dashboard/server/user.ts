// Decides what one user may see and do. Under ACL each view needs the permission of the matching mqadmin command.

import {
  type AccessControl,
  type Action,
  type Caller,
  messageNeeds,
  type Need,
  topicNeed,
} from '../../../auth/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { Credentials } from '../../../remoting/index.ts';
import { Refusal } from './input.ts';
import type { Login } from './logins.ts';

const SEE: Action[] = ['Get'];
const READ: Action[] = ['Sub', 'Get'];

export class User {
  /** Undefined before a login. */
  readonly name: string | undefined;
  /** Requests to other brokers are signed with these, so that they are made in the user's name. */
  readonly credentials: Credentials | undefined;
  readonly ip: string;
  readonly port: number;
  readonly #access: AccessControl;
  readonly #via: string | undefined;
  readonly #isLocal: boolean;

  /**
   * If the user's address was passed on by a process that is not a trusted proxy, `via` is the address of that
   * process. The rules must then allow both addresses.
   */
  constructor(
    access: AccessControl,
    login: Login | undefined,
    peer: { ip: string; port: number; via?: string | undefined; isLocal?: boolean },
  ) {
    this.#isLocal = peer.isLocal === true;
    this.#via = peer.via;
    this.#access = access;
    this.name = login?.user;
    this.credentials = login && this.isUnderAcl ? { accessKey: login.user, secretKey: login.password } : undefined;
    this.ip = peer.ip;
    this.port = peer.port;
  }

  get isUnderAcl(): boolean {
    return this.#access.enabled;
  }

  /** Only on the dashboard's own machine does a user read without a login. */
  get mayRead(): boolean {
    return this.name !== undefined || (!this.isUnderAcl && this.#isLocal);
  }

  sees(type: Need['type'], name: string): boolean {
    return this.has(needOf(type, name, SEE));
  }

  /** Tells whether a rule that names the topic, or a prefix of it, hides it. */
  isDeniedByName(topic: string): boolean {
    const account = this.#access.accounts.get(this.name ?? '');
    const need: Need = { type: 'Topic', name: topic, actions: SEE };
    const rules = [this.ip, this.#via ?? this.ip].map((ip) => account?.decidingEntry(need, ip));
    return rules.some((rule) => rule?.decision === 'Deny' && rule.resource.pattern !== 'ANY') && !this.has(need);
  }

  /** A broker checks this caller's rights on each message or job that a request of the dashboard finds. */
  get caller(): Caller | undefined {
    const isChecked = this.#access.config.authorization.enabled;
    return this.isUnderAcl
      ? { username: this.name ?? '', sourceIp: this.ip, secondIp: this.#via, isChecked }
      : undefined;
  }

  reads(message: StoredMessage): boolean {
    return messageNeeds(message, READ).every((need) => this.has(need));
  }

  readsTopic(topic: string): boolean {
    return this.has(topicNeed(topic, READ));
  }

  requireReadable(message: StoredMessage): void {
    for (const need of messageNeeds(message, READ)) if (!this.has(need)) throw this.#lacks(need);
  }

  requireVisible(type: Need['type'], name: string): void {
    if (!this.sees(type, name)) throw this.#lacks(needOf(type, name, SEE));
  }

  requireMessages(topic: string): void {
    const need = topicNeed(topic, READ);
    if (!this.has(need)) throw this.#lacks(need);
  }

  /**
   * Checks the permission for a change, and writes to the audit log. Reads are not logged, because the page repeats
   * them every second.
   */
  requireChange(action: Action, type: Need['type'], name: string, group?: string): void {
    const need = needOf(type, name, [action], group);
    for (const ip of new Set([this.#via ?? this.ip, this.ip])) {
      if (this.#access.refusal(this.name!, [need], ip, 'dashboard') !== undefined) throw this.#lacks(need);
    }
  }

  has(need: Need): boolean {
    const name = this.name ?? '';
    return (
      this.#access.allows(name, need, this.ip) &&
      (this.#via === undefined || this.#access.allows(name, need, this.#via))
    );
  }

  #lacks({ type, name, actions }: Need): Refusal {
    return new Refusal(403, `The user ${this.name} needs the permission ${actions.join(' or ')} on ${type}:${name}.`);
  }
}

/** If `group` is given, a pop retry topic of that group needs the same permission as the original topic. */
function needOf(type: Need['type'], name: string, actions: Action[], group?: string): Need {
  return type === 'Topic' ? topicNeed(name, actions, group) : { type, name, actions };
}
