// Finds where the masters of one cluster disagree.

import { listText } from '../../common/index.ts';
import {
  ATTRIBUTE,
  type BrokerDefinitions,
  type Definition,
  fitted,
  KINDS,
  type Kind,
  PLACEMENT,
  subjectText,
  unkept,
  unmet,
  valueText,
} from './model.ts';

export interface Difference {
  readonly kind: Kind;
  readonly name: string;
  readonly isMissing: boolean;
  /** The others are compared with the broker at this address. */
  readonly address: string;
  readonly text: string;
}

const BY_DETAIL = ['Gantry', 'RocketMQ 5', 'RocketMQ 4'];
/** A topic without one of these attributes acts as if it had this value. */
const IMPLIED: Definition = { [`${ATTRIBUTE}queue.type`]: 'SimpleCQ', [`${ATTRIBUTE}cleanup.policy`]: 'DELETE' };

export function namesIn(brokers: readonly BrokerDefinitions[], kind: Kind): string[] {
  return [...new Set(brokers.flatMap((broker) => [...broker[kind].keys()]))].sort();
}

/** Returns the brokers that have a definition. The brokers whose product supports most of its fields come first. */
export function holdersOf(brokers: readonly BrokerDefinitions[], kind: Kind, name: string): BrokerDefinitions[] {
  const all = brokers.filter((broker) => broker[kind].has(name));
  // The copy that a move has left behind has no permissions, and may be out of date.
  const inUse = all.filter((broker) => broker[kind].get(name)!['perm'] !== 0);
  return (inUse.length > 0 ? inUse : all).sort((a, b) => BY_DETAIL.indexOf(a.product) - BY_DETAIL.indexOf(b.product));
}

export function* differences(brokers: readonly BrokerDefinitions[]): Iterable<Difference> {
  for (const kind of KINDS) {
    for (const name of namesIn(brokers, kind)) {
      const [first, ...others] = holdersOf(brokers, kind, name) as [BrokerDefinitions, ...BrokerDefinitions[]];
      const about = { kind, name, address: first.address };
      const subject = subjectText(kind, name);
      const without = brokers.filter((broker) => !broker[kind].has(name) && needs(broker, kind, name));
      if (without.length > 0) {
        const names = listText(without.map(({ brokerName }) => brokerName));
        yield { ...about, isMissing: true, text: `The ${subject} exists on ${first.brokerName}, but not on ${names}.` };
      }
      const texts = others.flatMap((other) => fieldTexts(first, other, kind, name));
      if (texts.length > 0) yield { ...about, isMissing: false, text: `The ${subject} differs: ${listText(texts)}.` };
    }
  }
}

/** A topic need not be on every broker, and a group reaches a broker with its first consumer. */
function needs(broker: BrokerDefinitions, kind: Kind, name: string): boolean {
  if (kind === 'topics' || kind === 'groups' || unkept(broker, kind, name) !== undefined) return false;
  const topic = kind === 'quotas' ? /^Topic:([^*]+)$/.exec(name)?.[1] : undefined;
  return topic === undefined || broker.stored.topics.has(topic);
}

function fieldTexts(first: BrokerDefinitions, other: BrokerDefinitions, kind: Kind, name: string): string[] {
  const a = { ...IMPLIED, ...fitted(first[kind].get(name)!, other.product) };
  const b = { ...IMPLIED, ...other[kind].get(name) };
  return Object.keys({ ...unmet(a, b), ...unmet(b, a) }).flatMap((field) => {
    if (PLACEMENT.includes(field)) return [];
    if (field === 'password') {
      return a[field] && b[field] ? `${other.brokerName} has a different password than ${first.brokerName}` : [];
    }
    return `${field} is ${valueText(field, a[field])} on ${first.brokerName} and ${valueText(field, b[field])} on ${other.brokerName}`;
  });
}
