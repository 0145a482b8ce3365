// Holds a user with its ACL, in a form that allows quick decisions. RocketMQ calls this AclAuthorizationHandler.

import { newList } from '../common/index.ts';
import { addressMatcher } from '../remoting/index.ts';
import type { Need, PolicyEntry, User } from './model.ts';
import { SigningKey } from './signature.ts';

/** Accounts come from a broker's files, or for a proxy from the brokers. */
export interface Accounts {
  /** Returns the same object until the user or the ACL changes. */
  get(username: string): Account | undefined;
  /**
   * Fetches an account that is kept elsewhere. Returns a promise if the caller must wait for it before calling `get`.
   */
  load?(username: string): Promise<void> | undefined;
}

interface Rule extends PolicyEntry {
  readonly isFrom: ((ip: string) => boolean) | undefined;
}

export class Account {
  readonly user: User;
  readonly entries: readonly PolicyEntry[];
  readonly key: SigningKey;
  /** The rules are kept by name, so that a long ACL costs no more than a short one. */
  readonly #byName = new Map<string, Rule[]>();
  readonly #wildcards: Rule[] = [];

  constructor(user: User, entries: readonly PolicyEntry[]) {
    this.user = user;
    this.entries = entries;
    this.key = new SigningKey(user.password);
    for (const entry of entries) {
      const { name, pattern, type } = entry.resource;
      const rule = { ...entry, isFrom: entry.sourceIps.length === 0 ? undefined : addressMatcher(entry.sourceIps) };
      if (pattern !== 'LITERAL' || type === 'Any') this.#wildcards.push(rule);
      else this.#byName.getOrInsertComputed(name, newList).push(rule);
    }
  }

  get isSuper(): boolean {
    return this.user.userType === 'Super';
  }

  get isActiveSuper(): boolean {
    return this.isSuper && this.user.userStatus === 'enable';
  }

  /** Returns undefined if no entry matches, and the need is not implied. */
  decide(need: Need, sourceIp: string): PolicyEntry['decision'] | undefined {
    if (this.isSuper) return 'Allow';
    return this.decidingEntry(need, sourceIp)?.decision ?? (need.isImplied ? 'Allow' : undefined);
  }

  /** Returns the matching entry that outranks the others, if any matches. */
  decidingEntry(need: Need, sourceIp: string): PolicyEntry | undefined {
    let best: Rule | undefined;
    for (const rules of [this.#byName.get(need.name) ?? [], this.#wildcards]) {
      for (const rule of rules) {
        if (matches(rule, need, sourceIp) && (best === undefined || outranks(rule, best))) best = rule;
      }
    }
    const isByCatchAll = best?.decision === 'Allow' && exactness(best) <= 0;
    return (need.showsOtherTopics && isByCatchAll && this.#anyDeniedTopic(need, sourceIp)) || best;
  }

  /** Returns an entry that denies one of the actions on some topic. `Topic:*` must not be a way around that entry. */
  #anyDeniedTopic({ actions }: Need, sourceIp: string): Rule | undefined {
    return [...this.#byName.values(), this.#wildcards]
      .flat()
      .filter(({ decision, resource }) => decision === 'Deny' && resource.type === 'Topic')
      .find((rule) => matches(rule, { type: 'Topic', name: rule.resource.name, actions }, sourceIp));
  }
}

function matches({ actions, isFrom, resource }: Rule, need: Need, sourceIp: string): boolean {
  if (resource.type !== 'Any' && (resource.type !== need.type || !need.name.startsWith(resource.name))) return false;
  return actions.some((action) => action === 'All' || need.actions.includes(action)) && (isFrom?.(sourceIp) ?? true);
}

/**
 * Returns whether `a` wins over `b` when both entries match. A custom entry wins over a default one. Among entries of
 * one policy type the more exact resource wins, and if that is a tie too, Deny wins.
 */
function outranks(a: Rule, b: Rule): boolean {
  if (a.policyType !== b.policyType) return a.policyType === 'Custom';
  return exactness(a) === exactness(b) ? a.decision === 'Deny' : exactness(a) > exactness(b);
}

function exactness({ resource }: Rule): number {
  if (resource.type === 'Any') return -1;
  return resource.pattern === 'LITERAL' ? Number.POSITIVE_INFINITY : resource.name.length;
}
