// Defines users and their permissions. Java's files store the names below as numbers. The number of a name is its
// position in its list, counted from 1.

export const USER_TYPES = ['Super', 'Normal'] as const;
export const USER_STATES = ['enable', 'disable'] as const;
export const POLICY_TYPES = ['Custom', 'Default'] as const;
export const DECISIONS = ['Allow', 'Deny'] as const;
export const ACTIONS = ['All', 'Any', 'Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List'] as const;
export const RESOURCE_TYPES = ['Any', 'Cluster', 'Namespace', 'Topic', 'Group'] as const;
export const PATTERNS = ['ANY', 'LITERAL', 'PREFIXED'] as const;

export type Action = (typeof ACTIONS)[number];

export interface User {
  readonly username: string;
  readonly password: string;
  readonly userType: (typeof USER_TYPES)[number];
  readonly userStatus: (typeof USER_STATES)[number];
}

export interface Resource {
  readonly type: (typeof RESOURCE_TYPES)[number];
  readonly pattern: (typeof PATTERNS)[number];
  /** Empty for the pattern ANY. */
  readonly name: string;
}

/** One line of a user's ACL. */
export interface PolicyEntry {
  /** Default entries apply only where no custom one matches. */
  readonly policyType: (typeof POLICY_TYPES)[number];
  readonly resource: Resource;
  readonly actions: readonly Action[];
  /** The entry applies to these addresses and CIDR ranges, or to all if there are none. */
  readonly sourceIps: readonly string[];
  readonly decision: (typeof DECISIONS)[number];
}

/** A permission that a request needs. One of the actions is enough. */
export interface Need {
  readonly type: 'Topic' | 'Group' | 'Cluster';
  readonly name: string;
  readonly actions: readonly Action[];
  /** True for very frequent requests. The audit log names them only if they are refused. */
  readonly isRoutine?: boolean;
  /** True for a read of a dead-letter topic or one of the broker's own, which holds messages or errors of other topics. */
  readonly showsOtherTopics?: boolean;
  /** True if it is granted unless an entry denies it. */
  readonly isImplied?: boolean;
}

/** Finds a name whatever its case. */
export function named<T extends string>(names: readonly T[], text: unknown): T | undefined {
  return typeof text === 'string' ? names.find((name) => name.toLowerCase() === text.trim().toLowerCase()) : undefined;
}

/** Reads `*`, `Topic:*`, `Topic:prefix*` or `Topic:name`. */
export function parseResource(key: string): Resource | undefined {
  if (key === '*') return { type: 'Any', pattern: 'ANY', name: '' };
  const [, typeName, name = '', star] = /^(\w+):([^*]*)(\*?)$/.exec(key) ?? [];
  const type = named(RESOURCE_TYPES, typeName);
  // Unlike RocketMQ, we refuse `Any:orders`. In RocketMQ it matches every resource, which its author can't have
  // intended.
  if (type === undefined || (type === 'Any' && name !== '')) return undefined;
  if (star === '') return name === '' ? undefined : { type, pattern: 'LITERAL', name };
  return { type, pattern: name === '' ? 'ANY' : 'PREFIXED', name };
}

export function resourceKey({ name, pattern, type }: Resource): string {
  return type === 'Any' ? '*' : `${type}:${name}${pattern === 'LITERAL' ? '' : '*'}`;
}

export function subjectOf(username: string): string {
  return `User:${username}`;
}

export function usernameOf(subject: string | undefined): string | undefined {
  return /^user:(.*)$/is.exec(subject ?? '')?.[1];
}

/** A later entry for the same policy type and resource replaces the earlier one. */
export function mergeEntries(entries: readonly PolicyEntry[]): PolicyEntry[] {
  return [...new Map(entries.map((entry) => [`${entry.policyType} ${resourceKey(entry.resource)}`, entry])).values()];
}

/** Groups entries by policy type, as files and answers have them. */
export function policiesOf(all: readonly PolicyEntry[]): Array<[PolicyEntry['policyType'], PolicyEntry[]]> {
  const types = new Set(all.map((entry) => entry.policyType));
  return [...types].map((type) => [type, all.filter((entry) => entry.policyType === type)]);
}
