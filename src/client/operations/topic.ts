// Creates or changes a topic.

import { countText, GantryError, sumBy } from '../../common/index.ts';
import { DEDUPLICATION_ATTRIBUTE, idBrokersText, KEEP_ATTRIBUTE, Perm } from '../../protocol/index.ts';
import { BrokerError } from '../../remoting/index.ts';
import { type AdminRequests, type TopicShape, topicFields } from './admin-requests.ts';
import { keyRisks, writableIn } from './key-moves.ts';
import type { Scope } from './masters.ts';
import { previewReset } from './reset.ts';
import { keepRisks } from './retention.ts';
import { attributeChange, attributesOf, type Holder, type Plan, readStarts, withInherited } from './stored.ts';

export interface DesiredTopic {
  /** A field that is missing or undefined stays as it is. */
  readonly fields: { readonly [Name in keyof TopicShape]?: TopicShape[Name] | undefined };
  /** The request names all fields, so nothing is inherited, and the user need not have the right to read the topic. */
  readonly isWhole?: boolean;
  /** The user need not have the right to read the topic. If it cannot be read, the missing fields get their defaults. */
  readonly mayBeHidden?: boolean;
  /** Gives up the messages that wait in the queues that the topic loses. Otherwise a Gantry broker refuses. */
  readonly discard?: boolean | undefined;
  /** Each is `+name=value` or `-name`. `planTopic` also takes `true` and `false` as values of `gantry.deduplication`. */
  readonly attributes?: readonly string[];
  /** A duration, or `default`. */
  readonly keep?: string | undefined;
}

export interface TopicChange extends Holder {
  readonly topic: string;
  readonly after: TopicShape;
  readonly attributes: readonly string[];
  readonly discard?: boolean | undefined;
  /** The change names nothing, so a topic that the plan has not seen must stay as it is. */
  readonly onlyIfAbsent?: boolean;
}

const ACCEPT_IDS = `+${DEDUPLICATION_ATTRIBUTE}=true`;
const REFUSE_IDS = `+${DEDUPLICATION_ATTRIBUTE}=false`;

export async function planTopic(
  scope: Scope,
  topic: string,
  desired: DesiredTopic,
  nowMs: number,
): Promise<Plan<TopicChange>> {
  const read = (requests: AdminRequests, address: string) =>
    requests.topicConfig(address, topic).catch((error: unknown) => {
      if ((desired.isWhole || desired.mayBeHidden) && error instanceof BrokerError) return undefined;
      throw error;
    });
  const { all, chosen, risks } = await readStarts(scope, topic, read);
  const takers: Holder[] = [];
  for (const holder of chosen) {
    if (scope.isNamed || (await takesUnnamed(scope.requests, holder))) takers.push(holder);
  }
  const { attributes = [] } = desired;
  const idBrokers = attributes.includes(ACCEPT_IDS) ? idBrokersOf(scope, topic, takers, all, desired) : '';
  const changes = takers.map((taker) => {
    const holder = desired.isWhole ? { ...taker, model: undefined } : taker;
    const spelledOut = attributes.flatMap((one) =>
      one === ACCEPT_IDS || one === REFUSE_IDS
        ? attributeChange(holder, DEDUPLICATION_ATTRIBUTE, one === ACCEPT_IDS ? idBrokers : undefined)
        : one,
    );
    return topicChange(holder, topic, { ...desired, attributes: spelledOut });
  });
  if (changes.length === 0) {
    throw new GantryError('NO_ROUTE', `only a trial broker could take ${topic}, and it must be named for that`);
  }
  return { changes, risks: [...risks, ...(await topicRisks(scope.requests, changes, all, nowMs))] };
}

/**
 * Returns the brokers that take a topic's sends after a change, as the value of `gantry.deduplication`. A topic that has
 * a value keeps it, because a program may create its topics at each start, and a new value moves ids.
 * @throws GantryError CONFIG_VALUE if some broker would keep another value, and so accept ids that are not its own.
 */
function idBrokersOf(
  { leftOut }: Scope,
  topic: string,
  takers: readonly Holder[],
  all: readonly Holder[],
  { fields }: DesiredTopic,
): string {
  const [present] = all.flatMap(({ before }) => attributesOf(before).get(DEDUPLICATION_ATTRIBUTE) ?? []);
  if (present !== undefined) return present;
  const unchanged = all.filter(({ address, before }) => before && !takers.some((one) => one.address === address));
  const missing = [...leftOut, ...unchanged.map(({ brokerName }) => brokerName)];
  // A broker that no name server knows has only its address.
  missing.push(...takers.filter(({ cluster }) => cluster === '').map(({ address }) => `the name of ${address}`));
  if (missing.length > 0) {
    const text = `deduplication must be turned on for all brokers of ${topic} at once, and this leaves out ${missing.join(', ')}`;
    throw new GantryError('CONFIG_VALUE', text);
  }
  const writable = takers.filter((one) => writableIn(topicChange(one, topic, { fields }).after) > 0);
  return idBrokersText((writable.length > 0 ? writable : takers).map(({ brokerName }) => brokerName));
}

/**
 * Returns whether a change that names no broker applies to this broker. A trial broker gets such a change only while
 * the topic is in use there.
 */
export async function takesUnnamed(requests: AdminRequests, { address, before }: Holder): Promise<boolean> {
  return Boolean(before?.['perm']) || !(await requests.isTrial(address));
}

export function topicChange(
  holder: Holder,
  topic: string,
  { attributes = [], discard, fields, keep }: DesiredTopic,
): TopicChange {
  // Another broker's permission may only say that the topic has moved away from there.
  const old = holder.before ?? { ...holder.model, perm: Perm.READ | Perm.WRITE };
  const named = Object.entries(fields).filter(([, value]) => value !== undefined);
  const ofKeep = keep ? attributeChange(holder, KEEP_ATTRIBUTE, keep === 'default' ? undefined : keep) : [];
  const after = topicFields(topic, { ...old, ...Object.fromEntries(named) });
  const onlyIfAbsent = holder.before === undefined && named.length + attributes.length + ofKeep.length === 0;
  const all = withInherited(holder, [...attributes, ...ofKeep]);
  return { ...holder, topic, after, attributes: all, discard, onlyIfAbsent };
}

export async function applyTopic(requests: AdminRequests, change: TopicChange): Promise<void> {
  const { address, after, attributes, discard, onlyIfAbsent, topic } = change;
  const own = { gantryDiscard: discard || undefined, gantryOnlyIfAbsent: onlyIfAbsent || undefined };
  const fields = { ...topicFields(topic, after), attributes: attributes.join(), force: false, ...own };
  await requests.ask(address, 'UPDATE_AND_CREATE_TOPIC', fields, { what: `saving the topic ${topic}` });
}

/** For a step of a larger operation, whose plan has covered it. The attributes stay. */
export async function saveTopic(
  requests: AdminRequests,
  address: string,
  topic: string,
  shape: Partial<TopicShape>,
): Promise<void> {
  await requests.ask(address, 'UPDATE_AND_CREATE_TOPIC', topicFields(topic, shape));
}

/**
 * The caller must have looked for the messages that a move leaves behind (`laterMessagesText`). It does so for all
 * brokers before the first is told, so the broker is asked not to look again.
 * @param mapping RocketMQ's TopicQueueMappingDetail
 */
export async function saveStaticTopic(
  requests: AdminRequests,
  address: string,
  shape: Partial<TopicShape>,
  mapping: { topic: string },
): Promise<void> {
  const fields = { ...topicFields(mapping.topic, shape), force: false, gantryDiscard: true };
  await requests.ask(address, 'UPDATE_AND_CREATE_STATIC_TOPIC', fields, { body: JSON.stringify(mapping) });
}

/**
 * @param changes those of one topic, at least one. They must not be made yet, since they hide what is counted here.
 * @param all every master, whether it changes or not
 */
export async function topicRisks(
  requests: AdminRequests,
  changes: readonly TopicChange[],
  all: readonly Holder[],
  nowMs: number,
): Promise<string[]> {
  const { topic } = changes[0]!;
  const places = all.map(({ address, before, brokerName }) => {
    const after = changes.find((change) => change.address === address)?.after ?? before;
    return { address, brokerName, before: writableIn(before), after: writableIn(after) };
  });
  const added = places.filter(({ after, before }) => before === 0 && after > 0).map(({ brokerName }) => brokerName);
  const risks: string[] = [];
  if (added.length > 0 && all.some(({ before, brokerName }) => before && !added.includes(brokerName))) {
    risks.push(`${topic} is added to ${added.join(', ')}, which will take a share of its sends.`);
  }
  risks.push(...(await keyRisks(requests, topic, places)));
  for (const change of changes) {
    if (change.after.writeQueueNums > change.after.readQueueNums) {
      risks.push(`${topic} has more write queues than read queues, so nobody will read some of its messages.`);
    }
    risks.push(...(await strandingRisks(requests, change)), ...(await keepRisks(requests, change, nowMs)));
  }
  return [...new Set(risks)];
}

/** A preview shows this, and for a broker that does not refuse such a change, it is all that the user gets. */
async function strandingRisks(requests: AdminRequests, change: TopicChange): Promise<string[]> {
  const { address, after, before, topic } = change;
  const old = Number(before?.['readQueueNums'] ?? 0);
  const first = after.readQueueNums;
  const queues = first < old ? (await requests.queuesAt(address, topic)).slice(first) : [];
  const stored = sumBy(queues, ({ minOffset, maxOffset }) => maxOffset - minOffset);
  if (stored === 0) return [];
  const unreadOf = async (group: string): Promise<string[]> => {
    const count = sumBy((await previewReset(requests, address, { group, topic })).slice(first), (one) => one.skipped);
    return count > 0 ? [`${countText(count)} for ${group}`] : [];
  };
  // A user may be allowed to change the topic, but not to see its groups.
  const byGroup = await requests
    .readersOf(address, topic)
    .then((groups) => Promise.all(groups.map(unreadOf)))
    .catch(() => []);
  const waiting = byGroup.length > 0 ? byGroup.flat().join(', ') : `up to ${countText(stored)}`;
  if (waiting === '') return [];
  return [
    `${address}: messages wait in the queues from ${first} on, which nobody reads after this change: ${waiting}.`,
  ];
}
