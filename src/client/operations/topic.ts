// Creates or changes a topic.

import { countText, sumBy } from '../../common/index.ts';
import { KEEP_ATTRIBUTE, Perm } from '../../protocol/index.ts';
import { BrokerError } from '../../remoting/index.ts';
import { type AdminRequests, type TopicShape, topicFields } from './admin-requests.ts';
import type { Scope } from './masters.ts';
import { previewReset } from './reset.ts';
import { keepRisks } from './retention.ts';
import { attributeChange, type Holder, type Plan, readStarts, withInherited } from './stored.ts';

export interface TopicWish {
  /** A field that is missing or undefined stays as it is. */
  readonly fields: { readonly [Name in keyof TopicShape]?: TopicShape[Name] | undefined };
  /** The wish names all fields, so nothing is inherited, and the user need not have the right to read the topic. */
  readonly isWhole?: boolean;
  /** Each is `+name=value` or `-name`. */
  readonly attributes?: readonly string[];
  /** A duration, or `default`. */
  readonly keep?: string | undefined;
}

export interface TopicChange extends Holder {
  readonly topic: string;
  readonly after: TopicShape;
  readonly attributes: readonly string[];
}

export async function planTopic(
  scope: Scope,
  topic: string,
  wish: TopicWish,
  nowMs: number,
): Promise<Plan<TopicChange>> {
  const read = (requests: AdminRequests, address: string) =>
    requests.topicConfig(address, topic).catch((error: unknown) => {
      if (wish.isWhole && error instanceof BrokerError) return undefined;
      throw error;
    });
  const { chosen, risks } = await readStarts(scope, topic, read);
  const changes = chosen.map((holder) =>
    topicChange(wish.isWhole ? { ...holder, model: undefined } : holder, topic, wish),
  );
  return { changes, risks: [...risks, ...(await topicRisks(scope.requests, changes, nowMs))] };
}

export function topicChange(holder: Holder, topic: string, { attributes = [], fields, keep }: TopicWish): TopicChange {
  // Another broker's permission may only say that the topic has moved away from there.
  const old = holder.before ?? { ...holder.model, perm: Perm.READ | Perm.WRITE };
  const named = Object.entries(fields).filter(([, value]) => value !== undefined);
  const ofKeep = keep ? attributeChange(holder, KEEP_ATTRIBUTE, keep === 'default' ? undefined : keep) : [];
  const after = topicFields(topic, { ...old, ...Object.fromEntries(named) });
  return { ...holder, topic, after, attributes: withInherited(holder, [...attributes, ...ofKeep]) };
}

export async function applyTopic(requests: AdminRequests, change: TopicChange): Promise<void> {
  const { address, after, attributes, topic } = change;
  const fields = { ...topicFields(topic, after), attributes: attributes.join(), force: false };
  await requests.ask(address, 'UPDATE_AND_CREATE_TOPIC', fields, { what: `saving the topic ${topic}` });
}

/** The changes must be those of one topic, and not be made yet, since they hide the messages that are counted. */
export async function topicRisks(
  requests: AdminRequests,
  changes: readonly TopicChange[],
  nowMs: number,
): Promise<string[]> {
  const risks: string[] = [];
  for (const change of changes) {
    if (change.after.writeQueueNums > change.after.readQueueNums)
      risks.push(`${change.topic} has more write queues than read queues, so nobody will read some of its messages.`);
    risks.push(...(await strandingRisks(requests, change)), ...(await keepRisks(requests, change, nowMs)));
  }
  return [...new Set(risks)];
}

async function strandingRisks(requests: AdminRequests, change: TopicChange): Promise<string[]> {
  const { address, after, before, topic } = change;
  const [old, first] = [Number(before?.['readQueueNums'] ?? 0), after.readQueueNums];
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
  const set = `gantry topics set ${topic}`;
  return [
    `${address}: nobody reads the queues from ${first} on any more, where messages wait: ${waiting}. ` +
      `To drain them, run "${set} --read-queues ${old} --write-queues ${first}", wait 30 s and until ` +
      `"gantry lag --topic ${topic}" shows 0, then run "${set} --queues ${first}"`,
  ];
}
