// Explains a decision of the access control to an administrator. It uses the same code that decides on real requests.

import { type Clock, silentLogger } from '../common/index.ts';
import { holdsOtherTopics } from '../protocol/index.ts';
import { AccessControl } from './access-control.ts';
import { Account } from './account.ts';
import { authConfigOf } from './auth-config.ts';
import type { Need, PolicyEntry, User } from './model.ts';
import { topicNeed } from './request-needs.ts';

export interface AccessQuestion {
  readonly username: string;
  /** Undefined if the broker has no such user. The password plays no part. */
  readonly user: Omit<User, 'password'> | undefined;
  readonly entries: readonly PolicyEntry[];
  readonly need: Need;
  readonly sourceIp: string;
}

export interface AccessExplanation {
  /** The words in which a broker refuses the request. It is undefined if the request is allowed. */
  readonly refusal: string | undefined;
  /** Undefined if no entry matches, or if the user's type or state decides. */
  readonly entry: PolicyEntry | undefined;
}

/** Explains what a broker with authorization does with a request that is signed correctly. */
export function explainAccess(question: AccessQuestion, clock: Clock): AccessExplanation {
  const { entries, sourceIp, user, username } = question;
  const { actions, name, type } = question.need;
  const need = type === 'Topic' && holdsOtherTopics(name) ? topicNeed(name, actions) : question.need;
  const account = user && new Account({ ...user, password: 'unused' }, entries);
  const off = authConfigOf(undefined);
  const config = { ...off, enabled: true, authorization: { ...off.authorization, enabled: true } };
  const access = new AccessControl(config, { get: () => account }, { clock, logger: silentLogger });
  const usesEntries = account !== undefined && !account.isSuper && account.user.userStatus === 'enable';
  return {
    refusal: access.refusal(username, [need], sourceIp, 'explain'),
    entry: usesEntries ? account.decidingEntry(need, sourceIp) : undefined,
  };
}
