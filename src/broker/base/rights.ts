// Checks rights where a message leaves the broker, or a transaction ends. The guard in front of all handlers
// (src/auth) knows only what a request says at its arrival. It can't know the topic of a message that is named by its
// offset, nor whether the user still exists when a message turns up later. test/security/bodies.test.ts walks these
// places, and test/security/denied-topic.test.ts sends every request in the name of a user who is denied one topic.
//
// A proxy, dashboard or broker that passes a client's request on adds `gantryUser`, `gantryUserIp` and
// `gantryUserChecked`, which says whether the user's ACL decides. A broker believes them if a super user has signed the
// request, or if it comes from the broker's own process. A proxy adds `gantryClientId` to pulls and pops, so that its
// gRPC clients share a quota equally. `gantryEscaped` marks the send of a slave that acts as master, for which no quota
// holds.

import { createHmac, scryptSync } from 'node:crypto';
import {
  type AccessControl,
  AccountStore,
  type Action,
  type Caller,
  consumingNeeds,
  messageNeeds,
  type Need,
  topicNeed,
} from '../../auth/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { holdsOtherTopics, isRetryTopic, retryTopic, withoutRetryPrefix } from '../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { MessageStore } from '../../store/index.ts';
import { genuineMessageAt } from './genuine-message.ts';
import { refuse } from './requests/handler-registry.ts';

/** Tells which groups and topics exist, and which topic a lite topic belongs to. */
interface Names {
  hasGroup(group: string): boolean;
  hasTopic(topic: string): boolean;
  parentOfLiteQueue(name: string): string | undefined;
}

/** A caller is undefined without access control, and may then do everything. */
export class Rights {
  /** It is also true for a broker that keeps users only for its proxies. */
  readonly knowsUsers: boolean;
  readonly #access: AccessControl | undefined;
  readonly #store: MessageStore;
  readonly #names: Names;
  readonly #innerSecret: string | undefined;
  #pseudonymKey: Buffer | undefined;

  constructor(access: AccessControl | undefined, store: MessageStore, names: Names, innerSecret?: string) {
    this.#innerSecret = innerSecret;
    this.knowsUsers = access !== undefined && (access.enabled || access.accounts instanceof AccountStore);
    this.#access = access;
    this.#store = store;
    this.#names = names;
  }

  callerOf(request: Request): Caller | undefined {
    return this.knowsUsers ? this.#access!.callerOf(request) : undefined;
  }

  /** Returns the caller's name, or the empty string. It allocates nothing, so every send may call it. */
  usernameOf(request: Request): string {
    return this.knowsUsers ? this.#access!.usernameOf(request) : '';
  }

  hasUser(username: string): boolean {
    return this.#access?.accounts.get(username) !== undefined;
  }

  isSuper(username: string): boolean {
    return this.#access?.accounts.get(username)?.isSuper === true;
  }

  /**
   * Returns a name for a hidden text that is the same on all brokers, and from which a user can't guess the text.
   * Returns undefined without innerClientAuthenticationCredentials, whose password is the only secret that they share.
   */
  pseudonymOf(text: string): string | undefined {
    if (this.#innerSecret === undefined) return undefined;
    this.#pseudonymKey ??= scryptSync(this.#innerSecret, 'gantry pseudonyms', 32);
    return createHmac('sha256', this.#pseudonymKey).update(text).digest('hex').slice(0, 12);
  }

  /** Returns whether another broker hands over one of its own messages, such as a timer that has fallen due. */
  isFromBroker(request: Request): boolean {
    if (request.header.get('gantryEscaped') === undefined) return false;
    const caller = this.callerOf(request);
    return caller === undefined || this.isSuper(caller.username);
  }

  whenUserChanged(listener: () => void): void {
    if (this.#access?.accounts instanceof AccountStore) this.#access.accounts.whenChanged(listener);
  }

  /** Returns why the caller may not consume the topic in this group now, or undefined. */
  refusalOfRead(caller: Caller, group: string, topic: string, code: number): string | undefined {
    return this.#access!.refusalOf(
      caller,
      consumingNeeds(group, [topic, ...this.#topicsBehind(topic, group)]),
      String(code),
    );
  }

  /** Returns why the caller may not end a transaction of this topic, or undefined. */
  refusalOfEnd(caller: Caller, topic: string, isOperator = false): string | undefined {
    const need = topicNeed(topic, isOperator ? ['Pub', 'Update'] : ['Pub']);
    return this.#access!.refusalOf(caller, [need], String(RequestCode.END_TRANSACTION));
  }

  /** Returns whether the caller may publish to a topic, or without one, is still a user. Nothing is logged. */
  mayPublish(caller: Caller | undefined, topic: string | undefined): boolean {
    return (
      caller === undefined || this.#access!.permits(caller, topic === undefined ? [] : [topicNeed(topic, ['Pub'])])
    );
  }

  /** Returns whether the caller has Get on the cluster. Nothing is logged. */
  mayInspect(caller: Caller | undefined, cluster: string): boolean {
    return (
      caller === undefined || this.#access!.permits(caller, [{ type: 'Cluster', name: cluster, actions: ['Get'] }])
    );
  }

  /** Returns whether one of the actions is allowed on every topic whose messages lie under a name. Nothing is logged. */
  permits(caller: Caller | undefined, name: string, actions: readonly Action[], group = ''): boolean {
    return caller === undefined || this.#access!.permits(caller, this.#needsUnder(name, actions, group));
  }

  /** Returns whether one of the actions is allowed on the message. Nothing is logged. */
  permitsMessage(caller: Caller | undefined, message: StoredMessage, actions: readonly Action[]): boolean {
    return caller === undefined || this.#access!.permits(caller, messageNeeds(message, actions));
  }

  /** Returns why `permits` is false, or undefined. A refusal goes to the audit log. */
  refusalOf(
    caller: Caller | undefined,
    code: number,
    name: string,
    actions: readonly Action[],
    group = '',
  ): string | undefined {
    return caller && this.#access!.refusalOf(caller, this.#needsUnder(name, actions, group), String(code));
  }

  /** @throws GantryError NO_PERMISSION unless `permits` is true. */
  expect(caller: Caller | undefined, code: number, name: string, actions: readonly Action[], group = ''): void {
    this.#expect(caller, code, this.#needsUnder(name, actions, group));
  }

  /** Works like `expect`, for the topic that protects a message which a request has found. */
  expectMessage(
    caller: Caller | undefined,
    code: number,
    message: StoredMessage,
    actions: readonly Action[],
    group?: string,
  ): void {
    this.#expect(caller, code, messageNeeds(message, actions, group));
  }

  /**
   * Works like `expectMessage`, for the message at a physical offset. Unlike us, RocketMQ believes the topic in the
   * header, so any consumer can fetch any message by guessing offsets.
   */
  async expectAt(caller: Caller, code: number, offset: number, action: Action, group?: string): Promise<void> {
    if (!caller.isChecked) return this.#expect(caller, code, []);
    const message = await genuineMessageAt(this.#store, offset);
    if (message === undefined) refuse(ResponseCode.SYSTEM_ERROR, `can not find message by the offset, ${offset}`);
    this.expectMessage(caller, code, message, [action], group);
  }

  #expect(caller: Caller | undefined, code: number, needs: readonly Need[]): void {
    const refusal = caller && this.#access!.refusalOf(caller, needs, String(code));
    if (refusal !== undefined) refuse(ResponseCode.NO_PERMISSION, refusal);
  }

  #needsUnder(name: string, actions: readonly Action[], group: string): Need[] {
    if (holdsOtherTopics(name)) return [{ type: 'Topic', name, actions, showsOtherTopics: true }];
    return [name, ...this.#topicsBehind(name, group)].map((topic) => topicNeed(topic, actions, group));
  }

  /**
   * Returns the topics whose messages a group would get by reading another name: a light queue of a lite topic, or the
   * retry topic of another group's pops. `%RETRY%a_b_c` can be split into a group and a topic in several ways, so every
   * split counts whose group and topic exist.
   */
  #topicsBehind(name: string, group: string): string[] {
    const parent = this.#names.parentOfLiteQueue(name);
    if (parent !== undefined) return [parent];
    // A group that reads a retry topic of its own gets only its own records (shared-retry-topics.ts).
    if (!isRetryTopic(name) || name === retryTopic(group) || topicNeed(name, [], group).type === 'Topic') return [];
    const rest = withoutRetryPrefix(name);
    return Array.from(rest.matchAll(/[_+]/g), ({ index }) => index)
      .filter((at) => this.#names.hasGroup(rest.slice(0, at)) && this.#names.hasTopic(rest.slice(at + 1)))
      .map((at) => rest.slice(at + 1));
  }
}
