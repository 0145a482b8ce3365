// Works out what a broker lacks of a definition. Nothing is ever removed.

import {
  type AccountChange,
  type DesiredGroup,
  type GroupChange,
  groupChange,
  type Holder,
  type TopicChange,
  topicChange,
  type UserChange,
} from '../index.ts';
import {
  ACL,
  type AclEntry,
  ATTRIBUTE,
  type BrokerDefinitions,
  type Definition,
  fitted,
  GROUP_FIELDS,
  type Kind,
  prefixed,
  subjectText,
  TOPIC_FIELDS,
  unkept,
  unmet,
  valueText,
} from './model.ts';

export interface Change {
  readonly broker: BrokerDefinitions;
  readonly kind: Kind;
  readonly name: string;
  /** It is undefined for something new. */
  readonly before: Definition | undefined;
  readonly fields: Definition;
  /** A new topic or group takes the settings that the definition doesn't name from this broker. */
  readonly model: BrokerDefinitions | undefined;
}

/** Returns no change if the broker has all of `wanted` that it supports. */
export function changesFor(
  broker: BrokerDefinitions,
  kind: Kind,
  name: string,
  wanted: Definition,
  model?: BrokerDefinitions,
): Change[] {
  if (unkept(broker, kind, name) !== undefined) return [];
  const before = broker[kind].get(name);
  const fields = unmet(fitted(wanted, broker.product), before);
  return before !== undefined && Object.keys(fields).length === 0
    ? []
    : [{ broker, kind, name, before, fields, model }];
}

/** Says what the broker does not support of a definition, if there is anything. */
export function lossesAt(broker: BrokerDefinitions, kind: Kind, name: string, wanted: Definition): string[] {
  const { brokerName, product } = broker;
  const lacking = unkept(broker, kind, name);
  if (lacking !== undefined) return [`${brokerName} keeps no ${lacking}, so they are left out there.`];
  const lost = Object.entries(unmet(wanted, fitted(wanted, product)))
    .filter(([field, value]) => value && value !== 'default' && field !== 'consumeTimeoutMinutes')
    .map(([field, value]) => `${field} ${valueText(field, value)}`);
  return lost.length === 0
    ? []
    : [`${brokerName} is ${product}, where the ${subjectText(kind, name)} cannot have ${lost.join(', ')}.`];
}

export function changeText({ before, broker, fields, kind, name }: Change): string {
  const parts = Object.entries(fields).map(([field, value]) => {
    const old = before === undefined || field === 'password' ? '' : `${valueText(field, before[field])} -> `;
    return `${field} ${old}${valueText(field, value)}`;
  });
  const details = parts.length === 0 ? '' : `: ${parts.join(', ')}`;
  return `${before === undefined ? 'create' : 'change'} ${subjectText(kind, name)} on ${broker.brokerName}${details}`;
}

export function holderOf(broker: BrokerDefinitions, kind: 'topics' | 'groups', name: string): Holder {
  const { address, brokerName, settings, stored } = broker;
  return { address, brokerName, cluster: settings.get('brokerClusterName') ?? '', before: stored[kind].get(name) };
}

/** The attributes of the model broker are among the change's fields already, as far as the broker can keep them. */
function storedForm({ broker, fields, model, name }: Change, kind: 'topics' | 'groups') {
  const named = Object.entries(kind === 'topics' ? TOPIC_FIELDS : GROUP_FIELDS).filter(([field]) => field in fields);
  return {
    start: { ...holderOf(broker, kind, name), model: { ...model?.stored[kind].get(name), attributes: {} } },
    fields: Object.fromEntries(named.map(([field, own]) => [own, fields[field]])),
    attributes: prefixed(fields, ATTRIBUTE).map(([key, value]) => `+${key}=${value}`),
  };
}

export function asTopicChange(change: Change): TopicChange {
  const { start, ...wish } = storedForm(change, 'topics');
  return topicChange(start, change.name, wish);
}

export function asGroupChange(change: Change): GroupChange {
  const { attributes, fields, start } = storedForm(change, 'groups');
  const { handlerMinutes, orderly, retryDelaysMs } = change.fields;
  const keepsHandler = handlerMinutes === undefined || (change.before === undefined && handlerMinutes === 0);
  return groupChange(start, change.name, {
    attributes,
    fields: retryDelaysMs === undefined ? fields : { ...fields, groupRetryPolicy: retryPolicy(retryDelaysMs) },
    order: orderly as DesiredGroup['order'],
    handlerMs: keepsHandler ? undefined : Math.round(Number(handlerMinutes) * 60_000),
  });
}

function retryPolicy(delays: unknown): object {
  if (delays === 'default') return { type: 'CUSTOMIZED' };
  if (Array.isArray(delays)) return { type: 'CUSTOMIZED', customizedRetryPolicy: { next: delays } };
  return { type: 'EXPONENTIAL', exponentialRetryPolicy: delays };
}

export function asAccountChange({ before, fields, name }: Change): AccountChange {
  const all = { ...before, ...fields };
  const user: UserChange = {
    username: name,
    password: fields['password'] as string | undefined,
    userType: all['super'] ? 'Super' : 'Normal',
    userStatus: all['enabled'] === false ? 'disable' : 'enable',
  };
  const entries = prefixed(fields, ACL).map(([, entry]) => entry as AclEntry);
  const policies = [...new Set(entries.map(({ policyType }) => policyType))].map((policyType) => ({
    policyType,
    entries: entries.filter((entry) => entry.policyType === policyType),
  }));
  return {
    create: before === undefined ? user : undefined,
    acl: entries.length > 0 ? { subject: `User:${name}`, policies } : undefined,
    update: before !== undefined && Object.keys(fields).length > entries.length ? user : undefined,
  };
}
