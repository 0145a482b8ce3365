// Compares a file of definitions with the masters, and lists the changes that would make them agree.

import { GantryError } from '../../common/index.ts';
import { KEEP_ATTRIBUTE, Perm, parseKeep } from '../../protocol/index.ts';
import type { AdminRequests } from '../index.ts';
import { TOPIC_ATTRIBUTES } from './attributes.ts';
import { type Change, changesFor, lossesAt, makeChange } from './change.ts';
import { holdersOf } from './compare.ts';
import type { FileEntry } from './file.ts';
import { ATTRIBUTE, type BrokerDefinitions, type Definition, type Master, prefixed } from './model.ts';
import { readDefinitions } from './read.ts';

export interface Plan {
  readonly changes: readonly Change[];
  readonly warnings: readonly string[];
}

/** `caller` is the user who will make the changes. @throws GantryError CONFIG_FILE for an entry that can't be applied. */
export function planFile(entries: readonly FileEntry[], brokers: readonly BrokerDefinitions[], caller?: string): Plan {
  const changes: Change[] = [];
  const warnings = new Set<string>();
  const isOwn = ({ kind, name }: Change): boolean => kind === 'users' && name === caller;
  for (const entry of entries) {
    const { definition, kind, name, secretFault } = entry;
    const holders = holdersOf(brokers, kind, name);
    for (const broker of brokers.filter(({ brokerName }) => entry.brokers?.includes(brokerName) ?? true)) {
      const model = broker[kind].has(name)
        ? undefined
        : holders.find((other) => clusterOf(other) === clusterOf(broker));
      const wanted = { ...inherited(kind === 'topics', model?.[kind].get(name)), ...definition };
      for (const loss of lossesAt(broker, kind, name, definition)) warnings.add(loss);
      for (const change of changesFor(broker, kind, name, wanted, model)) {
        const fault = faultOf(change, entry, isOwn(change));
        if (fault !== undefined) throw new GantryError('CONFIG_FILE', fault);
        for (const risk of risksOf(change)) warnings.add(risk);
        changes.push(change);
      }
    }
    if (secretFault !== undefined && holders.length > 0) warnings.add(`${secretFault}, so ${name} keeps its password.`);
  }
  // A new password would lock the caller out of the remaining changes.
  return { changes: changes.sort((a, b) => Number(isOwn(a)) - Number(isOwn(b))), warnings: [...warnings] };
}

/** Makes all changes at once, as a start does, and returns them. */
export async function applyFile(
  requests: AdminRequests,
  entries: readonly FileEntry[],
  masters: readonly Master[],
  caller?: string,
): Promise<Plan> {
  const plan = planFile(entries, await Promise.all(masters.map((master) => readDefinitions(requests, master))), caller);
  for (const change of plan.changes) await makeChange(requests, change);
  return plan;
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
  if (kind === 'users' && before === undefined && fields['password'] === undefined)
    return secretFault ?? `${place}: the new user ${name} needs a password`;
  if (isOwn && (fields['super'] === false || fields['enabled'] === false))
    return `${place}: ${name} would lock itself out`;
  if (kind !== 'topics') return undefined;
  if (broker.staticTopics.has(name)) return `${place}: ${name} is a static topic; see "gantry topics static"`;
  if (broker.systemTopics.has(name)) return `${place}: ${name} belongs to the broker`;
  if (fields[`${ATTRIBUTE}message.type`] === 'MIXED' && broker.settings.get('enableMixedMessageType') === 'false')
    return `${place}: the type MIXED needs enableMixedMessageType on ${broker.brokerName}`;
  const hours = Number(broker.settings.get('fileReservedTime'));
  const keepMs = parseKeep(String(fields[ATTRIBUTE + KEEP_ATTRIBUTE])) ?? 0;
  if (keepMs > hours * 3_600_000 && !broker.settings.get('gantryBucket'))
    return `${place}: keep is longer than fileReservedTime (${hours} h) on ${broker.brokerName}, which needs gantryBucket`;
  const fixed = before && prefixed(fields, ATTRIBUTE).find(([key]) => TOPIC_ATTRIBUTES.get(key)?.changeable === false);
  return fixed && `${place}: ${fixed[0]} cannot be changed, since ${name} exists on ${broker.brokerName}`;
}

function* risksOf({ before, fields, kind, model, name }: Change): Iterable<string> {
  if (kind !== 'topics') return;
  if (model !== undefined || (before !== undefined && 'writeQueues' in fields))
    yield `The number of queues of ${name} changes, so ordered messages may overtake those that wait.`;
  const { readQueues, writeQueues } = { ...before, ...fields };
  if (Number(writeQueues) > Number(readQueues))
    yield `${name} has more write queues than read queues, so nobody will read some of its messages.`;
  if (before === undefined) return;
  if (Number(fields['readQueues']) < Number(before['readQueues']))
    yield `Nobody will read what waits in the queues of ${name} from ${fields['readQueues']} on.`;
  const keep = fields[ATTRIBUTE + KEEP_ATTRIBUTE];
  if (keep !== undefined) yield `Groups will skip the messages of ${name} that are older than ${keep}.`;
}
