// A definition is a flat set of named values, whether it comes from a broker or a file. So one comparison serves
// `doctor`, `definitions apply` and `topics move`.

import { isDeepStrictEqual } from 'node:util';
import { checksIn, KEEP_ATTRIBUTE, parseKeep } from '../../protocol/index.ts';
import type { Product } from '../index.ts';

export type Kind = 'topics' | 'groups' | 'users' | 'quotas';
/** Changes are made in this order, so that rights and groups exist before a topic's route attracts clients. */
export const KINDS: readonly Kind[] = ['users', 'groups', 'topics', 'quotas'];

export type Definition = Readonly<Record<string, unknown>>;

/** Each attribute and each entry of an ACL is a field of its own, with one of these prefixes. */
export const ATTRIBUTE = 'attribute ';
export const ACL = 'acl ';

export interface AclEntry {
  readonly policyType: string;
  readonly resource: string;
  readonly decision: string;
  readonly actions: readonly string[];
  readonly sourceIps: readonly string[];
}

export interface Master {
  readonly brokerName: string;
  readonly address: string;
}

export interface BrokerDefinitions extends Master, Readonly<Record<Kind, ReadonlyMap<string, Definition>>> {
  readonly product: Product;
  readonly settings: ReadonlyMap<string, string>;
  /** The broker doesn't keep these kinds at all. */
  readonly lacks: readonly Kind[];
  readonly staticTopics: ReadonlySet<string>;
  readonly systemTopics: ReadonlySet<string>;
  /** RocketMQ's own form, with the fields that a definition doesn't name. A change must send those back. */
  readonly stored: Readonly<Record<'topics' | 'groups', ReadonlyMap<string, Definition>>>;
}

/** These fields of a topic may well differ between its brokers. */
export const PLACEMENT: readonly string[] = ['readQueues', 'writeQueues', 'perm'];

/** These map the plain fields to RocketMQ's names. */
export const TOPIC_FIELDS: Readonly<Record<string, string>> = {
  readQueues: 'readQueueNums',
  writeQueues: 'writeQueueNums',
  perm: 'perm',
  order: 'order',
};
export const GROUP_FIELDS: Readonly<Record<string, string>> = {
  consume: 'consumeEnable',
  broadcast: 'consumeBroadcastEnable',
  retries: 'retryMaxTimes',
  retryQueues: 'retryQueueNums',
  consumeTimeoutMinutes: 'consumeTimeoutMinute',
};
const SINCE_5 = ['orderly', 'retryDelaysMs', 'consumeTimeoutMinutes'];

export function subjectText(kind: Kind, name: string): string {
  return `${kind.slice(0, -1)} ${name}`;
}

export function only(definition: Definition, keeps: (field: string, value: unknown) => boolean): Definition {
  return Object.fromEntries(Object.entries(definition).filter(([field, value]) => keeps(field, value)));
}

/** Returns the fields that have a prefix, without it. */
export function prefixed(definition: Definition, prefix: string): Array<[string, unknown]> {
  return Object.entries(definition)
    .filter(([field]) => field.startsWith(prefix))
    .map(([field, value]) => [field.slice(prefix.length), value]);
}

export function aclField({ actions, decision, policyType, resource, sourceIps }: AclEntry): [string, AclEntry] {
  const entry = {
    policyType,
    resource,
    decision,
    actions: [...new Set(actions)].sort(),
    sourceIps: (sourceIps ?? []).toSorted(),
  };
  return [`${ACL}${resource}${policyType === 'Default' ? ' (default)' : ''}`, entry];
}

export function checksUsers(settings: ReadonlyMap<string, string>): boolean {
  return checksIn(settings).authentication;
}

export function isTrial({ settings }: BrokerDefinitions): boolean {
  return settings.get('gantryTrialBroker') === 'true';
}

/** If a broker does not support this kind of definition at all, this returns the feature that it lacks. */
export function unkept({ lacks, settings }: BrokerDefinitions, kind: Kind, name: string): string | undefined {
  if (lacks.includes(kind)) return kind;
  const knowsUsers = checksUsers(settings) || !lacks.includes('users');
  return kind === 'quotas' && name.startsWith('User:') && !knowsUsers ? 'quotas of users' : undefined;
}

/** Returns as much of a definition as a product, such as RocketMQ 4.9, supports. */
export function fitted(definition: Definition, product: Product): Definition {
  if (product === 'Gantry') return definition;
  const shared = only(definition, (field) => field !== 'handlerMinutes' && !field.startsWith(`${ATTRIBUTE}gantry.`));
  if (product === 'RocketMQ 4') {
    return only(shared, (field) => !field.startsWith(ATTRIBUTE) && !SINCE_5.includes(field));
  }
  return shared['orderly'] === 'key' ? { ...shared, orderly: 'queue' } : shared;
}

/** Returns the fields of `wanted` that `present` lacks, or has with another value. */
export function unmet(wanted: Definition, present: Definition = {}): Definition {
  return only(wanted, (field, value) => !isDeepStrictEqual(meaningOf(field, value), meaningOf(field, present[field])));
}

/** `2d` and `48h` mean the same. */
function meaningOf(field: string, value: unknown): unknown {
  return field === ATTRIBUTE + KEEP_ATTRIBUTE ? (parseKeep(String(value)) ?? value) : value;
}

/** It never shows a password. */
export function valueText(field: string, value: unknown): string {
  if (value === undefined) return 'not set';
  if (field === 'password') return '(secret)';
  if (!field.startsWith(ACL)) return typeof value === 'object' ? JSON.stringify(value) : String(value);
  const { actions, decision, sourceIps } = value as AclEntry;
  return `${decision} ${actions.join()}${sourceIps.length > 0 ? ` from ${sourceIps.join()}` : ''}`;
}
