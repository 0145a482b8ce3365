// Says which groups lose their order when the writable queues of a topic change, since producers then give most keys
// another queue. Order by key holds across the queues of one broker. Order by queue doesn't, and no order spans brokers.

import { errorText, listText, shellWord } from '../../common/index.ts';
import { type GroupOrderKind, isRetryOrDeadLetterTopic, isSystemTopic, Perm } from '../../protocol/index.ts';
import { type AdminRequests, ANSWER_MS, type Members } from './admin-requests.ts';
import { orderOfGroup } from './group.ts';
import type { BrokerPlace, Scope } from './masters.ts';
import { type Stored, topicsIfKnown } from './stored.ts';

/** The number of queues in which a master takes sends for a topic, before and after a change. */
export interface WritableQueues {
  readonly address: string;
  readonly before: number;
  readonly after: number;
}

export interface ReaderOrder {
  readonly kind: GroupOrderKind | 'none' | 'unknown';
  readonly reason: string;
}

/** The check of a whole broker examines this many topics. */
const MAX_TOPICS = 200;
const MAX_NAMED = 10;

export function writableIn(topic: { perm?: unknown; writeQueueNums?: unknown } | undefined): number {
  return Number(topic?.perm) & Perm.WRITE ? Number(topic!.writeQueueNums) : 0;
}

/** A client can choose order without any setting, so only the listener of a push consumer rules it out. */
export async function orderOfReader(
  requests: AdminRequests,
  address: string,
  { group, members, stored }: { group: string; members: Members | undefined; stored: Stored | undefined },
): Promise<ReaderOrder> {
  const kind = orderOfGroup(stored);
  if (kind !== false) return { kind, reason: `${group} is orderly by ${kind}` };
  if (members === undefined) {
    return { kind: 'unknown', reason: `${group} has no member to ask, and may consume in order` };
  }
  const ask = async ({ clientId }: { clientId: string }): Promise<string> => {
    const fields = { consumerGroup: group, clientId, jstackEnable: false };
    const asked = requests
      .within(ANSWER_MS)
      .json<{ properties?: Stored }>(address, 'GET_CONSUMER_RUNNING_INFO', fields);
    return String((await asked.catch(() => undefined))?.properties?.['PROP_CONSUMEORDERLY']);
  };
  const answers = members.consumeType === 'CONSUME_PASSIVELY' ? await Promise.all(members.connectionSet.map(ask)) : [];
  if (answers.includes('true')) return { kind: 'queue', reason: `${group} consumes in order` };
  if (answers.length > 0 && answers.every((answer) => answer === 'false')) return { kind: 'none', reason: '' };
  return { kind: 'unknown', reason: `${group} does not say whether it consumes in order` };
}

/** `places` must have every master of the topic, also those that stay as they are. */
export async function keyRisks(
  requests: AdminRequests,
  topic: string,
  places: readonly WritableQueues[],
): Promise<string[]> {
  const used = places.filter(({ after, before }) => before + after > 0);
  if (used.every(({ after, before }) => before === after) || used.every(({ after }) => after === 0)) return [];
  const reasonsAt = async (address: string): Promise<string[]> => {
    const groups = await requests.readersOf(address, topic);
    const table = groups.length > 0 ? await requests.groups(address) : undefined;
    const reasons: string[] = [];
    for (const group of groups.filter((name) => table!.has(name))) {
      const reader = { group, members: await requests.members(address, group), stored: table!.get(group) };
      const { kind, reason } = await orderOfReader(requests, address, reader);
      if (kind !== 'none' && (kind !== 'key' || used.length > 1)) reasons.push(reason);
    }
    return reasons;
  };
  const asked = used
    .filter(({ before }) => before > 0)
    .map(({ address }) =>
      reasonsAt(address).catch((error) => `the groups on ${address} are unknown (${errorText(error)})`),
    );
  const reasons = [...new Set((await Promise.all(asked)).flat())];
  if (reasons.length === 0) return [];
  return [
    `The keys of ${topic} move to other ${used.length > 1 ? 'brokers' : 'queues'}, so new messages can overtake those that wait: ${listText(reasons, MAX_NAMED)}. ` +
      `To keep the order, pause the producers until "gantry lag --topic ${shellWord(topic)}" shows 0, and for 30 s after the change.`,
  ];
}

/** Checks the topics that the chosen masters share with others, for a change that stops or resumes all their sends. */
export async function brokerKeyRisks({ masters, others, requests: given }: Scope): Promise<string[]> {
  if (masters.length === 0 || others.length === 0) return [];
  const requests = given.within(ANSWER_MS).remembering();
  const risks: string[] = [];
  const read = async ({ address }: BrokerPlace) => ({ address, topics: await topicsIfKnown(requests, address, risks) });
  const [own, rest] = await Promise.all([Promise.all(masters.map(read)), Promise.all(others.map(read))]);
  const shared = [...new Set(own.flatMap(({ topics }) => [...topics.keys()]))].filter(
    (name) => !isSystemTopic(name) && !isRetryOrDeadLetterTopic(name) && rest.some(({ topics }) => topics.has(name)),
  );
  for (const [at, topic] of shared.entries()) {
    if (at === MAX_TOPICS || risks.length >= MAX_NAMED) {
      return [
        ...risks,
        `The keys of up to ${shared.length - at} more topics move too; their groups were not examined.`,
      ];
    }
    const places = [...own, ...rest].map((one) => {
      const before = writableIn(one.topics.get(topic));
      return { address: one.address, before, after: own.includes(one) ? 0 : before };
    });
    risks.push(...(await keyRisks(requests, topic, places)));
  }
  return risks;
}
