// Turns the definitions of a cluster into the content of a file.

import { KEEP_ATTRIBUTE, Perm } from '../../protocol/index.ts';
import { differences, holdersOf, namesIn } from './compare.ts';
import {
  ACL,
  type AclEntry,
  ATTRIBUTE,
  type BrokerDefinitions,
  type Definition,
  isTrial,
  type Kind,
  only,
  prefixed,
} from './model.ts';

/** Where masters differ, the content has the first one's values, and a warning says so. */
export function exportOf(brokers: readonly BrokerDefinitions[]): { content: object; warnings: string[] } {
  const warnings = Array.from(differences(brokers), ({ text }) => text);
  for (const name of new Set(brokers.flatMap(({ staticTopics }) => [...staticTopics]))) {
    warnings.push(`The static topic ${name} is left out.`);
  }
  for (const { brokerName, lacks, settings } of brokers) {
    if (lacks.includes('users') && settings.get('aclEnable') === 'true') {
      warnings.push(`The users in the plain_acl.yml of ${brokerName} are left out.`);
    }
  }
  const section = (kind: Kind, write: (definition: Definition, name: string) => Definition): object =>
    Object.fromEntries(
      namesIn(brokers, kind).map((name) => [name, write(holdersOf(brokers, kind, name)[0]![kind].get(name)!, name)]),
    );
  const variables = new Set<string>();
  const content = {
    topics: section('topics', (definition, name) => ({ ...placement(brokers, name, warnings), ...topic(definition) })),
    groups: section('groups', withAttributes),
    users: section('users', (definition, name) => user(definition, variableFor(name, variables))),
    quotas: section('quotas', (definition) => definition),
  };
  return { content, warnings };
}

/** A broker that a topic has moved away from is left out. */
function placement(brokers: readonly BrokerDefinitions[], name: string, warnings: string[]): Definition {
  const holders = holdersOf(brokers, 'topics', name);
  const open = holders.filter(({ topics }) => Number(topics.get(name)!['perm']) & Perm.WRITE);
  const homes = open.length > 0 ? open : holders;
  const { perm, readQueues, writeQueues } = homes[0]!.topics.get(name)!;
  if (
    homes.some(
      ({ topics }) =>
        topics.get(name)!['readQueues'] !== readQueues || topics.get(name)!['writeQueues'] !== writeQueues,
    )
  ) {
    warnings.push(`The brokers of the topic ${name} have different numbers of queues.`);
  }
  return {
    ...(readQueues === writeQueues && readQueues !== 0 ? { queues: readQueues } : { readQueues, writeQueues }),
    ...(open.length === 0 && { perm }),
    ...((homes.length < brokers.length || homes.some(isTrial)) && {
      brokers: homes.map(({ brokerName }) => brokerName),
    }),
  };
}

function topic(definition: Definition): Definition {
  const { [`${ATTRIBUTE}message.type`]: type, [ATTRIBUTE + KEEP_ATTRIBUTE]: keep, ...rest } = definition;
  return { type, keep, order: rest['order'] || undefined, attributes: withAttributes(rest)['attributes'] };
}

function withAttributes(definition: Definition): Definition {
  const attributes = prefixed(definition, ATTRIBUTE);
  const plain = only(definition, (field) => !field.startsWith(ATTRIBUTE));
  return attributes.length === 0 ? plain : { ...plain, attributes: Object.fromEntries(attributes) };
}

/** The users a-b and a_b must not share a password. */
function variableFor(username: string, taken: Set<string>): string {
  const plain = `PASSWORD_OF_${username.toUpperCase().replace(/\W/g, '_')}`;
  let name = plain;
  for (let number = 2; taken.has(name); number++) name = `${plain}_${number}`;
  taken.add(name);
  return name;
}

function user(definition: Definition, env: string): Definition {
  const acl = prefixed(definition, ACL).map(([, entry]) => {
    const { actions, decision, policyType, resource, sourceIps } = entry as AclEntry;
    return {
      resource,
      [decision.toLowerCase()]: actions,
      ...(sourceIps.length > 0 && { from: sourceIps }),
      ...(policyType === 'Default' && { default: true }),
    };
  });
  return {
    password: { env },
    super: definition['super'],
    enabled: definition['enabled'],
    ...(acl.length > 0 && { acl }),
  };
}
