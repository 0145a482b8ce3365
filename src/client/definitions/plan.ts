// Compares a file of definitions with the masters, and lists the changes that would make them agree.

import { GantryError } from '../../common/index.ts';
import { Perm } from '../../protocol/index.ts';
import { BrokerError, ResponseCode } from '../../remoting/index.ts';
import { type Plan, type Scope, takesUnnamed, topicRisks, topicsIfKnown } from '../index.ts';
import { TOPIC_ATTRIBUTES } from './attributes.ts';
import { asGroupChange, asTopicChange, type Change, changesFor, holderOf, lossesAt } from './change.ts';
import { holdersOf } from './compare.ts';
import type { FileEntry } from './file.ts';
import { makeChanges } from './make-changes.ts';
import { ATTRIBUTE, type BrokerDefinitions, type Definition, type Master, prefixed } from './model.ts';
import { readDefinitions } from './read.ts';

export interface FileScope extends Pick<Scope, 'requests'> {
  /** Without this, the masters count as named. */
  readonly isNamed?: boolean;
  readonly others?: Scope['others'];
  readonly masters: readonly Master[];
  readonly nowMs: number;
  /** The user who will make the changes. */
  readonly caller?: string | undefined;
}

/** @throws GantryError CONFIG_FILE for an entry that can't be applied. */
export async function planFile(scope: FileScope, entries: readonly FileEntry[]): Promise<Plan<Change>> {
  const { caller, isNamed = true, masters, nowMs, others = [] } = scope;
  const requests = scope.requests.remembering();
  const brokers = await Promise.all(masters.map((master) => readDefinitions(requests, master)));
  const changes: Change[] = [];
  const risks: string[] = [];
  const outside = await Promise.all(
    others.map(async (master) => ({ master, topics: await topicsIfKnown(requests, master.address, risks) })),
  );
  const isOwn = ({ kind, name }: Change): boolean => kind === 'users' && name === caller;
  for (const entry of entries) {
    const { definition, kind, name, secretFault } = entry;
    const own: Change[] = [];
    const holders = holdersOf(brokers, kind, name);
    for (const broker of brokers.filter(({ brokerName }) => entry.brokers?.includes(brokerName) ?? true)) {
      const isUnnamed = kind === 'topics' && !isNamed && entry.brokers === undefined;
      if (isUnnamed && !(await takesUnnamed(requests, holderOf(broker, kind, name)))) continue;
      const model = broker[kind].has(name)
        ? undefined
        : holders.find((other) => clusterOf(other) === clusterOf(broker));
      const wanted = { ...inherited(kind === 'topics', model?.[kind].get(name)), ...definition };
      risks.push(...lossesAt(broker, kind, name, definition));
      for (const change of changesFor(broker, kind, name, wanted, model)) {
        const fault = faultOf(change, entry, isOwn(change));
        if (fault !== undefined) throw new GantryError('CONFIG_FILE', fault);
        own.push(change);
      }
    }
    if (kind === 'topics' && entry.brokers === undefined && own.length + holders.length === 0) {
      risks.push(`${name} is not created: only a trial broker could take it, and it must be named for that.`);
    }
    if (kind === 'topics' && own.length > 0) {
      const all = [
        ...brokers.map((broker) => holderOf(broker, kind, name)),
        ...outside.map(({ master, topics }) => ({ ...master, before: topics.get(name) })),
      ];
      risks.push(...(await topicRisks(requests, own.map(asTopicChange), all, nowMs)));
    }
    if (kind === 'groups') risks.push(...own.flatMap((change) => asGroupChange(change).risks));
    changes.push(...own);
    if (secretFault !== undefined && holders.length > 0) risks.push(`${secretFault}, so ${name} keeps its password.`);
  }
  // A new password would lock the caller out of the remaining changes.
  return { changes: changes.sort((a, b) => Number(isOwn(a)) - Number(isOwn(b))), risks: [...new Set(risks)] };
}

/**
 * Makes all changes at once, as a start does, and returns them. A topic whose messages keep it from losing queues is
 * named among the risks instead, because those messages can be consumed only if the start succeeds.
 */
export async function applyFile(scope: FileScope, entries: readonly FileEntry[]): Promise<Plan<Change>> {
  const plan = await planFile(scope, entries);
  const refused = new Set<Change>();
  const risks = [...plan.risks];
  await makeChanges(scope.requests, plan.changes, {
    failed(change, error) {
      const isRefused = error instanceof BrokerError && error.responseCode === ResponseCode.ILLEGAL_OPERATION;
      if (!isRefused || change.kind !== 'topics') throw error;
      refused.add(change);
      risks.push(error.message);
    },
  });
  return { changes: plan.changes.filter((change) => !refused.has(change)), risks };
}

function clusterOf({ settings }: BrokerDefinitions): string | undefined {
  return settings.get('brokerClusterName');
}

function inherited(isTopic: boolean, definition: Definition | undefined): Definition | undefined {
  return isTopic && definition ? { ...definition, perm: Perm.READ | Perm.WRITE } : definition;
}

function faultOf(
  { before, broker, fields, kind, name }: Change,
  { place, secretFault }: FileEntry,
  isOwn: boolean,
): string | undefined {
  if (kind === 'users' && before === undefined && fields['password'] === undefined) {
    return secretFault ?? `${place}: the new user ${name} needs a password`;
  }
  if (isOwn && (fields['super'] === false || fields['enabled'] === false)) {
    return `${place}: ${name} would lock itself out`;
  }
  if (kind !== 'topics') return undefined;
  if (broker.staticTopics.has(name)) return `${place}: ${name} is a static topic; see "gantry topics static"`;
  if (broker.systemTopics.has(name)) return `${place}: ${name} belongs to the broker`;
  if (fields[`${ATTRIBUTE}message.type`] === 'MIXED' && broker.settings.get('enableMixedMessageType') === 'false') {
    return `${place}: the type MIXED needs enableMixedMessageType on ${broker.brokerName}`;
  }
  const fixed = before && prefixed(fields, ATTRIBUTE).find(([key]) => TOPIC_ATTRIBUTES.get(key)?.changeable === false);
  return fixed && `${place}: ${fixed[0]} cannot be changed, since ${name} exists on ${broker.brokerName}`;
}
