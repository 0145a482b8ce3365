// Reads and writes users and ACLs as requests and answers carry them. RocketMQ calls these UserInfo and AclInfo.

import { isAddressRange } from '../remoting/index.ts';
import { type Fields, listIn, objectsIn, refuse, textIn, textsIn } from './fields.ts';
import {
  ACTIONS,
  DECISIONS,
  named,
  POLICY_TYPES,
  type PolicyEntry,
  parseResource,
  policiesOf,
  resourceKey,
  subjectOf,
  USER_STATES,
  USER_TYPES,
  type User,
} from './model.ts';

/** A user's name or password may have this many characters. */
export const NAME_LIMIT = 1024;

/** Unlike RocketMQ, we refuse an unknown word. RocketMQ ignores it, so that `disabled` leaves a user enabled. */
export function choice<T extends string>(names: readonly T[], word: unknown, fallback?: T): T {
  const found = word === undefined || word === null || word === '' ? fallback : named(names, word);
  return found ?? refuse(`${JSON.stringify(word ?? '').slice(0, 64)} is not one of ${names.join(', ')}`);
}

/** Missing fields are taken from `old`. */
export function readUserInfo(username: string, json: Fields, old?: User): User {
  const given = textIn(json, 'password');
  const password = given.trim() === '' ? (old?.password ?? refuse('password can not be blank')) : given;
  if (username.trim() === '') refuse('username can not be blank');
  if (Math.max(username.length, password.length) > NAME_LIMIT) {
    refuse(`username and password may have ${NAME_LIMIT} characters at most`);
  }
  return {
    password,
    userStatus: choice(USER_STATES, json['userStatus'], old?.userStatus ?? 'enable'),
    userType: choice(USER_TYPES, json['userType'], old?.userType ?? 'Normal'),
    username,
  };
}

export function readAclInfo(json: Fields): PolicyEntry[] {
  return objectsIn(json, 'policies').flatMap((policy) =>
    objectsIn(policy, 'entries').map((entry) => {
      const resource = parseResource(textIn(entry, 'resource').trim()) ?? refuse('The resource is null.');
      const actions = listIn(entry, 'actions').map((action) => choice(ACTIONS, action));
      if (actions.length === 0) refuse('The actions is empty.');
      if (actions.includes('Any')) refuse('The actions can not be Any.');
      const sourceIps = textsIn(entry, 'sourceIps').map((ip) => ip.trim());
      if (!sourceIps.every(isAddressRange)) refuse('The source ip is invalid.');
      const decision = named(DECISIONS, entry['decision']) ?? refuse('The decision is null or illegal.');
      return {
        policyType: choice(POLICY_TYPES, policy['policyType'], 'Custom'),
        resource,
        actions,
        sourceIps,
        decision,
      };
    }),
  );
}

export function aclInfo(username: string, all: readonly PolicyEntry[]): object {
  const policies = policiesOf(all).map(([policyType, entries]) => ({
    entries: entries.map(({ actions, decision, resource, sourceIps }) => ({
      actions,
      decision,
      resource: resourceKey(resource),
      sourceIps: sourceIps.length === 0 ? undefined : sourceIps,
    })),
    policyType,
  }));
  return { policies, subject: subjectOf(username) };
}
